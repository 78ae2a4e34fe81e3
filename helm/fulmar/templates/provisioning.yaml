{{- include "fulmar.checkValues" . -}}
{{- if or .Values.provisioning.topics .Values.provisioning.groups .Values.provisioning.subscriptions }}
{{- /* Without an empty section, which older images would refuse. */}}
{{- $file := ternary .Values.provisioning (omit .Values.provisioning "subscriptions") (not (empty .Values.provisioning.subscriptions)) }}
{{- $command := list "--timeout=20s" "apply" "/etc/fulmar/job/file.yaml" }}
apiVersion: batch/v1
kind: Job
metadata: {{- include "fulmar.metadata" (dict "root" . "name" (printf "%s-provisioning" (include "fulmar.fullname" .)) "annotations" (dict "helm.sh/hook" "post-install,post-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation")) | nindent 2 }}
spec:
  backoffLimit: 20  # the release may still be starting
  activeDeadlineSeconds: 600
  template: {{- include "fulmar.client" (dict "root" . "restartPolicy" "OnFailure" "command" $command "file" (toYaml $file)) | nindent 4 }}
{{- end }}
