{{/* Every template begins with this. `helm upgrade --reuse-values` hands the defaults of the first chart on from upgrade to upgrade. */}}
{{- define "fulmar.checkValues" -}}
{{- if not (hasKey .Values "allowRemoval") -}}
{{- fail "--reuse-values has brought along the defaults of chart version 0.1.0. Upgrade once with --reset-then-reuse-values, or with -f FILE" -}}
{{- end -}}
{{- end -}}

{{- define "fulmar.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 40 | trimSuffix "-" -}}
{{- else -}}
{{- $name := default .Chart.Name .Values.nameOverride -}}
{{- if contains $name .Release.Name -}}{{- .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- else -}}{{- printf "%s-%s" .Release.Name $name | trunc 40 | trimSuffix "-" -}}{{- end -}}
{{- end -}}
{{- end -}}

{{- define "fulmar.namespace" -}}
{{- default .Release.Namespace .Values.namespaceOverride -}}
{{- end -}}

{{/* The end of every name inside the cluster: NAMESPACE.svc.DOMAIN. */}}
{{- define "fulmar.domain" -}}
{{- printf "%s.svc.%s" (include "fulmar.namespace" .) .Values.clusterDomain -}}
{{- end -}}

{{/* Selectors consist of these labels, so they must never change. */}}
{{- define "fulmar.selectorLabels" -}}
app.kubernetes.io/name: {{ default .Chart.Name .Values.nameOverride | trunc 63 }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "fulmar.labels" -}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 }}
{{ include "fulmar.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/*
The metadata of an object. Takes
  root         the chart's scope
  name         optional: without it, the chart's full name
  namespace    optional: without it, the release's
  component    optional: the label app.kubernetes.io/component
  labels, annotations  optional: in addition to those that every object has
*/}}
{{- define "fulmar.metadata" -}}
{{- $annotations := merge (dict) (default dict .annotations) .root.Values.commonAnnotations -}}
name: {{ default (include "fulmar.fullname" .root) .name }}
namespace: {{ default (include "fulmar.namespace" .root) .namespace }}
labels: {{- include "fulmar.labels" .root | nindent 2 }}
  {{- with .component }}
  app.kubernetes.io/component: {{ . }}
  {{- end }}
  {{- with .labels }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with $annotations }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* Lays the map `over` onto the map `base`, which changes. An empty map replaces what is there, so `nodeSelector: {}` means none. */}}
{{- define "fulmar.overlay" -}}
{{- $base := .base -}}
{{- range $key, $value := .over -}}
{{- if and $value (kindIs "map" $value) (kindIs "map" (get $base $key)) -}}
{{- include "fulmar.overlay" (dict "base" (get $base $key) "over" $value) -}}
{{- else -}}
{{- $_ := set $base $key $value -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Removes the keys without a value from a map and the maps in it: `limits: null` means no limits. */}}
{{- define "fulmar.dropNulls" -}}
{{- range $key, $value := . -}}
{{- if kindIs "invalid" $value }}{{ $_ := unset $ $key }}{{ else if kindIs "map" $value }}{{ include "fulmar.dropNulls" $value }}{{ end -}}
{{- end -}}
{{- end -}}

{{/* Helm reads `on` and `off` as true and false. Turns them back in the modes of a configuration. */}}
{{- define "fulmar.spellModes" -}}
{{- range $key, $value := . -}}
{{- if and (kindIs "bool" $value) (hasSuffix "mode" $key) }}{{ $_ := set $ $key (ternary "on" "off" $value) }}{{ end -}}
{{- end -}}
{{- end -}}

{{/* Fills the empty map `into` with the values of one workload: `defaults`, the section of its component, and for a broker that of its shard. */}}
{{- define "fulmar.fillValues" -}}
{{- $shards := .root.Values.perShard -}}
{{- range list .root.Values.defaults (get .root.Values .component) (.shard | empty | ternary dict (get $shards (default "" .shard))) -}}
{{- include "fulmar.overlay" (dict "base" $.into "over" (deepCopy (default dict .))) -}}
{{- end -}}
{{- include "fulmar.dropNulls" (default dict .into.resources) -}}
{{- end -}}

