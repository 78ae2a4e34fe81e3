{{/*
Fills the map `into` with the StatefulSets of this release that the cluster has, by name. There are none when the chart is only rendered, as by `helm template` or Argo CD.
*/}}
{{- define "fulmar.fillExisting" -}}
{{- $into := .into -}}
{{- $chart := printf "^%s-[0-9]+[.]" .root.Chart.Name -}}
{{- range (lookup "apps/v1" "StatefulSet" (include "fulmar.namespace" .root) "").items -}}
{{- $labels := default dict .metadata.labels -}}
{{- if and (eq (get $labels "app.kubernetes.io/instance") $.root.Release.Name) (regexMatch $chart (get $labels "helm.sh/chart")) -}}
{{- $_ := set $into .metadata.name . -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
Refuses an upgrade that would take servers away, as one does that was given no values: it would replace a cluster by one empty server. Takes root, existing, and names: of
all workloads that are to be.
*/}}
{{- define "fulmar.keepServers" -}}
{{- $allowed := .root.Values.allowRemoval -}}
{{- range $name, $old := .existing -}}
{{- $wanted := int (get $.names $name) -}}
{{- $step := printf "%s:%d" (trimPrefix (include "fulmar.fullname" $.root) $name | trimPrefix "-" | default "standalone") $wanted -}}
{{- $why := printf "If you left out your values, add them (-f FILE, or --reuse-values). If you mean it, see \"Fewer servers\" in the chart's UPGRADING.md, and then add --set 'allowRemoval={%s}'" $step -}}
{{- if or (eq (toString $allowed) "true") (has $step (kindIs "slice" $allowed | ternary $allowed list)) -}}
{{- else if not (hasKey $.names $name) -}}
{{- fail (printf "this upgrade would remove %s, and clients could not reach its messages any more. %s" $name $why) -}}
{{- else if and (gt $wanted 0) (gt (dig "spec" "replicas" 1 $old | int) $wanted) -}}
{{- fail (printf "this upgrade would leave %s with %d of %d replicas, and the rest may be no majority. %s" $name $wanted (int $old.spec.replicas) $why) -}}
{{- end -}}
{{- end -}}
{{- end -}}
