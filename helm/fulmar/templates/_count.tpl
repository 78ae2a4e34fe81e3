{{/*
The number of pods of a StatefulSet, which `kubectl scale` and an autoscaler write too. Helm 4 applies on the server, and fails halfway if it would change a number that
another writer owns. Helm 3 overwrites such a number. With both, a number that an upgrade leaves out becomes 1, unless Helm 4 finds another owner.

The annotation `fulmar.replicas` tells the next upgrade what this one has done. It is the number in the values, or with autoscaling `omitted` or `copied`.
*/}}

{{/*
Says who owns the number of pods, as JSON. Takes root, and old: the StatefulSet that the cluster has, or an empty map.
  helm        true if Helm owns it
  other       another owner, if there is one: its name, and its place in the managed fields
  serverSide  true if this upgrade applies on the server. Helm 4 goes on in the way of the revision before
*/}}
{{- define "fulmar.countOwners" -}}
{{- $owners := dict -}}
{{- $operations := list -}}
{{- range $place, $entry := dig "metadata" "managedFields" list .old -}}
  {{- $owns := hasKey (dig "fieldsV1" "f:spec" dict $entry) "f:replicas" -}}
  {{- if eq $entry.manager "helm" -}}
    {{- $operations = append $operations $entry.operation -}}
    {{- $_ := set $owners "helm" (or $owners.helm $owns) -}}
  {{- else if $owns -}}
    {{- $_ := set $owners "other" (dict "name" $entry.manager "place" $place) -}}
  {{- end -}}
{{- end -}}
{{- $isHelm3 := hasPrefix "v3." .root.Capabilities.HelmVersion.Version -}}
{{- set $owners "serverSide" (and (not $isHelm3) (has "Apply" $operations) (not (has "Update" $operations))) | toJson -}}
{{- end -}}

{{/* Returns `replicas`, which may be missing, and `annotation`, as JSON. Takes root, component, values, old. */}}
{{- define "fulmar.podCount" -}}
{{- $owners := include "fulmar.countOwners" . | fromJson -}}
{{- $running := dig "spec" "replicas" 0 .old | int -}}
{{- $before := dig "metadata" "annotations" "fulmar.replicas" "" .old -}}
{{- if (default dict .values.autoscaling).enabled -}}
  {{- /* A rollback to a revision without a number leaves the autoscaler's alone. So there is one only where its removal would end pods. */ -}}
  {{- $wouldReset := $owners.serverSide | ternary (and $owners.helm (not $owners.other)) (and .old (ne $before "omitted")) -}}
  {{- empty $wouldReset | ternary (dict "annotation" "omitted") (dict "annotation" "copied" "replicas" $running) | toJson -}}
{{- else -}}
  {{- $wanted := int .values.replicas -}}
  {{- /* Registries that were scaled by hand stay so until their value changes. Chart 0.4.0 has not noted the value, so there the larger number counts. */ -}}
  {{- $staysScaled := and (eq .component "registry") (gt $running 0) (or (eq $before (toString $wanted)) (and (not $before) (hasKey $owners "other") (gt $running $wanted))) -}}
  {{- $count := $staysScaled | ternary $running $wanted -}}
  {{- if and $owners.serverSide $owners.other (ne $count $running) -}}
    {{- $entry := printf "/metadata/managedFields/%d" (int $owners.other.place) -}}
    {{- $patch := list (dict "op" "test" "path" (printf "%s/fieldsV1/f:spec/f:replicas" $entry) "value" dict) (dict "op" "remove" "path" $entry) -}}
    {{- $command := printf "kubectl -n %s patch statefulset %s --type=json --patch '%s'" .old.metadata.namespace .old.metadata.name (toJson $patch) -}}
    {{- fail (printf "%s has scaled %s to %d, and Helm may not change that to %d. Give the number back to Helm, which stops no pod, and repeat the upgrade:\n\n    %s" $owners.other.name .old.metadata.name $running $count $command) -}}
  {{- end -}}
  {{- dict "annotation" (toString $wanted) "replicas" $count | toJson -}}
{{- end -}}
{{- end -}}
