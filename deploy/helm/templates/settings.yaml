# The settings of each pod: one line for each replica.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
data:
  {{- range until (int .Values.replicas) }}
  {{- if and (eq . 0) (or $.Values.bootstrap (eq (int $.Values.replicas) 1)) }}
  {{ $.Release.Name }}-0.toml: bootstrap = true
  {{- else }}
  {{ $.Release.Name }}-{{ . }}.toml: join = "{{ $.Release.Name }}-{{ ternary 1 0 (eq . 0) }}.{{ $.Release.Name }}-nodes:7381"
  {{- end }}
  {{- end }}
