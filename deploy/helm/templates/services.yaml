{{- $name := include "kvorum.fullname" . }}
# Gives each pod its DNS name.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  {{- include "kvorum.metadata" (list . (dict "annotations" (dict "kvorum/min-machines" (include "kvorum.minMachines" .) "kvorum/replicas" .Values.replicas))) | nindent 2 }}
spec:
  clusterIP: None
  # A node becomes ready only after the others have reached it.
  publishNotReadyAddresses: true
  selector: {{ include "kvorum.selector" . }}
  ports:
    - { name: redis, port: 7379 }
    - { name: admin, port: 7380 }
    - { name: peer, port: 7381 }
    {{- if (.Values.cluster).enabled }}
    - { name: cluster, port: 7382 }
    - { name: cluster-replica, port: 7383 }
    {{- end }}
    {{- if (.Values.plain).enabled }}
    - { name: plain, port: 6379 }
    {{- end }}
    {{- if (.Values.sentinel).enabled }}
    - { name: sentinel, port: 26379 }
    {{- end }}
---
# For clients and the command line: only nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- include "kvorum.metadata" (list . .Values.service) | nindent 2 }}
spec:
  selector: {{ include "kvorum.selector" . }}
  ports:
    - { name: redis, port: 7379 }
    - { name: admin, port: 7380 }
    {{- if (.Values.cluster).enabled }}
    - { name: cluster, port: 7382 }
    {{- end }}
    {{- if (.Values.plain).enabled }}
    - { name: plain, port: 6379 }
    {{- end }}
    {{- if (.Values.sentinel).enabled }}
    - { name: sentinel, port: 26379 }
    {{- end }}