{{/* Takes root, and image: what a component sets differently. Its own tag is stronger than the digest of all. */}}
{{- define "fulmar.image" -}}
{{- $own := default dict .image -}}
{{- $image := deepCopy .root.Values.image -}}
{{- include "fulmar.overlay" (dict "base" $image "over" $own) -}}
{{- with default (.root.Values.global).imageRegistry $image.registry }}{{ . }}/{{ end }}{{ $image.repository }}
{{- if and $image.digest (or $own.digest (not $own.tag)) }}@{{ $image.digest }}{{ else }}:{{ default .root.Chart.AppVersion $image.tag }}{{ end }}
{{- end -}}

{{/* Names of secrets, or maps with a name: other charts' users write either. */}}
{{- define "fulmar.pullSecrets" -}}
{{- $secrets := list -}}
{{- range concat (default list (.Values.global).imagePullSecrets) .Values.imagePullSecrets -}}
{{- $secrets = append $secrets (kindIs "string" . | ternary (dict "name" .) .) -}}
{{- end -}}
{{- with $secrets | uniq -}}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end -}}
{{- end -}}

{{- define "fulmar.serviceAccount" -}}
{{- if .Values.serviceAccount.create }}{{ default (include "fulmar.fullname" .) .Values.serviceAccount.name }}{{ else }}{{ default "default" .Values.serviceAccount.name }}{{ end -}}
{{- end -}}

{{/* The names of all shards, a JSON list. */}}
{{- define "fulmar.shards" -}}
{{- $names := list -}}
{{- range $number := until (int .Values.shards) }}{{ $names = append $names (printf "shard-%d" $number) }}{{ end -}}
{{- $names | toJson -}}
{{- end -}}

{{/* The domain in which the pods of a component are reached. With `routes: direct` each broker has a service of its own, whose address stays when its pod gets a new one.
     Takes root, component, name. */}}
{{- define "fulmar.podDomain" -}}
{{- $domain := include "fulmar.domain" .root -}}
{{- and (eq .component "broker") (eq .root.Values.routes "direct") | ternary $domain (printf "%s-pods.%s" .name $domain) -}}
{{- end -}}

{{/* The pods of a component: NAME-0.DOMAIN:8081 and so on, a JSON list. Takes root, component, name, and for a broker shard. */}}
{{- define "fulmar.podAddresses" -}}
{{- $addresses := list -}}
{{- $name := .name -}}
{{- $domain := include "fulmar.podDomain" . -}}
{{- $values := dict -}}
{{- include "fulmar.fillValues" (dict "root" .root "component" .component "shard" .shard "into" $values) -}}
{{- range $ordinal := until (max 1 $values.replicas | int) -}}
{{- $addresses = append $addresses (printf "%s-%d.%s:8081" $name $ordinal $domain) -}}
{{- end -}}
{{- $addresses | toJson -}}
{{- end -}}

{{/* How many registries the brokers announce themselves to, including those that do not run yet. */}}
{{- define "fulmar.registryRoom" -}}
{{- $scaling := .Values.registry.autoscaling -}}
{{- max 1 .Values.registry.replicas .Values.registry.maxReplicas ($scaling.enabled | ternary $scaling.maxReplicas 0) -}}
{{- end -}}

{{/*
Where brokers announce themselves, a JSON list. Each registry has a service of its own whose name exists before its pod does: a name that does not exist yet would be
looked up again only after minutes, and the new registry would know no broker until then. With tls.authority and your own certificate, the first two are called by their pods' names, for which older
certificates are good. An installed release keeps its number of such names, because a change would restart all brokers. Takes root, existing.
*/}}
{{- define "fulmar.registryAddresses" -}}
{{- $root := .root -}}
{{- $name := printf "%s-registry" (include "fulmar.fullname" $root) -}}
{{- $byPod := 0 -}}
{{- $tls := (include "fulmar.security" $root | fromJson).tls -}}
{{- if and $tls.authority (not $tls.generated) -}}
  {{- $byPod = min 2 $root.Values.registry.replicas -}}
  {{- with get .existing (printf "%s-shard-0" (include "fulmar.fullname" $root)) -}}
    {{- $byPod = regexFindAll "-registry-pods[.]" (dig "spec" "template" "metadata" "annotations" "fulmar.yaml" "" .) -1 | len | default $root.Values.registry.replicas -}}
  {{- end -}}
{{- end -}}
{{- $addresses := list -}}
{{- range $ordinal := until (include "fulmar.registryRoom" $root | int) -}}
{{- $pods := lt $ordinal (int $byPod) | ternary (printf "%s-pods." $name) "" -}}
{{- $addresses = append $addresses (printf "%s-%d.%s%s:8081" $name $ordinal $pods (include "fulmar.domain" $root)) -}}
{{- end -}}
{{- $addresses | toJson -}}
{{- end -}}

