{{- if ne (toString .Values.installOperator) "false" }}
{{- $name := include "kvstore-operator.name" . }}
{{- $labels := dict "app.kubernetes.io/name" "kvstore-operator" "app.kubernetes.io/instance" $name | toJson }}
{{- /* A quota on limits.cpu refuses a pod without one, unless a LimitRange has a default. */}}
{{- $resources := .Values.resources | default dict | deepCopy }}
{{- $limit := dict }}
{{- range (lookup "v1" "ResourceQuota" .Release.Namespace "").items }}
{{- if dig "spec" "hard" "limits.cpu" "" . }}{{ $limit = dict "cpu" "500m" }}{{ end }}
{{- end }}
{{- range (lookup "v1" "LimitRange" .Release.Namespace "").items }}
{{- range .spec.limits }}{{ if dig "default" "cpu" "" . }}{{ $limit = dict }}{{ end }}{{ end }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ quote $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $labels }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      serviceAccountName: {{ quote $name }}
      securityContext: {{ mergeOverwrite (dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault")) (.Values.securityContext | default dict) | toJson }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- pick .Values "imagePullSecrets" "nodeSelector" "tolerations" | toYaml | nindent 6 }}
      containers:
        - name: operator
          image: {{ quote .Values.image }}
          command: [kvstore-operator]
          args:
            - --cluster-domain={{ .Values.clusterDomain }}
            {{- with include "kvstore-operator.namespaces" . }}
            - --namespace={{ . }}
            {{- end }}
          ports: [{name: metrics, containerPort: 8080}]
          livenessProbe: {httpGet: {port: 8081, path: /healthz}, timeoutSeconds: 5, failureThreshold: 6}
          resources: {{ merge $resources (dict "limits" $limit) | toJson }}
          securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          terminationMessagePolicy: FallbackToLogsOnError
{{- end }}
