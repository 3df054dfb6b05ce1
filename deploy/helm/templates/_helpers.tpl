{{/* `helm upgrade --reuse-values` ignores values.yaml, so templates must work without the values that an earlier chart lacked. */}}

{{/* What the names of all objects begin with. 45 characters leave room for the longest suffix. */}}
{{- define "kvorum.fullname" -}}
{{- $name := printf "%s-%s" .Release.Name (.Values.nameOverride | default .Chart.Name) | lower | replace "_" "-" }}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride }}
{{- else if and .Chart.IsRoot (not .Values.nameOverride) }}
{{- .Release.Name }}
{{- else if gt (len $name) 45 }}
{{- trunc 36 $name }}-{{ sha256sum $name | trunc 8 }}
{{- else }}
{{- $name }}
{{- end }}
{{- end }}

{{/*
Selectors cannot change, and a release of this chart alone selects by the label `name` only. So that label holds the full name:
if a dependency's pods were named `kvorum`, a release `kvorum` beside them would send them its clients.
*/}}
{{- define "kvorum.selector" -}}
{{- $name := include "kvorum.fullname" . -}}
{ app.kubernetes.io/name: {{ $name }}{{ if ne $name .Release.Name }}, app.kubernetes.io/instance: {{ quote .Release.Name }}{{ end }} }
{{- end }}

{{/* The labels and annotations of an object. Takes the context, and a map with further `labels` and `annotations`. */}}
{{- define "kvorum.metadata" -}}
{{- $top := first . }}
{{- $more := last . | default dict }}
{{- $own := dict
  "app.kubernetes.io/name" (include "kvorum.fullname" $top)
  "app.kubernetes.io/instance" $top.Release.Name
  "app.kubernetes.io/version" ($top.Chart.AppVersion | replace "+" "_")
  "app.kubernetes.io/managed-by" $top.Release.Service
  "helm.sh/chart" (print "kvorum-" $top.Chart.Version | replace "+" "_") }}
{{- include "kvorum.marks" (list $top (merge dict ($more.labels | default dict) $own) $more.annotations) }}
{{- end }}

{{/* The same for a pod. Takes the context, its label `name`, and a map with `podLabels` and `podAnnotations`. */}}
{{- define "kvorum.podMetadata" -}}
{{- $more := last . | default dict }}
{{- $own := dict "app.kubernetes.io/name" (index . 1) "app.kubernetes.io/instance" (first .).Release.Name }}
{{- include "kvorum.marks" (list (first .) (merge $own ($more.podLabels | default dict)) $more.podAnnotations) }}
{{- end }}

{{/* Takes the context, labels and annotations, and prints them with the common ones. */}}
{{- define "kvorum.marks" -}}
labels:
  {{- range $key, $value := merge (index . 1) ((first .).Values.commonLabels | default dict) }}
  {{ $key }}: {{ include "kvorum.text" $value }}
  {{- end }}
{{- with merge dict (last . | default dict) ((first .).Values.commonAnnotations | default dict) }}
annotations:
  {{- range $key, $value := . }}
  {{ $key }}: {{ include "kvorum.text" $value }}
  {{- end }}
{{- end }}
{{- end }}

{{/*
Over how many machines the pods must spread. An installation, and an upgrade that adds pods, ask for one for each pod. Other
upgrades keep the number that the nodes' Service records: volumes may tie the pods to fewer machines. The Service also records
the pods, because the StatefulSet may be scaled down or deleted for a moment. Offline, the lookups are empty.
*/}}
{{- define "kvorum.minMachines" -}}
{{- $wanted := .Values.minMachines | default "auto" | toString }}
{{- $name := include "kvorum.fullname" . }}
{{- $running := lookup "v1" "Service" .Release.Namespace (printf "%s-nodes" $name) }}
{{- if ne $wanted "auto" }}
{{- if not (regexMatch "^[1-9][0-9]*$" $wanted) }}{{ fail "minMachines must be a number above 0, or `auto`" }}{{ end }}
{{- $wanted }}
{{- else if $running }}
{{- $recorded := $running.metadata.annotations | default dict }}
{{- $pods := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 }}
{{- $before := max $pods (get $recorded "kvorum/replicas" | default 0) }}
{{- if and (gt $before 0) (gt (int64 .Values.replicas) $before) }}
{{- int64 .Values.replicas }}
{{- else }}
{{- max 1 (min .Values.replicas (get $recorded "kvorum/min-machines" | default 1)) }}
{{- end }}
{{- else if or .Release.IsInstall (lookup "v1" "Service" .Release.Namespace "") }}
{{- max 1 .Values.replicas }}
{{- else }}
{{- 1 }}
{{- end }}
{{- end }}

{{- define "kvorum.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "kvorum.tlsSecret" -}}
{{ ternary (printf "%s-tls" (include "kvorum.fullname" .)) (.Values.tls.secret | default (include "kvorum.fullname" .)) .Values.tls.certManager.enabled }}
{{- end }}

{{- define "kvorum.caKey" -}}
{{ ternary "ca.crt" .Values.tls.caKey .Values.tls.certManager.enabled }}
{{- end }}

{{- define "kvorum.peerName" -}}
{{- $own := printf "peers.%s-nodes.%s.svc" (include "kvorum.fullname" .) .Release.Namespace -}}
{{ .Values.tls.peerName | default (ternary $own "node.kvorum" .Values.tls.certManager.enabled) }}
{{- end }}

{{/* Helm reads every number as a float, and would print 10000000000 as 1e+10. */}}
{{- define "kvorum.text" -}}
{{ kindIs "float64" . | ternary (toJson .) . | quote }}
{{- end }}

{{- define "kvorum.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- $context := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- $id := ternary 65532 .Values.userId (kindIs "invalid" .Values.userId) }}
{{- if gt (int64 $id) 0 }}
{{- $context = merge $context (dict "runAsUser" (int64 $id) "runAsGroup" (int64 $id) "fsGroup" (int64 $id)) }}
{{- else if ne (toString $id) "auto" }}
{{- fail "userId must be a number above 0, or `auto`" }}
{{- end }}
securityContext: {{- mergeOverwrite $context (.Values.podSecurityContext | default dict) | toYaml | nindent 2 }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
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
