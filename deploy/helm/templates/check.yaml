{{- $name := include "kvorum.fullname" . }}
{{- $namespace := .Release.Namespace }}
{{- $isSkipped := eq (toString .Values.skipUpgradeCheck) "true" }}
{{- /* An upgrade that adds this chart as a dependency has no nodes to ask, and perhaps no Secrets yet. Offline, both lookups are empty. */}}
{{- $isNew := or .Release.IsInstall (and (not (lookup "v1" "Service" $namespace (print $name "-nodes"))) (lookup "v1" "Service" $namespace "")) }}
{{- /* A cluster that runs under the bare name of this release would be replaced by an empty one. */}}
{{- if and $isNew .Release.IsUpgrade (not $isSkipped) }}
{{- if contains "KVORUM_ADVERTISE" (toJson (lookup "apps/v1" "StatefulSet" $namespace .Release.Name).spec) }}
{{- fail (printf "Kvorum runs as %s, and %s would be a new, empty cluster: set fullnameOverride=%[1]s to keep it, or skipUpgradeCheck=true" .Release.Name $name) }}
{{- end }}
{{- end }}
{{- if not (or $isNew $isSkipped) }}
{{- /* The upgrade may name other Secrets than those of the nodes that run. */}}
{{- $secrets := dict "tls" (include "kvorum.tlsSecret" .) "secrets" (.Values.passwordSecret | default $name) }}
{{- $caKey := include "kvorum.caKey" . }}
{{- with lookup "apps/v1" "StatefulSet" $namespace $name }}
{{- range .spec.template.spec.volumes }}{{ $_ := set $secrets .name (.secret).secretName }}{{ end }}
{{- range (first .spec.template.spec.containers).env }}{{ if eq .name "KVORUM_TLS_CA" }}{{ $caKey = base .value }}{{ end }}{{ end }}
{{- end }}
{{- $hook := dict "helm.sh/hook" "pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
# A rolling update ignores the disruption budget, and does not wait for a pod with a lower number that is down.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-check
  {{- include "kvorum.metadata" (list . (dict "annotations" $hook)) | nindent 2 }}
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      {{- include "kvorum.podMetadata" (list . (print $name "-check") .Values.jobs) | nindent 6 }}
    spec:
      restartPolicy: Never
      {{- include "kvorum.pod" . | nindent 6 }}
      containers:
        - name: check
          image: {{ include "kvorum.image" . }}
          args:
            - health
            - --all-or-none
            {{- range until (int (max 1 .Values.replicas)) }}
            - {{ $name }}-{{ . }}.{{ $name }}-nodes.{{ $namespace }}.svc:7380
            {{- end }}
          env:
            - { name: KVORUM_ADMIN, value: "{{ $name }}.{{ $namespace }}.svc:7380" }
            - { name: KVORUM_TLS_CA, value: /tls/ca.crt }
            - { name: KVORUM_PASSWORD_FILE, value: /secrets/password }
          # A namespace with a quota refuses a pod without them.
          resources:
            requests: { cpu: 100m, memory: 256Mi }
            limits: { cpu: 500m, memory: 256Mi }
          {{- include "kvorum.container" . | nindent 10 }}
          volumeMounts:
            - { name: tls, mountPath: /tls, readOnly: true }
            - { name: secrets, mountPath: /secrets, readOnly: true }
      # Without the nodes' key.
      volumes:
        - name: tls
          secret: { secretName: {{ $secrets.tls }}, items: [{ key: {{ $caKey }}, path: ca.crt }] }
        - name: secrets
          secret: { secretName: {{ $secrets.secrets }}, items: [{ key: password, path: password }], defaultMode: 0440 }
{{- end }}
