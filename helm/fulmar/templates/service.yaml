{{- include "fulmar.checkValues" . -}}
{{- $name := include "fulmar.fullname" . -}}
# The address that clients are given.
apiVersion: v1
kind: Service
metadata: {{- include "fulmar.metadata" (dict "root" . "labels" .Values.service.labels "annotations" .Values.service.annotations) | nindent 2 }}
spec:
  type: {{ .Values.service.type }}
  {{- with include "fulmar.ipFamilies" . }}
  {{- . | nindent 2 }}
  {{- end }}
  selector: {{- include "fulmar.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: {{ eq .Values.mode "standalone" | ternary $name (printf "%s-registry" $name) }}
  ports:
    - {{ include "fulmar.grpcPort" (dict "root" . "port" .Values.service.port) | indent 6 | trim }}
      {{- with .Values.service.nodePort }}
      nodePort: {{ . }}
      {{- end }}
    {{- if gt (int .Values.service.port) 2 }}
    - {name: vip, port: {{ sub .Values.service.port 2 }}, targetPort: vip}  # where Java 4.3, 4.4 and RocketMQ's dashboard connect
    {{- end }}
    {{- if (.Values.http).enabled }}
    - name: http
      port: {{ .Values.http.port | default 9481 }}
      targetPort: http
      {{- if .Values.service.appProtocol }}
      appProtocol: {{ eq (include "fulmar.security" . | fromJson).tls.mode "only" | ternary "https" "http" }}
      {{- end }}
      {{- with .Values.http.nodePort }}
      nodePort: {{ . }}
      {{- end }}
    {{- end }}
  {{- with .Values.service.loadBalancerClass }}
  loadBalancerClass: {{ . }}
  {{- end }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.service.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  {{- with .Values.service.trafficDistribution }}
  trafficDistribution: {{ . }}
  {{- end }}
{{- if (.Values.console).enabled }}
---
# A service of its own, so that a load balancer for clients does not publish the console.
apiVersion: v1
kind: Service
metadata: {{- include "fulmar.metadata" (dict "root" . "name" (printf "%s-console" $name)) | nindent 2 }}
spec:
  publishNotReadyAddresses: true  # it is needed most when something is wrong
  {{- with include "fulmar.ipFamilies" . }}
  {{- . | nindent 2 }}
  {{- end }}
  selector: {{- include "fulmar.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: {{ eq .Values.mode "standalone" | ternary $name (printf "%s-registry" $name) }}
  ports:
    - {name: console, port: 9480, targetPort: console}
{{- end }}
{{- if eq .Values.mode "cluster" }}
{{- range until (include "fulmar.registryRoom" . | int) }}
{{- include "fulmar.podService" (dict "root" $ "pod" (printf "%s-registry-%d" $name .)) }}
{{- end }}
{{- if eq .Values.routes "direct" }}
{{- range $shard := include "fulmar.shards" . | fromJsonArray }}
{{- range include "fulmar.podAddresses" (dict "root" $ "component" "broker" "shard" $shard "name" (printf "%s-%s" $name $shard)) | fromJsonArray }}
{{- include "fulmar.podService" (dict "root" $ "pod" (splitList "." . | first)) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
