{{/* A release named `kvorum` keeps the selector of a cluster that was installed from kubernetes.yaml. */}}
{{- define "kvorum.selector" -}}
{ app.kubernetes.io/name: {{ .Release.Name }} }
{{- end }}

{{- define "kvorum.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "kvorum.tlsSecret" -}}
{{ ternary (printf "%s-tls" .Release.Name) (.Values.tls.secret | default .Release.Name) .Values.tls.certManager.enabled }}
{{- end }}

{{- define "kvorum.caKey" -}}
{{ ternary "ca.crt" .Values.tls.caKey .Values.tls.certManager.enabled }}
{{- end }}

{{- define "kvorum.peerName" -}}
{{- $own := printf "peers.%s-nodes.%s.svc" .Release.Name .Release.Namespace -}}
{{ .Values.tls.peerName | default (ternary $own "node.kvorum" .Values.tls.certManager.enabled) }}
{{- end }}

{{/* Helm reads every number as a float, and would print 10000000000 as 1e+10. */}}
{{- define "kvorum.text" -}}
{{ kindIs "float64" . | ternary (int64 .) . | quote }}
{{- end }}

{{- define "kvorum.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "kvorum.container" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}
