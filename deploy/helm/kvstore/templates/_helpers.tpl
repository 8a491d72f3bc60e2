{{- /* helm upgrade --reuse-values omits the defaults of newer values, so each may be missing. */}}
{{- define "kvstore.name" }}{{ .Values.fullnameOverride | default .Release.Name }}{{ end }}
{{- define "kvstore.anyAddress" }}{{ if .Values.ipv6 }}[::]{{ else }}0.0.0.0{{ end }}{{ end }}

{{- /* The names and selectors are those of the operator, so that it can adopt the cluster. */}}
{{- define "kvstore.labels" -}}
app.kubernetes.io/name: kvstore
app.kubernetes.io/instance: {{ include "kvstore.name" $ | quote }}
{{- end }}

{{- define "kvstore.servers" -}}
{{ include "kvstore.labels" . }}
app.kubernetes.io/component: server
{{- end }}

{{- define "kvstore.voters" -}}
{{ include "kvstore.servers" . }}
kvstore.internal/role: voter
{{- end }}

{{- define "kvstore.metadata" -}}
namespace: {{ quote .Release.Namespace }}
labels: {{- include "kvstore.labels" . | nindent 2 }}
{{- end }}

{{- define "kvstore.domain" }}{{ include "kvstore.name" $ }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}{{ end }}
{{- define "kvstore.secret" }}{{ .Values.tls.secretName | default (print (include "kvstore.name" $) "-tls") | quote }}{{ end }}
{{- define "kvstore.rootSecret" }}{{ .Values.tls.rootSecretName | default (print (include "kvstore.name" $) "-root-tls") | quote }}{{ end }}

{{- define "kvstore.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- $context := .Values.securityContext | default (dict "fsGroup" 65532 "fsGroupChangePolicy" "OnRootMismatch") | deepCopy }}
{{- with $context.fsGroup | default $context.runAsGroup | default $context.runAsUser }}
{{- $_ := set $context "fsGroup" . }}
{{- end }}
securityContext: {{ mergeOverwrite (dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault")) $context | toJson }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{ pick .Values "imagePullSecrets" "nodeSelector" "tolerations" | toYaml }}
{{- end }}

{{- define "kvstore.container" -}}
imagePullPolicy: IfNotPresent
securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}
