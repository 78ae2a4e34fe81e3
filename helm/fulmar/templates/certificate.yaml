{{- include "fulmar.checkValues" . -}}
{{- $tls := (include "fulmar.security" . | fromJson).tls -}}
{{- if and $tls.secret .Values.tls.certManager.enabled }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "fulmar.metadata" (dict "root" .) | nindent 2 }}
spec:
  secretName: {{ $tls.secret }}
  issuerRef: {{- toYaml (required "tls.certManager.issuerRef is missing" .Values.tls.certManager.issuerRef) | nindent 4 }}
  duration: {{ .Values.tls.certManager.duration }}
  usages: [server auth, client auth]
  dnsNames: {{- concat (include "fulmar.certificateNames" . | fromJsonArray) .Values.tls.certManager.dnsNames | toYaml | nindent 4 }}
  {{- with .Values.tls.certManager.ipAddresses }}
  ipAddresses: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
