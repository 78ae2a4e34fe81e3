{{- include "fulmar.checkValues" . -}}
{{- range $name, $archive := .Values.archives }}
{{- $labels := dict "app.kubernetes.io/component" (printf "archive-%s" $name) }}
{{- $metadata := dict "root" $ "name" (printf "%s-archive-%s" (include "fulmar.fullname" $) $name) "labels" $labels }}
---
{{- if $archive.schedule }}
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "fulmar.metadata" $metadata | nindent 2 }}
spec:
  schedule: {{ $archive.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0  # a second run would succeed, and hide that the first one has missed messages
      {{- $pod := include "fulmar.archivePod" (dict "root" $ "archive" $archive "labels" $labels "restartPolicy" "Never") }}
      template: {{- include "fulmar.mergeVariables" (dict "pod" $pod "old" (lookup "batch/v1" "CronJob" (include "fulmar.namespace" $) $metadata.name)) | nindent 8 }}
{{- else }}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "fulmar.metadata" $metadata | nindent 2 }}
spec:
  replicas: 1
  strategy: {type: Recreate}  # of two, one would only wait
  selector:
    matchLabels: {{- merge (dict) (include "fulmar.selectorLabels" $ | fromYaml) $labels | toYaml | nindent 6 }}
  {{- $pod := include "fulmar.archivePod" (dict "root" $ "archive" $archive "labels" $labels "restartPolicy" "Always") }}
  template: {{- include "fulmar.mergeVariables" (dict "pod" $pod "old" (lookup "apps/v1" "Deployment" (include "fulmar.namespace" $) $metadata.name)) | nindent 4 }}
{{- if $.Values.metrics.serviceMonitor.enabled }}
---
apiVersion: v1
kind: Service
metadata: {{- include "fulmar.metadata" (dict "root" $ "name" ($metadata.name | trunc 63 | trimSuffix "-") "labels" $labels) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # the metrics of a stalled archive matter most
  selector: {{- merge (dict) (include "fulmar.selectorLabels" $ | fromYaml) $labels | toYaml | nindent 4 }}
  ports:
    - {name: metrics, port: 9464, targetPort: metrics}
{{- end }}
{{- end }}
{{- end }}

{{/* Takes root, archive, labels, restartPolicy. */}}
{{- define "fulmar.archivePod" -}}
{{- $root := .root -}}
{{- $values := pick (deepCopy $root.Values.defaults) "nodeSelector" "tolerations" "priorityClassName" "hostAliases" "dnsPolicy" "dnsConfig" "runtimeClassName" "schedulerName" -}}
{{- include "fulmar.overlay" (dict "base" $values "over" .archive) -}}
{{- $config := dict "archive.metrics" (has "IPv6" $root.Values.service.ipFamilies | ternary "[::]:9464" "0.0.0.0:9464") "archive.endpoints" (list (printf "%s.%s:%v" (include "fulmar.fullname" $root) (include "fulmar.domain" $root) $root.Values.service.port)) -}}
{{- $security := include "fulmar.security" $root | fromJson -}}
{{- $tls := eq $security.tls.mode "only" -}}
{{- if $tls }}{{ $config = merge $config (dict "archive.tls.mode" "on" "archive.tls.authority" "/etc/fulmar/tls/ca.crt") }}{{ end -}}
{{- $asApp := and $security.users.generated (not (hasKey (default dict .archive.config) "archive.access_key")) -}}
{{- if $asApp }}{{ $config = merge $config (dict "archive.access_key" "app" "archive.secret_file" "/etc/fulmar/app/secret") }}{{ end -}}
{{- if .archive.schedule }}{{ $_ := set $config "archive.once" true }}{{ end -}}
{{- include "fulmar.overlay" (dict "base" $config "over" (default dict .archive.config)) -}}
{{- include "fulmar.spellModes" $config -}}
metadata:
  labels: {{- merge (dict) .labels (include "fulmar.selectorLabels" $root | fromYaml) $root.Values.commonLabels (default dict .archive.podLabels) | toYaml | nindent 4 }}
  annotations:
    fulmar.yaml: |
      {{- toYaml $config | nindent 6 }}
    {{- with .archive.podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  restartPolicy: {{ .restartPolicy }}
  {{- include "fulmar.podSettings" (dict "root" $root "values" $values) | nindent 2 }}
  containers:
    - name: archive
      image: {{ include "fulmar.image" (dict "root" $root) }}
      imagePullPolicy: {{ $root.Values.image.pullPolicy }}
      securityContext: {{- toYaml $root.Values.securityContext | nindent 8 }}
      args: [archive, --config=/etc/fulmar/config/fulmar.yaml]
      {{- with .archive.extraEnv }}
      env: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .archive.envFrom }}
      envFrom: {{- toYaml . | nindent 8 }}
      {{- end }}
      ports:
        - {name: metrics, containerPort: 9464}
      livenessProbe:  # /healthz says more, but a restart does not help against a database that is away
        tcpSocket: {port: metrics}
        periodSeconds: 10
        failureThreshold: 6
      readinessProbe:
        httpGet: {path: /healthz, port: metrics}
      resources: {{- toYaml (default (dict "requests" (dict "cpu" "100m" "memory" "256Mi") "limits" (dict "memory" "256Mi")) .archive.resources) | nindent 8 }}
      volumeMounts:
        - {name: config, mountPath: /etc/fulmar/config, readOnly: true}
        {{- if $tls }}
        - {name: tls, mountPath: /etc/fulmar/tls, readOnly: true}
        {{- end }}
        {{- if $asApp }}
        - {name: app, mountPath: /etc/fulmar/app, readOnly: true}
        {{- end }}
        {{- with .archive.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumes:
    - name: config
      downwardAPI: {items: [{path: fulmar.yaml, fieldRef: {fieldPath: "metadata.annotations['fulmar.yaml']"}}]}
    {{- if $tls }}
    - name: tls
      secret: {secretName: {{ $security.tls.secret }}, items: [{key: ca.crt, path: ca.crt}]}
    {{- end }}
    {{- if $asApp }}
    - name: app
      secret: {secretName: {{ include "fulmar.fullname" $root }}-app, defaultMode: 0440, items: [{key: secret, path: secret}]}
    {{- end }}
    {{- with .archive.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end -}}
