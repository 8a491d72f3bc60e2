{{- $backup := .Values.backup }}
{{- if and $backup.claimName $backup.rclone }}
{{- fail "backup: set only one of claimName and rclone" }}
{{- else if or $backup.claimName $backup.rclone }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "kvstore.name" $ }}-backup
  {{- include "kvstore.metadata" . | nindent 2 }}
spec:
  replicas: {{ empty $backup.rclone | ternary 1 2 }}
  strategy: {type: Recreate}
  selector:
    matchLabels: {kvstore.internal/agent: {{ include "kvstore.name" $ }}-backup}
  template:
    metadata:
      labels: {{- include "kvstore.labels" . | nindent 8 }}
        app.kubernetes.io/component: backup
        kvstore.internal/agent: {{ include "kvstore.name" $ }}-backup
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "kvstore.pod" . | nindent 6 }}
      containers:
        - name: kvstore
          image: {{ ($backup.rclone).image | default .Values.image | quote }}
          {{- include "kvstore.container" . | nindent 10 }}
          command: [kvstore-client]
          args: [backup, run, "--metrics={{ include "kvstore.anyAddress" . }}:8091"]
          env:
            - {name: KVSTORE_SERVER, value: "https://{{ include "kvstore.name" $ }}.{{ .Release.Namespace }}.svc:8081"}
            - {name: KVSTORE_TLS, value: /etc/kvstore/tls}
            - {name: KVSTORE_TOKEN_FILE, value: /etc/kvstore/token/token}
            {{- with $backup.rclone }}
            - {name: KVSTORE_BACKUP, value: {{ print "rclone:" .path | replace "$" "$$" | quote }}}
            - {name: RCLONE_CONFIG, value: /backups/rclone.conf}
            {{- else }}
            - {name: KVSTORE_BACKUP, value: /backups/kvstore}
            {{- end }}
            {{- with $backup.keep }}
            - {name: KVSTORE_BACKUP_KEEP, value: {{ quote . }}}
            {{- end }}
            {{- if $backup.keySecretName }}
            - {name: KVSTORE_BACKUP_KEY_FILE, value: /etc/kvstore/backup/key}
            {{- end }}
          ports: [{name: metrics, containerPort: 8091}]
          resources: {{ $backup.resources | default (fromYaml "{requests: {memory: 128Mi}, limits: {memory: 2Gi}}") | toJson }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: tls, mountPath: /etc/kvstore/tls}
            - {name: token, mountPath: /etc/kvstore/token}
            - {name: backups, mountPath: /backups}
            {{- if $backup.keySecretName }}
            - {name: key, mountPath: /etc/kvstore/backup}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: tls, secret: {secretName: {{ include "kvstore.secret" . }}, items: [{key: ca.crt, path: ca.crt}]}}
        - {name: token, secret: {secretName: {{ $backup.tokenSecretName | default (print (include "kvstore.name" $) "-backup-token") | quote }}, defaultMode: 0440}}
        {{- with $backup.rclone }}
        - {name: backups, secret: {secretName: {{ quote .secretName }}, defaultMode: 0440}}
        {{- else }}
        - {name: backups, persistentVolumeClaim: {claimName: {{ quote $backup.claimName }}}}
        {{- end }}
        {{- with $backup.keySecretName }}
        - {name: key, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
        {{- end }}
{{- end }}
