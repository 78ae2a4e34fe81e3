{{- include "fulmar.checkValues" . -}}
# Once this exists, the job that makes secrets no longer checks the installed configuration. A mistake in that would stop the upgrade that mends it.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "fulmar.metadata" (dict "root" . "name" (printf "%s-checked" (include "fulmar.fullname" .))) | nindent 2 }}
data:
  fulmar.yaml: |
    # No server reads this file. It only passes `fulmar config --check`.
    security.open: true
