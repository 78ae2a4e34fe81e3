{{- include "fulmar.checkValues" . -}}
{{- if .Values.zones.lookup }}
{{- if eq (include "fulmar.serviceAccount" .) "default" }}
{{- fail "zones.lookup would let every pod of the namespace read the nodes: set serviceAccount.create or serviceAccount.name" }}
{{- end }}
{{- /* These objects have no namespace, so their name has it. */}}
{{- $name := printf "%s-%s-zones" (include "fulmar.namespace" .) (include "fulmar.fullname" .) }}
# Servers read the zone from the labels of their node.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {{- omit (include "fulmar.metadata" (dict "root" . "name" $name) | fromYaml) "namespace" | toYaml | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {{- omit (include "fulmar.metadata" (dict "root" . "name" $name) | fromYaml) "namespace" | toYaml | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "fulmar.serviceAccount" . }}, namespace: {{ include "fulmar.namespace" . }}}
{{- end }}
