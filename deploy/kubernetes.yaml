# Three nodes with TLS and a password. docs/operate/kubernetes.md says how to make the Secret.
# Rendered from deploy/helm by "make kubernetes".
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kvorum
  labels:
    app.kubernetes.io/instance: "kvorum"
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/version: "0.1.0"
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: kvorum }
---
# The settings of each pod: one line for each replica. Pod 0 must name all others.
apiVersion: v1
kind: ConfigMap
metadata:
  name: kvorum
  labels:
    app.kubernetes.io/instance: "kvorum"
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/version: "0.1.0"
data:
  kvorum-0.toml: bootstrap-with = ["kvorum-1.kvorum-nodes:7381","kvorum-2.kvorum-nodes:7381"]
  kvorum-1.toml: join = "kvorum-0.kvorum-nodes:7381"
  kvorum-2.toml: join = "kvorum-0.kvorum-nodes:7381"
---
# Gives each pod its DNS name.
apiVersion: v1
kind: Service
metadata:
  name: kvorum-nodes
  labels:
    app.kubernetes.io/instance: "kvorum"
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/version: "0.1.0"
  annotations:
    kvorum/min-machines: "3"
    kvorum/replicas: "3"
spec:
  clusterIP: None
  # A node becomes ready only after the others have reached it.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: kvorum }
  ports:
    - { name: redis, port: 7379 }
    - { name: admin, port: 7380 }
    - { name: peer, port: 7381 }
---
# For clients and the command line: only nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: kvorum
  labels:
    app.kubernetes.io/instance: "kvorum"
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/version: "0.1.0"
spec:
  selector: { app.kubernetes.io/name: kvorum }
  ports:
    - { name: redis, port: 7379 }
    - { name: admin, port: 7380 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kvorum
  labels:
    app.kubernetes.io/instance: "kvorum"
    app.kubernetes.io/name: "kvorum"
    app.kubernetes.io/version: "0.1.0"
spec:
  serviceName: kvorum-nodes
  replicas: 3
  # The first pod may need the others to become ready. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app.kubernetes.io/name: kvorum }
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: "kvorum"
        app.kubernetes.io/name: "kvorum"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          minDomains: 3
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: { app.kubernetes.io/name: kvorum }
      containers:
        - name: kvorum
          image: registry.example/kvorum:0.1.0
          env:
            - name: KVORUM_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - { name: KVORUM_ADVERTISE, value: $(KVORUM_NAME).kvorum-nodes.$(NAMESPACE).svc }
            - { name: KVORUM_CONFIG, value: /settings/$(KVORUM_NAME).toml }
            - { name: KVORUM_TLS_CERT, value: /tls/node.crt }
            - { name: KVORUM_TLS_KEY, value: /tls/node.key }
            - { name: KVORUM_TLS_CA, value: /tls/ca.crt }
            - { name: KVORUM_PEER_NAME, value: node.kvorum }
            - { name: KVORUM_PASSWORD_FILE, value: /secrets/password }
            - { name: KVORUM_LOG_FORMAT, value: json }
            - { name: KVORUM_MEMORY, value: "512M" }
            # For the page behind `kubectl port-forward`, and for the Service.
            - { name: KVORUM_ADMIN_NAME, value: "localhost,kvorum,kvorum.$(NAMESPACE).svc" }
            # For `kvorum restore -` and `kvorum backup -`. A large file in an emptyDir could get the pod evicted.
            - { name: TMPDIR, value: /data }
          ports:
            - { name: redis, containerPort: 7379 }
            - { name: admin, containerPort: 7380 }
            - { name: peer, containerPort: 7381 }
          # /livez answers while the node reads its data, so a long start needs no startup probe.
          livenessProbe:
            httpGet: { path: /livez, port: admin, scheme: HTTPS }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: admin, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 5
          # Services send new connections to a pod for a moment after it was told to stop.
          lifecycle:
            preStop: { sleep: { seconds: 5 } }
          resources: {"limits":{"memory":"2Gi"},"requests":{"cpu":"500m","memory":"2Gi"}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: settings, mountPath: /settings, readOnly: true }
            - { name: tls, mountPath: /tls, readOnly: true }
            - { name: secrets, mountPath: /secrets, readOnly: true }
      volumes:
        - name: settings
          configMap: { name: kvorum }
        - name: tls
          secret: { secretName: kvorum, defaultMode: 0440 }
        - name: secrets
          secret: { secretName: kvorum, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