{{/* The list of all replicas, which each of them is configured with, as JSON; empty where there is only one. Takes component, and pods: their addresses. */}}
{{- define "fulmar.replicas" -}}
{{- $replicas := list -}}
{{- range $ordinal, $address := .pods -}}
{{- $replicas = append $replicas (printf "%d@%s" (add1 $ordinal) $address) -}}
{{- end -}}
{{- gt (len $replicas) 1 | ternary (dict (printf "%s.replicas" .component) $replicas) dict | toJson -}}
{{- end -}}

{{/* A quantity of Kubernetes, such as 512Mi or 1.5e9, as a number of bytes. Takes value, and what: the key to name when it is wrong. */}}
{{- define "fulmar.bytes" -}}
{{- $text := toString .value -}}
{{- $units := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "Pi" 1125899906842624 -}}
{{- if not (regexMatch "^[0-9]+(\\.[0-9]+)?([kMGTP]|[KMGTP]i|[eE][+]?[0-9]+)?$" $text) -}}
{{- fail (printf "%s: '%s' is no quantity of memory or disk, such as 512Mi, 2Gi or 1500M" .what $text) -}}
{{- end -}}
{{- if regexMatch "[eE][+]?[0-9]+$" $text -}}
{{- float64 $text | int64 -}}
{{- else -}}
{{- mulf (regexFind "^[0-9.]+" $text | float64) (get $units (regexFind "[A-Za-z]*$" $text)) | int64 -}}
{{- end -}}
{{- end -}}

{{/* A duration of the configuration, such as 1h30m, in seconds, rounded up. */}}
{{- define "fulmar.seconds" -}}
{{- $units := dict "ms" 0.001 "s" 1 "m" 60 "h" 3600 "d" 86400 -}}
{{- $seconds := 0.0 -}}
{{- range regexFindAll "[0-9.]+(ms|s|m|h|d)" (toString .) -1 -}}
{{- $seconds = addf $seconds (mulf (regexFind "^[0-9.]+" . | float64) (get $units (regexFind "[a-z]+$" .))) -}}
{{- end -}}
{{- ceil $seconds | int64 -}}
{{- end -}}

{{/* Options with which fulmarctl calls the release from a job, a JSON list. */}}
{{- define "fulmar.clientOptions" -}}
{{- $tls := (include "fulmar.security" . | fromJson).tls -}}
{{- if $tls.authority }}{{ list "--tls" "--ca=/etc/fulmar/tls/ca.crt" | toJson }}
{{- else if eq $tls.mode "only" }}{{ list "--tls" "--insecure-skip-verify" | toJson }}
{{- else }}[]{{ end -}}
{{- end -}}

{{/* The environment with which fulmarctl reaches the release; for jobs. */}}
{{- define "fulmar.clientEnv" -}}
- name: FULMAR_ENDPOINT
  value: {{ include "fulmar.fullname" . }}:{{ .Values.service.port }}
{{- with $secret := (include "fulmar.security" . | fromJson).users.jobsSecret }}
- name: FULMAR_ACCESS_KEY
  valueFrom: {secretKeyRef: {name: {{ $secret }}, key: access-key}}
- name: FULMAR_SECRET
  valueFrom: {secretKeyRef: {name: {{ $secret }}, key: secret}}
{{- end }}
{{- end -}}
