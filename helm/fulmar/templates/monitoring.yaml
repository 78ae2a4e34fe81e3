{{- include "fulmar.checkValues" . -}}
{{- with .Values.metrics.serviceMonitor }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- include "fulmar.metadata" (dict "root" $ "namespace" .namespace "labels" .labels) | nindent 2 }}
spec:
  {{- if .namespace }}
  namespaceSelector: {matchNames: [{{ include "fulmar.namespace" $ }}]}
  {{- end }}
  selector:
    matchLabels: {{- include "fulmar.selectorLabels" $ | nindent 6 }}
    matchExpressions: [{key: app.kubernetes.io/component, operator: Exists}]
  endpoints:
    - port: metrics
      interval: {{ .interval }}
      {{- with .scrapeTimeout }}
      scrapeTimeout: {{ . }}
      {{- end }}
      {{- with .relabelings }}
      relabelings: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .metricRelabelings }}
      metricRelabelings: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
{{- end }}
{{- $rules := deepCopy .Values.metrics.rules }}
{{- include "fulmar.overlay" (dict "base" $rules "over" .Values.metrics.prometheusRule) }}
{{- if $rules.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "fulmar.metadata" (dict "root" . "namespace" $rules.namespace "labels" $rules.labels) | nindent 2 }}
spec:
  {{- .Files.Get "files/alerts.yaml" | nindent 2 }}
{{- end }}
{{- with .Values.metrics.dashboards }}
{{- if .enabled }}
{{- range $path, $content := $.Files.Glob "files/dashboards/*.json" }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "fulmar.metadata" (dict "root" $ "name" (printf "%s-dashboard-%s" (include "fulmar.fullname" $) (base $path | trimSuffix ".json")) "labels" $.Values.metrics.dashboards.labels "annotations" $.Values.metrics.dashboards.annotations) | nindent 2 }}
data:
  {{ base $path }}: |-
    {{- $content | toString | nindent 4 }}
{{- end }}
{{- end }}
{{- end }}
