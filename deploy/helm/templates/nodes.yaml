{{- $name := include "kvorum.fullname" . }}
{{- $isManaged := .Values.tls.certManager.enabled }}
{{- $machines := include "kvorum.minMachines" . | int }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "kvorum.metadata" (list . dict) | nindent 2 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  # The first pod may need the others to become ready. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ include "kvorum.selector" . }}
  template:
    metadata:
      {{- include "kvorum.podMetadata" (list . $name .Values) | nindent 6 }}
    spec:
      {{- include "kvorum.pod" . | nindent 6 }}
      {{- with .Values.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      topologySpreadConstraints:
        {{- range prepend (ternary (list .Values.zones.label) list .Values.zones.enabled) "kubernetes.io/hostname" }}
        - maxSkew: 1
          topologyKey: {{ . }}
          {{- if and (eq . "kubernetes.io/hostname") (gt $machines 1) }}
          minDomains: {{ $machines }}
          {{- end }}
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {{ include "kvorum.selector" $ }}
        {{- end }}
      containers:
        - name: kvorum
          image: {{ include "kvorum.image" . }}
          env:
            - name: KVORUM_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            {{- if .Values.zones.enabled }}
            - name: KVORUM_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['{{ .Values.zones.label }}']" } }
            {{- end }}
            - { name: KVORUM_ADVERTISE, value: $(KVORUM_NAME).{{ $name }}-nodes.$(NAMESPACE).svc }
            - { name: KVORUM_CONFIG, value: /settings/$(KVORUM_NAME).toml }
            - { name: KVORUM_TLS_CERT, value: /tls/{{ ternary "tls.crt" .Values.tls.certKey $isManaged }} }
            - { name: KVORUM_TLS_KEY, value: /tls/{{ ternary "tls.key" .Values.tls.keyKey $isManaged }} }
            - { name: KVORUM_TLS_CA, value: /tls/{{ include "kvorum.caKey" . }} }
            - { name: KVORUM_PEER_NAME, value: {{ include "kvorum.peerName" . }} }
            - { name: KVORUM_PASSWORD_FILE, value: /secrets/password }
            {{- with .Values.mode }}
            {{- if not (has . (list "available" "strong" "redis")) }}{{ fail "mode must be available, strong or redis" }}{{ end }}
            - { name: KVORUM_MODE, value: {{ quote . }} }
            {{- end }}
            - { name: KVORUM_LOG_FORMAT, value: json }
            - { name: KVORUM_MEMORY, value: {{ include "kvorum.text" .Values.memory }} }
            # For the page behind `kubectl port-forward`, and for the Service.
            - { name: KVORUM_ADMIN_NAME, value: "localhost,{{ $name }},{{ $name }}.$(NAMESPACE).svc" }
            {{- if (.Values.cluster).enabled }}
            {{- if and .Release.IsInstall (ne (.Values.mode | default (.Values.env).KVORUM_MODE | toString) "strong") }}
            {{- fail "cluster.enabled needs mode=strong, which cannot be set later" }}
            {{- end }}
            - { name: KVORUM_LISTEN_CLUSTER, value: "*:7382" }
            {{- end }}
            {{- if (.Values.sentinel).enabled }}
            - { name: KVORUM_LISTEN_SENTINEL, value: "*:26379" }
            - { name: KVORUM_SENTINEL_NAME, value: {{ .Values.sentinel.name | default "mymaster" | quote }} }
            {{- end }}
            {{- if (.Values.plain).enabled }}
            - { name: KVORUM_LISTEN_PLAIN, value: "*:6379" }
            {{- end }}
            {{- if not (.Values.env).TMPDIR }}
            # For `kvorum restore -` and `kvorum backup -`. A large file in an emptyDir could get the pod evicted.
            - { name: TMPDIR, value: /data }
            {{- end }}
            {{- range $variable, $value := .Values.env }}
            - { name: {{ quote $variable }}, value: {{ include "kvorum.text" $value }} }
            {{- end }}
          ports:
            - { name: redis, containerPort: 7379 }
            - { name: admin, containerPort: 7380 }
            - { name: peer, containerPort: 7381 }
            {{- if (.Values.cluster).enabled }}
            - { name: cluster, containerPort: 7382 }
            - { name: cluster-replica, containerPort: 7383 }
            {{- end }}
            {{- if (.Values.plain).enabled }}
            - { name: plain, containerPort: 6379 }
            {{- end }}
            {{- if (.Values.sentinel).enabled }}
            - { name: sentinel, containerPort: 26379 }
            {{- end }}
          # /livez answers while the node reads its data, so a long start needs no startup probe.
          livenessProbe:
            httpGet: { path: /livez, port: admin, scheme: HTTPS }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: admin, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 5
          {{- if semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version }}
          # Services send new connections to a pod for a moment after it was told to stop.
          lifecycle:
            preStop: { sleep: { seconds: 5 } }
          {{- end }}
          resources: {{ toJson .Values.resources }}
          {{- include "kvorum.container" . | nindent 10 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: settings, mountPath: /settings, readOnly: true }
            - { name: tls, mountPath: /tls, readOnly: true }
            - { name: secrets, mountPath: /secrets, readOnly: true }
      volumes:
        - name: settings
          configMap: { name: {{ $name }} }
        - name: tls
          secret: { secretName: {{ include "kvorum.tlsSecret" . }}, defaultMode: 0440 }
        - name: secrets
          secret: { secretName: {{ .Values.passwordSecret | default $name }}, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.storage.size }} }
