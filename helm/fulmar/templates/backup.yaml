{{- include "fulmar.checkValues" . -}}
{{- if (.Values.backup).schedule }}
{{- $fullname := include "fulmar.fullname" . }}
{{- $logs := list (dict "component" "standalone" "part" "standalone" "name" $fullname) }}
{{- if ne .Values.mode "standalone" }}
{{- $logs = list (dict "component" "offset" "part" "offset" "name" (printf "%s-offset" $fullname)) }}
{{- range include "fulmar.shards" . | fromJsonArray }}
{{- $logs = append $logs (dict "component" "broker" "shard" . "part" . "name" (printf "%s-%s" $fullname .)) }}
{{- end }}
{{- end }}
{{- if eq (empty .Values.backup.bucket) (empty .Values.backup.existingClaim) }}
{{- fail "backup.schedule needs one target: backup.bucket (s3://BUCKET/FOLDER) or backup.existingClaim" }}
{{- end }}
{{- range $logs }}
{{- /* The name of a CronJob has at most 52 characters. */}}
{{- $name := printf "%s-backup-%s" ($fullname | trunc (sub 44 (len .part) | int) | trimSuffix "-") .part }}
---
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "fulmar.metadata" (dict "root" $ "name" $name "component" $name) | nindent 2 }}
spec:
  schedule: {{ $.Values.backup.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      # Otherwise a job that waits for its server's pod would keep all later ones from starting.
      activeDeadlineSeconds: {{ dig "deadlineSeconds" 43200 $.Values.backup | int }}
      {{- $pod := include "fulmar.backupPod" (merge (dict "root" $ "job" $name) .) }}
      template: {{- include "fulmar.mergeVariables" (dict "pod" $pod "old" (lookup "batch/v1" "CronJob" (include "fulmar.namespace" $) $name)) | nindent 8 }}
{{- end }}
{{- end }}

{{/* Runs beside one replica, whose volume it mounts. Takes root, job, component, name, part, and for a broker shard. */}}
{{- define "fulmar.backupPod" -}}
{{- $root := .root -}}
{{- $backup := $root.Values.backup -}}
{{- $security := include "fulmar.security" $root | fromJson -}}
{{- $server := dict -}}
{{- include "fulmar.fillValues" (dict "root" $root "component" .component "shard" .shard "into" $server) -}}
{{- if or (not $server.persistence.enabled) (has "ReadWriteOncePod" $server.persistence.accessModes) -}}
{{- fail (printf "backup.schedule needs a volume of %s that a second pod can mount: persistence.enabled, without ReadWriteOncePod" .name) -}}
{{- end -}}
{{- $pod := printf "%s-%d" .name (min (int $backup.pod) (sub (max 1 $server.replicas) 1)) -}}
metadata:
  labels: {{- merge (dict "app.kubernetes.io/component" .job) (include "fulmar.selectorLabels" $root | fromYaml) $root.Values.commonLabels (default dict $backup.podLabels) | toYaml | nindent 4 }}
  {{- with $backup.podAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  restartPolicy: Never
  {{- include "fulmar.podSettings" (dict "root" $root "values" $server) | nindent 2 }}
  affinity:
    podAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector: {matchLabels: {statefulset.kubernetes.io/pod-name: {{ $pod }}}}
  containers:
    - name: backup
      image: {{ include "fulmar.image" (dict "root" $root "image" $server.image) }}
      imagePullPolicy: {{ default $root.Values.image.pullPolicy $server.image.pullPolicy }}
      securityContext: {{- toYaml $root.Values.securityContext | nindent 8 }}
      args:
        - backup
        - --data=/data
        - {{ printf "--to=%s/%s" ($backup.bucket | default "/backup" | trimSuffix "/") .part | quote }}
        - --keep={{ dig "keep" 7 $backup | int }}
        {{- range $backup.extraArgs }}
        - {{ quote . }}
        {{- end }}
      env:
        # These two tell a restored server from a drill, because a pod has no lasting machine.
        - {name: FULMAR_KUBERNETES_SERVER, value: {{ printf "%s/%s" (include "fulmar.namespace" $root) .name | quote }}}
        - name: FULMAR_KUBERNETES_CLUSTER
          valueFrom: {configMapKeyRef: {name: kube-root-ca.crt, key: ca.crt, optional: true}}
        {{- /* Those of the server too: a log in object storage needs its credentials. */}}
        {{- with concat (default list $server.extraEnv) (default list $backup.extraEnv) }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with concat (default list $server.envFrom) (default list $backup.envFrom) }}
      envFrom: {{- toYaml . | nindent 8 }}
      {{- end }}
      resources: {{- toYaml (default (dict "requests" (dict "cpu" "100m" "memory" "256Mi") "limits" (dict "memory" "256Mi")) $backup.resources) | nindent 8 }}
      # The command asks the leader as the server would, with the files at the server's paths.
      volumeMounts:
        - {name: data, mountPath: /data}
        {{- if $backup.existingClaim }}
        - {name: backup, mountPath: /backup}
        {{- end }}
        {{- if $security.tls.secret }}
        - {name: tls, mountPath: /etc/fulmar/tls, readOnly: true}
        {{- end }}
        {{- if $security.users }}
        - {name: acl, mountPath: /etc/fulmar/acl, readOnly: true}
        {{- end }}
        {{- with $backup.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumes:
    - name: data
      persistentVolumeClaim: {claimName: data-{{ $pod }}}
    {{- with $backup.existingClaim }}
    - name: backup
      persistentVolumeClaim: {claimName: {{ . }}}
    {{- end }}
    {{- if $security.tls.secret }}
    - name: tls
      secret: {secretName: {{ $security.tls.secret }}, defaultMode: 0440}
    {{- end }}
    {{- with $security.users.secret }}
    - name: acl
      secret: {secretName: {{ . }}, defaultMode: 0440}
    {{- end }}
    {{- with $backup.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end -}}
