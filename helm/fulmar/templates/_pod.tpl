{{/* The pod of a workload. Takes what "fulmar.workload" makes of its arguments: root, component, name, values, selector, config. */}}
{{- define "fulmar.pod" -}}
{{- $root := .root -}}
{{- $values := .values -}}
{{- $security := include "fulmar.security" $root | fromJson -}}
metadata:
  labels: {{- .selector | nindent 4 }}
    {{- with $root.Values.commonLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- with $values.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  annotations:
    # The pod's configuration file. Here, a wrong one stops only new pods: the others keep theirs, even when they restart.
    fulmar.yaml: |
      {{- toYaml .config | nindent 6 }}
    {{- if $security.users.generated }}
    # For `kubectl exec POD -- fulmarctl`. That gives nothing away, because the pod has the secrets of all users.
    profiles.yaml: |
      default:
        endpoint: localhost:8081
        access-key: admin
        secret-file: /etc/fulmar/admin/secret
        {{- if $security.tls.secret }}
        tls: true
        insecure-skip-verify: true  # The call does not leave the pod.
        {{- end }}
    {{- end }}
    {{- with $values.podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- include "fulmar.podSettings" (dict "root" $root "values" $values "callsKubernetes" (or $root.Values.zones.lookup $root.Values.serviceAccount.mountToken)) | nindent 2 }}
  terminationGracePeriodSeconds: {{ max (int $values.terminationGracePeriodSeconds) (include "fulmar.seconds" (get .config "server.shutdown_grace") | int | add 30) }}
  {{- with include "fulmar.affinity" (dict "values" $values "selector" .selector) | fromYaml }}
  affinity: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with include "fulmar.spread" (dict "constraints" $values.topologySpreadConstraints "selector" .selector "votes" (ne .component "registry") "zones" (eq .component "standalone" | ternary "none" $root.Values.zones.spread)) }}
  {{- . | nindent 2 }}
  {{- end }}
  {{- with $values.initContainers }}
  initContainers: {{- toYaml . | nindent 4 }}
  {{- end }}
  containers:
    - name: fulmar
      image: {{ include "fulmar.image" (dict "root" $root "image" $values.image) }}
      imagePullPolicy: {{ default $root.Values.image.pullPolicy $values.image.pullPolicy }}
      securityContext: {{- toYaml $root.Values.securityContext | nindent 8 }}
      {{- with $values.command }}
      command: {{- toYaml . | nindent 8 }}
      {{- end }}
      args:
        {{- if $values.args }}
        {{- toYaml $values.args | nindent 8 }}
        {{- else if not $values.command }}
        - {{ .component }}
        - --config=/etc/fulmar/config/fulmar.yaml
        {{- if ne .component "standalone" }}
        - --advertise=$(POD_NAME).{{ include "fulmar.podDomain" . }}:8081
        {{- end }}
        {{- else }} []
        {{- end }}
      env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        # The image sets these, and the environment is stronger than the file.
        {{- range list "listen" "metrics" "data" }}
        - {name: FULMAR_SERVER_{{ upper . }}, value: {{ get $.config (printf "server.%s" .) | quote }}}
        {{- end }}
        {{- if not (hasKey $.config "zone.name") }}
        # Newer versions of Kubernetes copy this label from the node. Otherwise it is empty.
        - name: FULMAR_ZONE_NAME
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
        {{- end }}
        {{- if $root.Values.zones.lookup }}
        - name: FULMAR_ZONE_KUBERNETES_NODE
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        {{- end }}
        {{- if $security.users.generated }}
        - {name: FULMAR_PROFILES, value: /etc/fulmar/admin/profiles.yaml}
        {{- end }}
        {{- $console := and ($root.Values.console).enabled (has .component (list "registry" "standalone")) }}
        {{- if $console }}
        - {name: FULMAR_CONSOLE_LISTEN, value: {{ dig "console.listen" (regexReplaceAll "[0-9]+$" (get $.config "server.listen") "9480") $.config | quote }}}
        - {name: FULMAR_CONSOLE_READ_ONLY, value: {{ dig "console.read_only" (dig "readOnly" true $root.Values.console) $.config | quote }}}
        {{- with dig "console.url" $root.Values.console.url $.config }}
        - {name: FULMAR_CONSOLE_URL, value: {{ quote . }}}
        {{- end }}
        {{- with dig "console.proxies" $root.Values.console.proxies $.config }}
        - {name: FULMAR_CONSOLE_PROXIES, value: {{ join "," . | quote }}}
        {{- end }}
        {{- end }}
        {{- with $values.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with $values.envFrom }}
      envFrom: {{- toYaml . | nindent 8 }}
      {{- end }}
      ports:
        - {name: grpc, containerPort: 8081}
        - {name: vip, containerPort: 8079}
        - {name: metrics, containerPort: 9464}
        {{- if $console }}
        - {name: console, containerPort: 9480}
        {{- end }}
        {{- if and ($root.Values.http).enabled (has .component (list "registry" "standalone")) }}
        - {name: http, containerPort: 9481}
        {{- end }}
      {{- with $values.lifecycle }}
      lifecycle: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with include "fulmar.probes" . }}
      {{- . | nindent 6 }}
      {{- end }}
      resources: {{- toYaml $values.resources | nindent 8 }}
      volumeMounts:
        - {name: data, mountPath: /data}
        - {name: config, mountPath: /etc/fulmar/config, readOnly: true}
        {{- if $security.tls.secret }}
        - {name: tls, mountPath: /etc/fulmar/tls, readOnly: true}
        {{- end }}
        {{- if $security.users }}
        - {name: acl, mountPath: /etc/fulmar/acl, readOnly: true}
        {{- end }}
        {{- if $security.users.generated }}
        - {name: admin, mountPath: /etc/fulmar/admin, readOnly: true}
        {{- end }}
        {{- with $values.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- with $values.sidecars }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  volumes:
    - name: config
      downwardAPI: {items: [{path: fulmar.yaml, fieldRef: {fieldPath: "metadata.annotations['fulmar.yaml']"}}]}
    {{- if not $values.persistence.enabled }}
    - name: data
      emptyDir: {}
    {{- end }}
    {{- if $security.tls.secret }}
    - name: tls
      secret: {secretName: {{ $security.tls.secret }}, defaultMode: 0440}
    {{- end }}
    {{- with $security.users.secret }}
    - name: acl
      secret: {secretName: {{ . }}, defaultMode: 0440}
    {{- end }}
    {{- if $security.users.generated }}
    - name: admin
      projected:
        defaultMode: 0440
        sources:
          - downwardAPI: {items: [{path: profiles.yaml, fieldRef: {fieldPath: "metadata.annotations['profiles.yaml']"}}]}
          - secret: {name: {{ include "fulmar.fullname" $root }}-admin, optional: true, items: [{key: secret, path: secret}]}
    {{- end }}
    {{- with $values.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end -}}

{{/*
A backup job mounts the volume of a running server. With SELinux, each pod gets a random level and relabels its volumes, so the job would lock the server out.
So all pods of a release get one level. OpenShift gives them that of their project and accepts no other; it also chooses their user.
*/}}
{{- define "fulmar.podSecurityContext" -}}
{{- $context := deepCopy (default dict .Values.podSecurityContext) -}}
{{- $isOpenShift := or (.Capabilities.APIVersions.Has "security.openshift.io/v1") (kindIs "invalid" $context.runAsUser) -}}
{{- if and (.Values.backup).schedule (not $isOpenShift) (not (hasKey $context "seLinuxOptions")) -}}
{{- $number := printf "%s/%s" .Release.Namespace .Release.Name | adler32sum | int64 -}}
{{- $_ := set $context "seLinuxOptions" (dict "level" (printf "s0:c%d,c%d" (mod $number 512) (add 512 (mod (div $number 65536) 512)))) -}}
{{- end -}}
{{- toYaml $context -}}
{{- end -}}

{{/* What pods of servers and of jobs have in common. Takes root, values, and perhaps account and callsKubernetes. */}}
{{- define "fulmar.podSettings" -}}
serviceAccountName: {{ default (include "fulmar.serviceAccount" .root) .account }}
automountServiceAccountToken: {{ default false .callsKubernetes }}
enableServiceLinks: false
securityContext: {{- include "fulmar.podSecurityContext" .root | nindent 2 }}
{{- with include "fulmar.pullSecrets" .root }}
{{ . }}
{{- end }}
{{- range $key := list "priorityClassName" "runtimeClassName" "schedulerName" "nodeSelector" "tolerations" "hostAliases" "dnsPolicy" "dnsConfig" }}
{{- with get $.values $key }}
{{ $key }}: {{- kindIs "string" . | ternary (printf " %s" (quote .)) (toYaml . | nindent 2) }}
{{- end }}
{{- end }}
{{- end -}}

{{/*
The configuration file as YAML, from weak to strong: caches by memory, the chart's own keys, `config` of all, `config` of the component.
Takes root, values, component, own.
*/}}
{{- define "fulmar.config" -}}
{{- $service := .root.Values.service -}}
{{- $any := or (has "IPv6" $service.ipFamilies) (has $service.ipFamilyPolicy (list "PreferDualStack" "RequireDualStack")) | ternary "[::]" "0.0.0.0" -}}
{{- $config := dict "server.listen" (printf "%s:8081" $any) "server.metrics" (printf "%s:9464" $any) "server.data" "/data" "server.shutdown_grace" "10s" -}}
{{- if and (.root.Values.http).enabled (has .component (list "registry" "standalone")) }}{{ $_ := set $config "http.listen" (printf "%s:9481" $any) }}{{ end -}}
{{- /* The service goes on sending new connections to a pod that ends, for some seconds. */ -}}
{{- if eq .component "registry" }}{{ $_ := set $config "server.shutdown_delay" "5s" }}{{ end -}}
{{- /* Clients leave a registry that hangs only when it ends. That helps if there is another one. */ -}}
{{- if and (eq .component "registry") (or (gt (int .values.replicas) 1) (default dict .values.autoscaling).enabled) }}{{ $_ := set $config "registry.hang_limit" "1500ms" }}{{ end -}}
{{- /* Classic clients stay with an address for 30 s, so they get one that outlives each pod. Brokers without replicas are as good directly. */ -}}
{{- if and (eq .component "registry") (or (ne .root.Values.routes "direct") (gt (int .root.Values.broker.replicas) 1)) -}}
  {{- $_ := set $config "registry.classic_address" (printf "%s.%s:%d" (include "fulmar.fullname" .root) (include "fulmar.domain" .root) (int $service.port)) -}}
{{- end -}}
{{- $limit := dig "limits" "memory" "" (default dict .values.resources) | default (dig "requests" "memory" "" (default dict .values.resources)) -}}
{{- if and $limit (has .component (list "broker" "standalone")) -}}
  {{- $memory := div (include "fulmar.bytes" (dict "value" $limit "what" "resources.limits.memory") | int64) 1048576 -}}
  {{- $_ := set $config "broker.log.cache_bytes" (printf "%dMiB" (max 16 (div $memory 8) | min 65536)) -}}
  {{- $_ := set $config "broker.index.block_cache_bytes" (printf "%dMiB" (max 8 (div $memory 16) | min 65536)) -}}
  {{- $_ := set $config "broker.index.memtable_bytes" (printf "%dMiB" (max 4 (div $memory 16) | min 1024)) -}}
{{- end -}}
{{- $security := include "fulmar.security" .root | fromJson -}}
{{- if $security.tls.secret -}}
  {{- $_ := set $config "server.tls.mode" $security.tls.mode -}}
  {{- $_ := set $config "server.tls.certificate" "/etc/fulmar/tls/tls.crt" -}}
  {{- $_ := set $config "server.tls.key" "/etc/fulmar/tls/tls.key" -}}
  {{- if $security.tls.authority }}{{ $_ := set $config "server.tls.authority" "/etc/fulmar/tls/ca.crt" }}{{ end -}}
{{- end -}}
{{- if $security.users }}{{ $_ := set $config "security.acl" "/etc/fulmar/acl/acl.yaml" }}{{ end -}}
{{- if $security.open }}{{ $_ := set $config "security.open" true }}{{ end -}}
{{- if $security.plaintext }}{{ $_ := set $config "security.allow_plaintext" true }}{{ end -}}
{{- range list .own .root.Values.config .values.config }}{{ include "fulmar.overlay" (dict "base" $config "over" .) }}{{ end -}}
{{- include "fulmar.spellModes" $config -}}
{{- toYaml $config -}}
{{- end -}}

{{/*
Of grpc.health.v1, "live" is served by every process that answers, and "ready" by those that clients should be sent to. The kubelet speaks plaintext only; where that is
refused, the server asks itself. A start may take hours when a large index is built anew, and must not be cut short. A probe of the values that says how to ask replaces
the chart's own; otherwise it only changes the times.
*/}}
{{- define "fulmar.probes" -}}
{{- $probes := dict
      "startupProbe" (dict "service" "live" "periodSeconds" 5 "failureThreshold" 17280)
      "livenessProbe" (dict "service" "live" "periodSeconds" 10 "failureThreshold" 6)
      "readinessProbe" (dict "service" "ready" "periodSeconds" 5 "failureThreshold" 2) -}}
{{- $result := dict -}}
{{- range $name, $probe := $probes -}}
  {{- $given := default dict (get $.values $name) -}}
  {{- $handlers := pick $given "exec" "grpc" "httpGet" "tcpSocket" -}}
  {{- if not $handlers -}}
    {{- if eq (include "fulmar.security" $.root | fromJson).tls.mode "only" -}}
      {{- $_ := set $probe "exec" (dict "command" (list "fulmar" "health" "--config=/etc/fulmar/config/fulmar.yaml" (printf "--service=%s" $probe.service))) -}}
    {{- else -}}
      {{- $_ := set $probe "grpc" (dict "port" 8081 "service" $probe.service) -}}
    {{- end -}}
    {{- $given = mergeOverwrite (dict "timeoutSeconds" 5) (omit $probe "service") $given -}}
  {{- end -}}
  {{- if ne (toString $given.enabled) "false" }}{{ $_ := set $result $name (omit $given "enabled") }}{{ end -}}
{{- end -}}
{{- with $result }}{{ toYaml . }}{{ end -}}
{{- end -}}

{{/* The given affinity, and unless it says something about it, pods of one component on different nodes. Takes values, selector. */}}
{{- define "fulmar.affinity" -}}
{{- $affinity := deepCopy (default dict .values.affinity) -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (fromYaml .selector)) -}}
{{- if hasKey $affinity "podAntiAffinity" -}}
{{- else if eq (toString .values.antiAffinity) "hard" -}}
{{- $_ := set $affinity "podAntiAffinity" (dict "requiredDuringSchedulingIgnoredDuringExecution" (list $term)) -}}
{{- else if eq (toString .values.antiAffinity) "soft" -}}
{{- $_ := set $affinity "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $term))) -}}
{{- end -}}
{{- toYaml $affinity -}}
{{- end -}}

{{/* Takes constraints, the selector of those that have none, and zones: how to spread over them, unless a constraint says so. */}}
{{- define "fulmar.spread" -}}
{{- $constraints := list -}}
{{- $key := "topology.kubernetes.io/zone" -}}
{{- $given := default list .constraints -}}
{{- $when := get (dict "soft" "ScheduleAnyway" "hard" "DoNotSchedule") .zones -}}
{{- range $given }}{{ if eq .topologyKey $key }}{{ $when = "" }}{{ end }}{{ end -}}
{{- $own := dict "maxSkew" 1 "topologyKey" $key "whenUnsatisfiable" $when -}}
{{- /* The scheduler counts only zones that have a node now, and would put a majority of the replicas into one of two. */ -}}
{{- if and .votes (eq $when "DoNotSchedule") }}{{ $_ := set $own "minDomains" 3 }}{{ end -}}
{{- if $when }}{{ $given = append $given $own }}{{ end -}}
{{- range $given -}}
{{- $constraints = append $constraints (merge (dict) . (dict "labelSelector" (dict "matchLabels" (fromYaml $.selector)))) -}}
{{- end -}}
{{- with $constraints -}}
topologySpreadConstraints: {{- toYaml . | nindent 2 }}
{{- end -}}
{{- end -}}
