{{/* The values `jobs`, with what they take from `defaults`, as JSON. */}}
{{- define "fulmar.jobValues" -}}
{{- $jobs := pick (deepCopy .Values.defaults) "nodeSelector" "tolerations" "priorityClassName" "hostAliases" "dnsPolicy" "dnsConfig" "runtimeClassName" "schedulerName" -}}
{{- include "fulmar.overlay" (dict "base" $jobs "over" .Values.jobs) -}}
{{- toJson $jobs -}}
{{- end -}}

{{/* What the containers of all jobs have in common. */}}
{{- define "fulmar.jobContainer" -}}
image: {{ include "fulmar.image" (dict "root" .) }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{- toYaml .Values.securityContext | nindent 2 }}
resources: {{- toYaml .Values.jobs.resources | nindent 2 }}
{{- end -}}

{{/*
The pod of a job that runs fulmarctl against the release. Takes
  root, restartPolicy
  command  the arguments of fulmarctl, a list
  file     optional: the text of a file that the command finds as /etc/fulmar/job/file.yaml
*/}}
{{- define "fulmar.client" -}}
{{- $root := .root -}}
{{- $jobs := include "fulmar.jobValues" $root | fromJson -}}
{{- $tls := (include "fulmar.security" $root | fromJson).tls -}}
{{- $authority := $tls.authority -}}
metadata:
  labels: {{- include "fulmar.labels" $root | nindent 4 }}
    {{- with $jobs.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- $annotations := default dict $jobs.podAnnotations }}
  {{- with .file }}{{ $annotations = merge (dict "file.yaml" .) $annotations }}{{ end }}
  {{- with $annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  restartPolicy: {{ .restartPolicy }}
  {{- include "fulmar.podSettings" (dict "root" $root "values" $jobs) | nindent 2 }}
  containers:
    - name: fulmarctl
      {{- include "fulmar.jobContainer" $root | nindent 6 }}
      command: [fulmarctl]
      args: {{- concat (include "fulmar.clientOptions" $root | fromJsonArray) .command | toYaml | nindent 8 }}
      env: {{- include "fulmar.clientEnv" $root | nindent 8 }}
      {{- if or $authority .file }}
      volumeMounts:
        {{- if $authority }}
        - {name: authority, mountPath: /etc/fulmar/tls, readOnly: true}
        {{- end }}
        {{- if .file }}
        - {name: file, mountPath: /etc/fulmar/job, readOnly: true}
        {{- end }}
      {{- end }}
  {{- if or $authority .file }}
  volumes:
    {{- if $authority }}
    - name: authority
      secret: {secretName: {{ $tls.secret }}, items: [{key: ca.crt, path: ca.crt}]}
    {{- end }}
    {{- if .file }}
    - name: file
      downwardAPI: {items: [{path: file.yaml, fieldRef: {fieldPath: "metadata.annotations['file.yaml']"}}]}
    {{- end }}
  {{- end }}
{{- end -}}
