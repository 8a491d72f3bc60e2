{{- if ne (toString .Values.installOperator) "false" }}
{{- $namespaces := include "kvstore-operator.namespaces" . }}
{{- /* Nobody can grant more than they have. A namespace's administrator has no access to a kind that is not installed. */}}
{{- $isLive := and $namespaces (lookup "v1" "ServiceAccount" .Release.Namespace "") }}
{{- $defaults := dict "certManager" (or (not $isLive) (.Capabilities.APIVersions.Has "cert-manager.io/v1")) "monitoring" (not $namespaces) }}
{{- $access := dict }}
{{- range $name, $default := $defaults }}
{{- $given := get ($.Values.access | default dict) $name }}
{{- $_ := set $access $name (kindIs "bool" $given | ternary $given $default) }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{ include "kvstore-operator.name" . | quote }}, namespace: {{ quote .Release.Namespace }}}
{{- range splitList "," $namespaces }}
{{- include "kvstore-operator.role" (dict "top" $ "name" "clusters" "namespace" .) }}
rules:
  - {apiGroups: [kvstore.internal], resources: [{{ include "kvstore-operator.resources" $ }}], verbs: [get, list, watch]}
  - {apiGroups: [kvstore.internal], resources: [{{ include "kvstore-operator.statuses" $ }}], verbs: [update]}
  # Clusters and pods are created only as dry runs.
  - {apiGroups: [kvstore.internal], resources: [kvstoreclusters], verbs: [create, patch]}
  # To remove the keyspace that an earlier definition gave to every backup.
  - {apiGroups: [kvstore.internal], resources: [kvstorebackups], verbs: [patch]}
  - {apiGroups: [""], resources: [pods], verbs: [list, watch, create, delete]}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create]}
  - {apiGroups: [""], resources: [configmaps, persistentvolumeclaims, secrets, services], verbs: [get, list, watch, create, update, delete]}
  - {apiGroups: [""], resources: [limitranges, resourcequotas], verbs: [list, watch]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
  - {apiGroups: [apps], resources: [deployments, statefulsets], verbs: [get, list, watch, create, update, delete]}
  - {apiGroups: [batch], resources: [cronjobs, jobs], verbs: [get, list, watch, create, update, delete]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [get, list, watch, create, update, delete]}
  - {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [get, list, create, update, delete]}
  {{- if $access.certManager }}
  - {apiGroups: [cert-manager.io], resources: [certificates], verbs: [get, list, create, update]}
  {{- end }}
  {{- if $access.monitoring }}
  - {apiGroups: [monitoring.coreos.com], resources: [podmonitors, prometheusrules], verbs: [get, list, create, update, delete]}
  {{- end }}
  {{- if not . }}
  # To keep the volumes if a cluster is deleted only because its definition is.
  - {apiGroups: [apiextensions.k8s.io], resources: [customresourcedefinitions], resourceNames: [kvstoreclusters.kvstore.internal], verbs: [get]}
  {{- end }}
{{- end }}
{{- include "kvstore-operator.role" (dict "top" . "name" "election" "namespace" .Release.Namespace) }}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, create, update]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
{{- end }}
