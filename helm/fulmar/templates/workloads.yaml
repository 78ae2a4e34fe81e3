{{- include "fulmar.checkValues" . -}}
{{- $fullname := include "fulmar.fullname" . -}}
{{- $existing := dict -}}
{{- include "fulmar.fillExisting" (dict "root" . "into" $existing) -}}
{{- $workloads := list -}}
{{- if eq .Values.mode "standalone" -}}
{{- $workloads = append $workloads (dict "component" "standalone" "name" $fullname "config" dict) -}}
{{- else -}}
{{- $registry := printf "%s-registry" $fullname -}}
{{- $offset := printf "%s-offset" $fullname -}}
{{- $offsets := include "fulmar.podAddresses" (dict "root" . "component" "offset" "name" $offset) | fromJsonArray -}}
{{- $workloads = append $workloads (dict "component" "registry" "name" $registry "config" (dict "registry.offset_endpoints" $offsets "registry.route_mode" .Values.routes)) -}}
{{- $workloads = append $workloads (dict "component" "offset" "name" $offset "config" (include "fulmar.replicas" (dict "component" "offset" "pods" $offsets) | fromJson)) -}}
{{- range $shard := include "fulmar.shards" . | fromJsonArray -}}
{{- $name := printf "%s-%s" $fullname $shard -}}
{{- $brokers := include "fulmar.podAddresses" (dict "root" $ "component" "broker" "shard" $shard "name" $name) | fromJsonArray -}}
{{- $config := include "fulmar.replicas" (dict "component" "broker" "pods" $brokers) | fromJson -}}
{{- $config = merge $config (dict "broker.shard" $shard "broker.registries" (include "fulmar.registryAddresses" (dict "root" $ "existing" $existing) | fromJsonArray) "broker.offset_endpoints" $offsets) -}}
{{- $workloads = append $workloads (dict "component" "broker" "shard" $shard "name" $name "config" $config) -}}
{{- end -}}
{{- end -}}

{{- $names := dict -}}
{{- range $workloads -}}
{{- $values := dict -}}
{{- include "fulmar.fillValues" (dict "root" $ "component" .component "shard" .shard "into" $values) -}}
{{- $_ := set $names .name (eq .component "registry" | ternary 0 $values.replicas) -}}
{{- end -}}
{{- include "fulmar.keepServers" (dict "root" . "existing" $existing "names" $names) -}}
{{- include "fulmar.checkSecurity" (dict "root" . "existing" $existing) -}}

{{- range $workloads }}
---
{{ include "fulmar.workload" (merge . (dict "root" $ "existing" $existing)) }}
{{- end }}
