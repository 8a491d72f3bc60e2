{{- /* Kubernetes adds these to its roles admin, edit and view. A release for some namespaces creates no cluster-wide role. */}}
{{- if and .Values.installDefinitions (not (include "kvstore-operator.namespaces" .)) }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kvstore-edit
  labels: {rbac.authorization.k8s.io/aggregate-to-admin: "true", rbac.authorization.k8s.io/aggregate-to-edit: "true"}
  annotations: {helm.sh/resource-policy: keep}
rules:
  - apiGroups: [kvstore.internal]
    resources: [{{ include "kvstore-operator.resources" . }}, kvstoreclusters/scale, {{ include "kvstore-operator.statuses" . }}]
    verbs: [get, create, update, patch, delete, deletecollection]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kvstore-view
  labels: {rbac.authorization.k8s.io/aggregate-to-view: "true"}
  annotations: {helm.sh/resource-policy: keep}
rules:
  - {apiGroups: [kvstore.internal], resources: [{{ include "kvstore-operator.resources" . }}, kvstoreclusters/scale], verbs: [get, list, watch]}
{{- end }}
