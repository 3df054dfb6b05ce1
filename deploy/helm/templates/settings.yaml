{{- $name := include "kvorum.fullname" . }}
# The settings of each pod: one line for each replica. Pod 0 must name all others.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  {{- include "kvorum.metadata" (list . dict) | nindent 2 }}
data:
  {{- $peers := list }}
  {{- range untilStep 1 (int .Values.replicas) 1 }}
  {{- $peers = append $peers (printf "%s-%d.%s-nodes:7381" $name . $name) }}
  {{- end }}
  {{- if $peers }}
  {{ $name }}-0.toml: bootstrap-with = {{ toJson $peers }}
  {{- else if eq (int .Values.replicas) 1 }}
  {{ $name }}-0.toml: bootstrap = true
  {{- end }}
  {{- range untilStep 1 (int .Values.replicas) 1 }}
  {{ $name }}-{{ . }}.toml: join = "{{ $name }}-0.{{ $name }}-nodes:7381"
  {{- end }}
