{{- $labels := dict "app.kubernetes.io/name" "kvstore-operator" "app.kubernetes.io/instance" .Release.Name | toJson }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ quote .Release.Name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ $labels }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
    spec:
      serviceAccountName: {{ quote .Release.Name }}
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      {{- pick .Values "imagePullSecrets" "nodeSelector" "tolerations" | toYaml | nindent 6 }}
      containers:
        - name: operator
          image: {{ quote .Values.image }}
          command: [kvstore-operator]
          args:
            - --cluster-domain={{ .Values.clusterDomain }}
            {{- if eq .Values.scope "namespace" }}
            - --namespace={{ .Release.Namespace }}
            {{- end }}
          ports: [{name: metrics, containerPort: 8080}]
          livenessProbe: {httpGet: {port: 8081, path: /healthz}, timeoutSeconds: 5, failureThreshold: 6}
          resources: {{ toJson .Values.resources }}
          securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          terminationMessagePolicy: FallbackToLogsOnError
