{{/*
Returns the template of a pod with each variable of a container once, because Helm 4 cannot apply anything else. Takes pod: that template as YAML, and old: the object
that the cluster has for it, or an empty map.

A pod that has a variable twice already stays so. Only Helm 3's way of applying can have made it, and that would delete both definitions instead of one.
*/}}
{{- define "fulmar.mergeVariables" -}}
{{- $pod := fromYaml .pod -}}
{{- $old := dig "spec" "jobTemplate" .old .old | dig "spec" "template" dict -}}
{{- if and (include "fulmar.repeatsVariable" $pod) (not (include "fulmar.repeatsVariable" $old)) -}}
  {{- range concat (dig "spec" "initContainers" list $pod) $pod.spec.containers -}}
    {{- if .env }}{{ $_ := set . "env" (include "fulmar.lastDefinitions" .env | fromJsonArray) }}{{ end -}}
  {{- end -}}
  {{- toYaml $pod -}}
{{- else -}}
  {{- .pod -}}
{{- end -}}
{{- end -}}

{{/* Takes the template of a pod. The result is empty unless one of its containers has a variable twice. */}}
{{- define "fulmar.repeatsVariable" -}}
{{- range concat (dig "spec" "initContainers" list .) (dig "spec" "containers" list .) -}}
  {{- $seen := dict -}}
  {{- range .env }}{{ if hasKey $seen .name }}true{{ end }}{{ $_ := set $seen .name true }}{{ end -}}
{{- end -}}
{{- end -}}

{{/*
Takes a list of variables, and returns the last definition of each name as JSON, which is the one that Kubernetes would use. Kubernetes expands $(NAME) only after the
definition of NAME. So the last definition takes the place of the first, unless it refers to other variables itself.
*/}}
{{- define "fulmar.lastDefinitions" -}}
{{- $last := dict -}}
{{- $places := dict -}}
{{- range $place, $variable := . -}}
  {{- if or (not (hasKey $places .name)) (contains "$(" (toString .value)) }}{{ $_ := set $places .name $place }}{{ end -}}
  {{- $_ := set $last .name $variable -}}
{{- end -}}
{{- $merged := list -}}
{{- range $place, $variable := . -}}
  {{- if eq $place (get $places .name) }}{{ $merged = append $merged (get $last .name) }}{{ end -}}
{{- end -}}
{{- toJson $merged -}}
{{- end -}}
