{{- $backup := .Values.backup }}
{{- if and $backup.claimName $backup.rclone }}
{{- fail "backup: set only one of claimName and rclone" }}
{{- else if or $backup.claimName $backup.rclone }}
{{- if and .Values.encryption.secretName (not $backup.keySecretName) (not $backup.allowPlaintext) }}
{{- fail "backup: the cluster is encrypted: set backup.keySecretName, or backup.allowPlaintext to store its values in the clear" }}
{{- end }}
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
          args:
            - backup
            - run
            - "--metrics={{ include "kvstore.anyAddress" . }}:8091"
            {{- with $backup.keyspace }}
            - --keyspace={{ . }}
            {{- else }}
            - --all-keyspaces
            {{- if $backup.tokenSecretName }}
            - --token-dir=/etc/kvstore/token
            {{- end }}
            {{- end }}
          env:
            - {name: KVSTORE_SERVER, value: "https://{{ include "kvstore.name" $ }}.{{ .Release.Namespace }}.svc:8081"}
            - {name: KVSTORE_TLS, value: /etc/kvstore/tls}
            {{- if $backup.tokenSecretName }}
            - {name: KVSTORE_TOKEN_FILE, value: /etc/kvstore/token/token}
            {{- end }}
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
            {{- if $backup.allowPlaintext }}
            - {name: KVSTORE_ALLOW_PLAINTEXT, value: "true"}
            {{- end }}
          ports: [{name: metrics, containerPort: 8091}]
          resources: {{ $backup.resources | default (fromYaml "{requests: {memory: 128Mi}, limits: {memory: 2Gi}}") | toJson }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: tls, mountPath: /etc/kvstore/tls}
            {{- if $backup.tokenSecretName }}
            - {name: token, mountPath: /etc/kvstore/token}
            {{- end }}
            - {name: backups, mountPath: /backups}
            {{- if $backup.keySecretName }}
            - {name: key, mountPath: /etc/kvstore/backup}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- if $backup.tokenSecretName }}
        - {name: tls, secret: {secretName: {{ include "kvstore.secret" . }}, items: [{key: ca.crt, path: ca.crt}]}}
        - {name: token, secret: {secretName: {{ quote $backup.tokenSecretName }}, defaultMode: 0440}}
        {{- else }}
        {{- /* Only root exists without a further command, and in separate keyspaces. */}}
        - name: tls
          secret:
            secretName: {{ include "kvstore.rootSecret" . }}
            defaultMode: 0440
            items: [{key: ca.crt, path: ca.crt}, {key: tls.crt, path: client.crt}, {key: tls.key, path: client.key}]
        {{- end }}
        {{- with $backup.rclone }}
        - {name: backups, secret: {secretName: {{ quote .secretName }}, defaultMode: 0440}}
        {{- else }}
        - {name: backups, persistentVolumeClaim: {claimName: {{ quote $backup.claimName }}}}
        {{- end }}
        {{- with $backup.keySecretName }}
        - {name: key, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
        {{- end }}
{{- end }}
