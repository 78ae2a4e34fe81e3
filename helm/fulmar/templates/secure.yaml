{{- include "fulmar.checkValues" . -}}
{{- /*
A job makes the secrets that are missing, before Helm or Argo CD apply anything else. Secrets that the chart rendered itself would be new each time
that it cannot look into the cluster.
*/ -}}
{{- $security := include "fulmar.security" . | fromJson -}}
{{- $fullname := include "fulmar.fullname" . -}}
{{- $name := printf "%s-secure" $fullname -}}
{{- if or $security.tls.generated $security.makesUsers }}
{{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $metadata := include "fulmar.metadata" (dict "root" . "name" $name "annotations" (merge (dict "helm.sh/hook-weight" "-1") $hook)) }}
{{- $secrets := list }}
{{- $args := list "secure" "kubernetes" $fullname }}
{{- if $security.tls.generated }}
{{- $secrets = list "authority" "tls" }}
{{- $console := (.Values.console).enabled | default false | ternary (list (printf "%s-console.%s" $fullname (include "fulmar.domain" .))) list }}
{{- $short := printf "%s.%s.svc" $fullname (include "fulmar.namespace" .) }}
{{- range concat (include "fulmar.certificateNames" . | fromJsonArray) (list $short "127.0.0.1") $console (default list .Values.tls.extraNames) }}
{{- $args = append $args (printf "--name=%s" .) }}
{{- end }}
{{- else }}
{{- $args = append $args "--only=users" }}
{{- end }}
{{- if $security.makesUsers }}
{{- $secrets = concat $secrets (list "users" "admin" "app") }}
{{- else }}
{{- $args = append $args "--only=tls" }}
{{- end }}
{{- $jobs := include "fulmar.jobValues" . | fromJson }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- $metadata | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- $metadata | nindent 2 }}
rules:
  # Kubernetes cannot limit `create` to names. So this role exists only until the job has succeeded.
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get]
    resourceNames:
      {{- range $secrets }}
      - {{ $fullname }}-{{ . }}
      {{- end }}
  {{- if $security.tls.generated }}
  # It renews the certificate, and gives the authority to logins that are older than that.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [update]
    resourceNames:
      {{- range without $secrets "authority" "users" }}
      - {{ $fullname }}-{{ . }}
      {{- end }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ include "fulmar.namespace" . }}}
---
apiVersion: batch/v1
kind: Job
metadata: {{- include "fulmar.metadata" (dict "root" . "name" $name "annotations" $hook) | nindent 2 }}
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 600
  ttlSecondsAfterFinished: 3600  # Otherwise `kubectl apply`, which knows no hooks, could never run it again.
  template:
    metadata:
      {{- /* With a name of its own, it is outside the release's network policy, which may not let it reach Kubernetes. */}}
      labels: {{- merge (dict "app.kubernetes.io/name" "fulmar-secure") (default dict $jobs.podLabels) (include "fulmar.labels" . | fromYaml) | toYaml | nindent 8 }}
      annotations: {{- merge (dict "passes.yaml" "security.open: true") (default dict $jobs.podAnnotations) | toYaml | nindent 8 }}
    spec:
      restartPolicy: Never
      {{- include "fulmar.podSettings" (dict "root" . "values" $jobs "account" $name "callsKubernetes" true) | nindent 6 }}
      {{- if $security.users.generated }}
      # This fails, and names security.open, if an older chart has installed the release without users.
      initContainers:
        - name: installed
          {{- include "fulmar.jobContainer" . | nindent 10 }}
          args: [config, --check, --config=/etc/fulmar/installed/fulmar.yaml]
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts: [{name: installed, mountPath: /etc/fulmar/installed, readOnly: true}]
      volumes:
        # Of the sources that exist, the last one gives the file: in a new release, after an older chart, and after this one.
        - name: installed
          projected:
            sources:
              - downwardAPI: {items: [{path: fulmar.yaml, fieldRef: {fieldPath: "metadata.annotations['passes.yaml']"}}]}
              - configMap: {name: {{ eq .Values.mode "standalone" | ternary $fullname (printf "%s-registry" $fullname) }}, optional: true}
              - configMap: {name: {{ $fullname }}-checked, optional: true}
      {{- end }}
      containers:
        - name: secure
          {{- include "fulmar.jobContainer" . | nindent 10 }}
          args: {{- toYaml $args | nindent 12 }}
          terminationMessagePolicy: FallbackToLogsOnError
{{- end }}
