{{- $name := include "kvorum.fullname" . }}
{{- if .Values.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  {{- include "kvorum.metadata" (list . .Values.podMonitor) | nindent 2 }}
spec:
  selector:
    matchLabels: {{ include "kvorum.selector" . }}
  podMetricsEndpoints:
    - port: admin
      scheme: https
      interval: {{ .Values.podMonitor.interval }}
      tlsConfig:
        serverName: {{ $name }}.{{ .Release.Namespace }}.svc
        ca:
          secret: { name: {{ include "kvorum.tlsSecret" . }}, key: {{ include "kvorum.caKey" . }} }
      basicAuth:
        username: { name: {{ .Values.podMonitor.secret }}, key: username }
        password: { name: {{ .Values.podMonitor.secret }}, key: password }
      # The alert rules expect this job name. The label `cluster` tells releases apart.
      relabelings:
        - { action: replace, targetLabel: job, replacement: kvorum }
        - { action: replace, targetLabel: cluster, replacement: {{ .Release.Namespace }}/{{ $name }} }
{{- end }}
