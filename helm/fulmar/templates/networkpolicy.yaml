{{- include "fulmar.checkValues" . -}}
{{- if .Values.networkPolicy.enabled }}
{{- $name := include "fulmar.fullname" . }}
# For all pods: they reach each other, and Prometheus reaches their metrics.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "fulmar.metadata" (dict "root" .) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "fulmar.selectorLabels" . | nindent 6 }}
  policyTypes: [Ingress{{ if .Values.networkPolicy.egress }}, Egress{{ end }}]
  ingress:
    - ports: [{port: grpc}]
      from:
        - podSelector:  # the release's own pods and jobs
            matchLabels: {{- include "fulmar.selectorLabels" . | nindent 14 }}
    {{- with (.Values.console).from }}
    - ports: [{port: console}]
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
    - ports: [{port: metrics}]
      {{- with .Values.networkPolicy.monitoring }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
  {{- with .Values.networkPolicy.egress }}
  egress:
    - to:  # the release's own pods
        - podSelector:
            matchLabels: {{- include "fulmar.selectorLabels" $ | nindent 14 }}
    {{- toYaml . | nindent 4 }}
  {{- end }}
---
# In addition, for the pods that clients connect to. The others have APIs that only servers may use.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "fulmar.metadata" (dict "root" . "name" (printf "%s-clients" $name)) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "fulmar.selectorLabels" . | nindent 6 }}
    matchExpressions:
      - key: app.kubernetes.io/component
        operator: In
        values:
          {{- if eq .Values.mode "standalone" }}
          - {{ $name }}
          {{- else }}
          - {{ $name }}-registry
          {{- if eq .Values.routes "direct" }}
          {{- range include "fulmar.shards" . | fromJsonArray }}
          - {{ $name }}-{{ . }}
          {{- end }}
          {{- end }}
          {{- end }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: grpc}, {port: vip}{{ if (.Values.http).enabled }}, {port: http}{{ end }}]
      {{- with .Values.networkPolicy.clients }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
