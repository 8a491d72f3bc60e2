{{- define "kvstore-operator.role" }}
{{- $name := printf "%s:%s:%s" .top.Release.Namespace .top.Release.Name .name }}
{{- $metadata := eq .kind "Role" | ternary (dict "name" $name "namespace" .top.Release.Namespace) (dict "name" $name) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ .kind }}Binding
metadata: {{ toJson $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ .kind }}, name: {{ quote $name }}}
subjects: [{kind: ServiceAccount, name: {{ quote .top.Release.Name }}, namespace: {{ quote .top.Release.Namespace }}}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ .kind }}
metadata: {{ toJson $metadata }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{ quote .Release.Name }}, namespace: {{ quote .Release.Namespace }}}
{{- include "kvstore-operator.role" (dict "top" . "name" "clusters" "kind" (eq .Values.scope "cluster" | ternary "ClusterRole" "Role")) }}
rules:
  - apiGroups: [kvstore.internal]
    resources: [kvstoreclusters, kvstorebackups, kvstorerestores, kvstorekeyspaces, kvstoremirrors]
    verbs: [get, list, watch]
  - apiGroups: [kvstore.internal]
    resources: [kvstoreclusters, kvstoreclusters/status, kvstorebackups/status, kvstorerestores/status, kvstorekeyspaces/status, kvstoremirrors/status]
    verbs: [update]
  - {apiGroups: [""], resources: [configmaps, persistentvolumeclaims, secrets, services], verbs: [get, list, watch, create, update, delete]}
  - {apiGroups: [""], resources: [pods], verbs: [list, watch, delete]}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create]}
  - {apiGroups: [apps], resources: [deployments, statefulsets], verbs: [get, list, watch, create, update, delete]}
  - {apiGroups: [batch], resources: [cronjobs, jobs], verbs: [get, list, watch, create, update, delete]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [list, watch, create, update, delete]}
  - {apiGroups: [cert-manager.io], resources: [certificates], verbs: [list, create, update]}
  - {apiGroups: [events.k8s.io], resources: [events], verbs: [create, patch]}
{{- include "kvstore-operator.role" (dict "top" . "name" "election" "kind" "Role") }}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, create, update]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
{{- include "kvstore-operator.role" (dict "top" . "name" "definition" "kind" "ClusterRole") }}
rules:
  # To keep the volumes if a cluster is deleted only because its definition is.
  - {apiGroups: [apiextensions.k8s.io], resources: [customresourcedefinitions], resourceNames: [kvstoreclusters.kvstore.internal], verbs: [get]}
