{{/* The gRPC port of a service. Takes root, port. */}}
{{- define "fulmar.grpcPort" -}}
{{- $tls := (include "fulmar.security" .root | fromJson).tls -}}
{{- $protocol := .root.Values.service.appProtocol -}}
{{- if eq $protocol "auto" }}{{ $protocol = eq $tls.mode "only" | ternary "https" "kubernetes.io/h2c" }}{{ end -}}
name: grpc
port: {{ .port }}
targetPort: grpc
{{- with $protocol }}
appProtocol: {{ . }}
{{- end }}
{{- end -}}

{{- define "fulmar.ipFamilies" -}}
{{- range $key := list "ipFamilyPolicy" "ipFamilies" -}}
{{- with get $.Values.service $key }}{{ dict $key . | toYaml }}
{{ end -}}
{{- end -}}
{{- end -}}

{{/* The service of a single pod, whose address stays when the pod gets a new one, and whose name exists before the pod does. Takes root, pod. */}}
{{- define "fulmar.podService" }}
---
apiVersion: v1
kind: Service
metadata: {{- include "fulmar.metadata" (dict "root" .root "name" .pod) | nindent 2 }}
spec:
  publishNotReadyAddresses: true  # servers must find each other before any of them is ready
  {{- with include "fulmar.ipFamilies" .root }}
  {{- . | nindent 2 }}
  {{- end }}
  selector: {{- include "fulmar.selectorLabels" .root | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ .pod }}
  ports:
    - {{ include "fulmar.grpcPort" (dict "root" .root "port" 8081) | indent 6 | trim }}
    - {name: vip, port: 8079, targetPort: vip}
{{- end -}}
