{{- include "fulmar.checkValues" . -}}
# `helm test`: sends a message through each shard and receives it. It fails when one does not come through.
{{- $pod := include "fulmar.client" (dict "root" . "restartPolicy" "Never" "command" (list "--timeout=20s" "cluster" "check")) | fromYaml }}
{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation" }}{{/* it stays, so that --logs finds it */}}
{{- $annotations := merge $hook (default dict $pod.metadata.annotations) }}
apiVersion: v1
kind: Pod
metadata: {{- include "fulmar.metadata" (dict "root" . "name" (printf "%s-test" (include "fulmar.fullname" .)) "labels" .Values.jobs.podLabels "annotations" $annotations) | nindent 2 }}
spec: {{- toYaml $pod.spec | nindent 2 }}
