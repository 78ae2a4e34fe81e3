{{/*
What the values `security`, `tls` and `acl` amount to, as JSON. With `helm upgrade --reuse-values`, `security` and `acl.prepare` may be missing.
  open, plaintext  what the operator allows
  tls              mode: off, both or only. Unless it is off: authority, secret, and generated, which is true if the chart's job makes the certificate
  users            empty unless the chart mounts a file of users. Otherwise: secret, jobsSecret, and generated
  makesUsers       true if the chart's job makes users, which an open release does not use yet
*/}}
{{- define "fulmar.security" -}}
{{- $name := include "fulmar.fullname" . -}}
{{- $config := default dict .Values.config -}}
{{- $open := has "true" (toStrings (list (.Values.security).open (get $config "security.open"))) -}}
{{- $plaintext := has "true" (toStrings (list (.Values.security).allowPlaintext (get $config "security.allow_plaintext"))) -}}
{{- $strict := not (or $open $plaintext) -}}

{{- $tls := dict "mode" "off" -}}
{{- $given := .Values.tls -}}
{{- if eq (toString $given.enabled) "auto" | ternary $strict $given.enabled -}}
  {{- $generated := not (or $given.existingSecret $given.certManager.enabled) -}}
  {{- $mode := eq $given.mode "auto" | ternary ($strict | ternary "only" "both") $given.mode -}}
  {{- /* The secret of a single server's own certificate need not have ca.crt. */ -}}
  {{- $authority := eq (toString $given.authority) "auto" | ternary (and (eq $mode "only") (or $generated (eq .Values.mode "cluster"))) $given.authority -}}
  {{- $secret := or $generated $given.certManager.enabled | ternary (printf "%s-tls" $name) $given.existingSecret -}}
  {{- $tls = dict "mode" $mode "authority" $authority "secret" $secret "generated" $generated -}}
{{- end -}}

{{- $users := dict -}}
{{- if .Values.acl.existingSecret -}}
  {{- $jobs := required "acl.existingSecret needs acl.jobsSecret, the credentials of an administrator for the chart's jobs" .Values.acl.jobsSecret -}}
  {{- $users = dict "secret" .Values.acl.existingSecret "jobsSecret" $jobs "generated" false -}}
{{- else if not (or $open (hasKey $config "security.acl")) -}}
  {{- $users = dict "secret" (printf "%s-users" $name) "jobsSecret" (default (printf "%s-admin" $name) .Values.acl.jobsSecret) "generated" true -}}
{{- end -}}
{{- dict "open" $open "plaintext" $plaintext "tls" $tls "users" $users "makesUsers" (or $users.generated .Values.acl.prepare) | toJson -}}
{{- end -}}

{{/*
Refuses values with which the clients of an installed release would be locked out, although nobody has asked for that. Takes root, existing.

Only the first rule needs to see the cluster. Where the chart cannot, its job applies that rule (secure.yaml). The others look only at the values.
*/}}
{{- define "fulmar.checkSecurity" -}}
{{- $values := .root.Values -}}
{{- $security := include "fulmar.security" .root | fromJson -}}
{{- $keepOpen := "set security.open=true to keep it so. \"Close an open release\" in the chart's UPGRADING.md has the steps that lock no client out" -}}
{{- if $security.users.generated -}}
  {{- range $name, $old := .existing -}}
    {{- $config := dig "spec" "template" "metadata" "annotations" "fulmar.yaml" "" $old | fromYaml -}}
    {{- if not (or (hasKey $config "security.acl") (hasKey $config "security.open")) -}}
      {{- fail (printf "this upgrade would lock out all clients of %s, which is open: %s" $name $keepOpen) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- if and (eq $values.mode "cluster") (eq $security.tls.mode "only") (not $security.tls.authority) -}}
  {{- fail "servers that accept only TLS must call each other that way: set tls.authority=true, or tls.mode=both" -}}
{{- else if and $security.open $security.users -}}
  {{- fail "security.open and acl.existingSecret contradict each other. To admit callers without credentials, give the file of users a line `anonymous`" -}}
{{- else if or $security.open $security.plaintext -}}
{{- else if $security.users.generated -}}
  {{- if ne $security.tls.mode "only" -}}
    {{- fail (printf "this release would get users, and they need tls.enabled=true and tls.mode=only, or else security.allowPlaintext=true. If it has been open, %s" $keepOpen) -}}
  {{- end -}}
{{- else if not (and (eq (toString $values.tls.enabled) "true") (eq $values.tls.mode "only")) -}}
  {{- /* Here, `auto` is not enough: these values may be those of an installed release that has plaintext clients. */ -}}
  {{- fail "users need TLS, because others can repeat a signature that they have seen. Once all clients use TLS, set tls.enabled=true and tls.mode=only. Until then, or if you trust the whole network, set security.allowPlaintext=true" -}}
{{- end -}}
{{- end -}}

{{/* The DNS names for which the certificate must be valid, a JSON list. */}}
{{- define "fulmar.certificateNames" -}}
{{- $name := include "fulmar.fullname" . -}}
{{- $namespace := include "fulmar.namespace" . -}}
{{- $domain := include "fulmar.domain" . -}}
{{- $shards := include "fulmar.shards" . | fromJsonArray -}}
{{- $names := list $name (printf "%s.%s" $name $namespace) (printf "%s.%s" $name $domain) -}}
{{- if eq .Values.mode "standalone" -}}
  {{- $names = append $names (printf "*.%s-pods.%s" $name $domain) -}}
{{- else -}}
  {{- range concat (list "registry" "offset") $shards }}{{ $names = append $names (printf "*.%s-%s-pods.%s" $name . $domain) }}{{ end -}}
  {{- range until (include "fulmar.registryRoom" . | int) }}{{ $names = append $names (printf "%s-registry-%d.%s" $name . $domain) }}{{ end -}}
  {{- range $shard := eq .Values.routes "direct" | ternary $shards list -}}
    {{- range include "fulmar.podAddresses" (dict "root" $ "component" "broker" "shard" $shard "name" (printf "%s-%s" $name $shard)) | fromJsonArray -}}
      {{- $names = append $names (trimSuffix ":8081" .) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- append $names "localhost" | toJson -}}
{{- end -}}
