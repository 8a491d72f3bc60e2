{{- if .Values.alerts.enabled }}
{{- $metadata := merge (include "kvstore.metadata" . | fromYaml) (dict "name" (include "kvstore.name" $) "labels" .Values.alerts.labels) | toJson }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{ $metadata }}
spec:
  selector:
    matchLabels: {{- include "kvstore.labels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: https
      scheme: https
      tlsConfig: {serverName: {{ include "kvstore.name" $ | quote }}, ca: {secret: {name: {{ include "kvstore.secret" . }}, key: ca.crt}}}
      # The address of a pod changes with each restart.
      relabelings: [{sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}]
    - port: metrics
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{ $metadata }}
{{- /* The series of another release must not hide a missing one of this. */}}
{{- $spec := .Files.Get "alerts.yml" | fromYaml }}
{{- $own := printf `${1}{job="%s/%s"}` .Release.Namespace (include "kvstore.name" $) }}
{{- range $spec.groups }}
{{- range .rules }}
{{- $_ := set . "expr" (regexReplaceAll `\b(up|(kvstore|process)_\w+)\b(\{job=~"[^"]*"\})?` .expr $own | replace "}{" ",") }}
{{- end }}
{{- end }}
spec: {{- toYaml $spec | nindent 2 }}
{{- end }}
