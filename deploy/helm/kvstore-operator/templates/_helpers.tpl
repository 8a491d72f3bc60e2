{{- /* helm upgrade --reuse-values omits the defaults of newer values, so each may be missing. */}}
{{- define "kvstore-operator.name" }}{{ .Values.fullnameOverride | default .Release.Name }}{{ end }}

{{- /* The managed namespaces, separated by commas. Empty means all. */}}
{{- define "kvstore-operator.namespaces" }}
{{- .Values.namespaces | default (eq .Values.scope "namespace" | ternary (list .Release.Namespace) list) | uniq | join "," }}
{{- end }}

{{- define "kvstore-operator.resources" }}kvstoreclusters, kvstorebackups, kvstorerestores, kvstorekeyspaces, kvstoremirrors{{ end }}
{{- define "kvstore-operator.statuses" }}{{ include "kvstore-operator.resources" . | replace "," "/status," }}/status{{ end }}

{{- /* A binding, and the head of its role. Without a namespace, both are for the whole cluster. */}}
{{- define "kvstore-operator.role" }}
{{- $account := include "kvstore-operator.name" .top }}
{{- $name := printf "%s:%s:%s" .top.Release.Namespace $account .name }}
{{- $kind := empty .namespace | ternary "ClusterRole" "Role" }}
{{- $metadata := empty .namespace | ternary (dict "name" $name) (dict "name" $name "namespace" .namespace) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata: {{ toJson $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ quote $name }}}
subjects: [{kind: ServiceAccount, name: {{ quote $account }}, namespace: {{ quote .top.Release.Namespace }}}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata: {{ toJson $metadata }}
{{- end }}
