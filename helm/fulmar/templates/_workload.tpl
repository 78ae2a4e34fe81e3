{{/*
One workload: configuration, headless service, StatefulSet, and a disruption budget where there is more than one pod. Takes
  root       the chart's scope
  component  standalone, registry, broker or offset: the key in values, and the role that runs
  name       of the StatefulSet, which is also its label app.kubernetes.io/component; the service that gives its pods names is NAME-pods
  shard      of a broker
  config     keys that the chart itself sets, as a map
  existing   the StatefulSets of this release that the cluster has, by name (_existing.tpl)
*/}}
{{- define "fulmar.workload" -}}
{{- $root := .root -}}
{{- $component := .component -}}
{{- $name := .name -}}
{{- $old := get .existing .name | default dict -}}
{{- $values := dict -}}
{{- include "fulmar.fillValues" (dict "root" $root "component" $component "shard" .shard "into" $values) -}}
{{- $selector := printf "%s\napp.kubernetes.io/component: %s" (include "fulmar.selectorLabels" $root) $name -}}
{{- $config := include "fulmar.config" (dict "root" $root "values" $values "component" $component "own" .config) | fromYaml -}}
{{- $pods := printf "%s-pods" $name -}}
{{- $pod := dict "root" $root "component" $component "name" $name "values" $values "selector" $selector "config" $config -}}
{{- $count := include "fulmar.podCount" (dict "root" $root "component" $component "values" $values "old" $old) | fromJson -}}
{{- $annotations := merge (dict "fulmar.replicas" $count.annotation) (default dict $values.annotations) -}}
# Pods read their configuration from an annotation of their own. This copy is for people.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "fulmar.metadata" (dict "root" $root "name" $name "component" $name) | nindent 2 }}
data:
  fulmar.yaml: |
    {{- toYaml $config | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata: {{- include "fulmar.metadata" (dict "root" $root "name" $pods "component" $name) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # replicas must find each other before any of them is ready
  {{- with include "fulmar.ipFamilies" $root }}
  {{- . | nindent 2 }}
  {{- end }}
  selector: {{- $selector | nindent 4 }}
  ports:
    - {{ include "fulmar.grpcPort" (dict "root" $root "port" 8081) | indent 6 | trim }}
    - {name: metrics, port: 9464, targetPort: metrics}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "fulmar.metadata" (dict "root" $root "name" $name "component" $name "annotations" $annotations) | nindent 2 }}
spec:
  serviceName: {{ $pods }}
  {{- if hasKey $count "replicas" }}
  replicas: {{ $count.replicas }}
  {{- end }}
  podManagementPolicy: Parallel
  updateStrategy: {{- toYaml $values.updateStrategy | nindent 4 }}
  {{- with int $values.minReadySeconds }}
  minReadySeconds: {{ . }}
  {{- end }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  {{- if $values.persistence.enabled }}
  {{- include "fulmar.claims" (dict "root" $root "name" $name "persistence" $values.persistence "old" $old) | nindent 2 }}
  {{- end }}
  template: {{- include "fulmar.mergeVariables" (dict "pod" (include "fulmar.pod" $pod) "old" $old) | nindent 4 }}
{{- $fewest := $values.replicas }}
{{- with $values.autoscaling }}{{ if .enabled }}{{ $fewest = .minReplicas }}{{ end }}{{ end }}
{{- if and $values.pdb.create (gt (int $fewest) 1) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "fulmar.metadata" (dict "root" $root "name" $name "component" $name) | nindent 2 }}
spec:
  {{- if kindIs "invalid" $values.pdb.minAvailable }}
  maxUnavailable: {{ $values.pdb.maxUnavailable }}
  {{- else }}
  minAvailable: {{ $values.pdb.minAvailable }}
  {{- end }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
{{- end }}
{{- end -}}

{{/* The volumes of a workload. Kubernetes refuses any change here, so what is not set must not be rendered. Takes root, name, persistence, old. */}}
{{- define "fulmar.claims" -}}
{{- $claim := dict -}}
{{- range dig "spec" "volumeClaimTemplates" list .old }}{{ if eq .metadata.name "data" }}{{ $claim = .spec }}{{ end }}{{ end -}}
{{- $size := dig "resources" "requests" "storage" .persistence.size $claim -}}
{{- if ne (include "fulmar.bytes" (dict "value" $size "what" "size")) (include "fulmar.bytes" (dict "value" .persistence.size "what" "persistence.size")) -}}
{{- fail (printf "%s has volumes of %s, and persistence.size says %s. Kubernetes does not let an upgrade resize them: see \"Larger volumes\" in the chart's UPGRADING.md" .name $size .persistence.size) -}}
{{- end -}}
{{- $class := .persistence.storageClass -}}
{{- if not $class }}{{ $class = $claim | empty | ternary (.root.Values.global).storageClass $claim.storageClassName }}{{ end -}}
persistentVolumeClaimRetentionPolicy:
  whenDeleted: {{ .persistence.whenDeleted }}
  whenScaled: Retain
volumeClaimTemplates:
  - metadata:
      name: data
      {{- with .persistence.labels }}
      labels: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .persistence.annotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      accessModes: {{- toYaml .persistence.accessModes | nindent 8 }}
      {{- with $class }}
      storageClassName: {{ eq . "-" | ternary "" . | quote }}
      {{- end }}
      {{- with .persistence.selector }}
      selector: {{- toYaml . | nindent 8 }}
      {{- end }}
      resources:
        requests:
          storage: {{ .persistence.size }}
{{- end -}}
