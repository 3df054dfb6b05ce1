{{- $name := include "kvorum.fullname" . }}
{{- if .Values.tls.certManager.enabled }}
{{- $_ := required "tls.certManager.issuerRef.name must name an issuer" .Values.tls.certManager.issuerRef.name }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  {{- include "kvorum.metadata" (list . dict) | nindent 2 }}
spec:
  secretName: {{ include "kvorum.tlsSecret" . }}
  issuerRef: {{ toJson .Values.tls.certManager.issuerRef }}
  privateKey: { algorithm: ECDSA, size: 256, rotationPolicy: Always }
  usages: [digital signature, server auth, client auth]
  dnsNames:
    - {{ $name }}.{{ .Release.Namespace }}.svc
    - {{ $name }}
    - "*.{{ $name }}-nodes.{{ .Release.Namespace }}.svc"
    - {{ $name }}.{{ .Release.Namespace }}.svc.cluster.local
    - "*.{{ $name }}-nodes.{{ .Release.Namespace }}.svc.cluster.local"
    - {{ include "kvorum.peerName" . }}
    # For `kubectl exec` and `kubectl port-forward`.
    - localhost
    {{- range .Values.tls.certManager.extraDnsNames }}
    - {{ quote . }}
    {{- end }}
  ipAddresses: [127.0.0.1]
{{- end }}
