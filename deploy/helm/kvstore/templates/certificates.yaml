{{- if .Values.tls.issuerRef }}
{{- $service := printf "%s.%s" (include "kvstore.name" $) .Release.Namespace }}
{{- range list "kvstore.secret" "kvstore.rootSecret" }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ include . $ }}
  {{- include "kvstore.metadata" $ | nindent 2 }}
spec:
  secretName: {{ include . $ }}
  issuerRef: {{ toJson $.Values.tls.issuerRef }}
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
  subject: {organizations: [kvstore]}
  {{- if eq . "kvstore.secret" }}
  usages: [digital signature, client auth, server auth]
  dnsNames:
    - "*.{{ include "kvstore.domain" $ }}"
    - {{ include "kvstore.name" $ | quote }}
    - {{ $service }}
    - {{ $service }}.svc
    - {{ $service }}.svc.{{ $.Values.clusterDomain }}
    - localhost
  {{- else }}
  usages: [digital signature, client auth]
  uris: ["spiffe://{{ include "kvstore.name" $ }}/kvstore/user/root"]
  {{- end }}
{{- end }}
{{- end }}
