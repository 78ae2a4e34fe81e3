{{- include "fulmar.checkValues" . -}}
{{- $name := include "fulmar.fullname" . }}
{{- with .Values.ingress }}
{{- if .enabled }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {{- include "fulmar.metadata" (dict "root" $ "annotations" .annotations) | nindent 2 }}
spec:
  {{- with .className }}
  ingressClassName: {{ . }}
  {{- end }}
  rules:
    {{- range .hosts }}
    - host: {{ quote . }}
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: {{ $name }}, port: {name: grpc}}}}
    {{- end }}
  {{- with .tls }}
  tls: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}
{{- with .Values.grpcRoute }}
{{- if .enabled }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata: {{- include "fulmar.metadata" (dict "root" $ "annotations" .annotations) | nindent 2 }}
spec:
  parentRefs: {{- toYaml (required "grpcRoute.parentRefs is missing: the gateways, [{name: …}]" .parentRefs) | nindent 4 }}
  {{- with .hostnames }}
  hostnames: {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    - backendRefs: [{name: {{ $name }}, port: {{ $.Values.service.port }}}]
{{- end }}
{{- end }}
