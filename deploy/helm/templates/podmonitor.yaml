{{- if .Values.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{ toJson .Values.podMonitor.labels }}
spec:
  selector:
    matchLabels: {{ include "kvorum.selector" . }}
  podMetricsEndpoints:
    - port: admin
      scheme: https
      interval: {{ .Values.podMonitor.interval }}
      tlsConfig:
        serverName: {{ .Release.Name }}.{{ .Release.Namespace }}.svc
        ca:
          secret: { name: {{ include "kvorum.tlsSecret" . }}, key: {{ include "kvorum.caKey" . }} }
      basicAuth:
        username: { name: {{ .Values.podMonitor.secret }}, key: username }
        password: { name: {{ .Values.podMonitor.secret }}, key: password }
      # The alert rules expect this job name. The label `cluster` tells releases apart.
      relabelings:
        - { action: replace, targetLabel: job, replacement: kvorum }
        - { action: replace, targetLabel: cluster, replacement: {{ .Release.Namespace }}/{{ .Release.Name }} }
{{- end }}
