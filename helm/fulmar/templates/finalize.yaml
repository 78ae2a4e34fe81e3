{{- include "fulmar.checkValues" . -}}
{{- if .Values.finalizeUpgrades }}
apiVersion: batch/v1
kind: Job
{{- /* Before provisioning, whose subscriptions need it. */}}
metadata: {{- include "fulmar.metadata" (dict "root" . "name" (printf "%s-finalize" (include "fulmar.fullname" .)) "annotations" (dict "helm.sh/hook" "post-upgrade" "helm.sh/hook-weight" "-1" "helm.sh/hook-delete-policy" "before-hook-creation")) | nindent 2 }}
spec:
  backoffLimit: 20  # it is refused until the last pod runs the new image
  activeDeadlineSeconds: 3600
  template: {{- include "fulmar.client" (dict "root" . "restartPolicy" "OnFailure" "command" (list "--timeout=60s" "cluster" "finalize")) | nindent 4 }}
{{- end }}
