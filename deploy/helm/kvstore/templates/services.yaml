apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvstore.name" $ }}-peers
  {{- include "kvstore.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "kvstore.servers" . | nindent 4 }}
  ports:
    - {name: raft, port: 7001, targetPort: raft}
    - {name: https, port: 8081, targetPort: https}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvstore.name" $ | quote }}
  {{- include "kvstore.metadata" . | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- if .Values.ipv6 }}
  ipFamilyPolicy: PreferDualStack
  {{- end }}
  selector: {{- include "kvstore.servers" . | nindent 4 }}
  ports:
    - {name: https, port: 8081, targetPort: https}
    {{- if .Values.etcdApi }}
    - {name: etcd, port: 2379, targetPort: etcd}
    {{- end }}
