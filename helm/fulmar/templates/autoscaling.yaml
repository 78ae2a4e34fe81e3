{{- include "fulmar.checkValues" . -}}
{{- $scaling := .Values.registry.autoscaling }}
{{- if and (eq .Values.mode "cluster") $scaling.enabled }}
{{- $name := printf "%s-registry" (include "fulmar.fullname" .) }}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {{- include "fulmar.metadata" (dict "root" . "name" $name "component" $name) | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: {{ $name }}}
  minReplicas: {{ $scaling.minReplicas }}
  maxReplicas: {{ $scaling.maxReplicas }}
  metrics:
    {{- range $resource, $percent := dict "cpu" $scaling.targetCPUUtilizationPercentage "memory" $scaling.targetMemoryUtilizationPercentage }}
    {{- if $percent }}
    - {type: Resource, resource: {name: {{ $resource }}, target: {type: Utilization, averageUtilization: {{ $percent }}}}}
    {{- end }}
    {{- end }}
  {{- with $scaling.behavior }}
  behavior: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
