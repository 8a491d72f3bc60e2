{{- /* The names and selectors are those of the operator, so that it can adopt the cluster. */}}
{{- define "kvstore.labels" -}}
app.kubernetes.io/name: kvstore
app.kubernetes.io/instance: {{ quote .Release.Name }}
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

{{- define "kvstore.domain" }}{{ .Release.Name }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}{{ end }}
{{- define "kvstore.secret" }}{{ .Values.tls.secretName | default (print .Release.Name "-tls") | quote }}{{ end }}
{{- define "kvstore.rootSecret" }}{{ .Values.tls.rootSecretName | default (print .Release.Name "-root-tls") | quote }}{{ end }}

{{- define "kvstore.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {runAsNonRoot: true, fsGroup: 65532, fsGroupChangePolicy: OnRootMismatch, seccompProfile: {type: RuntimeDefault}}
{{ pick .Values "imagePullSecrets" "nodeSelector" "tolerations" | toYaml }}
{{- end }}

{{- define "kvstore.container" -}}
imagePullPolicy: IfNotPresent
securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}
