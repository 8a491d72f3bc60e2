{{- /* A StatefulSet writes to any claim that has the right name. */}}
{{- range until (int .Values.replicas) }}
{{- $claim := printf "data-%s-%d" (include "kvstore.name" $) . }}
{{- $found := lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim }}
{{- $owner := dig "metadata" "labels" "app.kubernetes.io/name" (dig "metadata" "labels" "app" "kvstore" $found) $found }}
{{- if and (ne $owner "kvstore") (not (lookup "v1" "Pod" $.Release.Namespace (trimPrefix "data-" $claim))) }}
{{- fail (printf "the claim %s belongs to %q: delete it, or choose another name for the release" $claim $owner) }}
{{- end }}
{{- end -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "kvstore.name" $ | quote }}
  {{- include "kvstore.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "kvstore.voters" . | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "kvstore.name" $ | quote }}
  {{- include "kvstore.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "kvstore.name" $ }}-peers
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels: {{- include "kvstore.voters" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "kvstore.voters" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "kvstore.pod" . | nindent 6 }}
      {{- if .Values.spread }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "kvstore.voters" . | nindent 18 }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: {{- include "kvstore.voters" . | nindent 20 }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        - {{ merge (deepCopy .) (empty .labelSelector | ternary (dict "labelSelector" (dict "matchLabels" (include "kvstore.voters" $ | fromYaml))) dict) | toJson }}
        {{- end }}
      {{- end }}
      containers:
        - name: kvstore
          image: {{ quote .Values.image }}
          {{- include "kvstore.container" . | nindent 10 }}
          command: [kvstore-server]
          args:
            - --node-id=$(POD)
            - --data-dir=/var/lib/kvstore/data
            - --config=/etc/kvstore/config/kvstore.json
            - --advertise-address=$(POD).{{ include "kvstore.domain" . }}:7001
            - --set=apis.0.advertise=$(POD).{{ include "kvstore.domain" . }}:8081
            {{- if .Values.ipv6 }}
            - --bind-address=[::]:7001
            {{- end }}
            {{- if .Values.etcdApi }}
            - --grpc-port=2379
            {{- end }}
            {{- if .Values.encryption.secretName }}
            - --set=encryption.key=file:/etc/kvstore/encryption/key
            {{- end }}
            {{- if .Values.alerts.enabled }}
            - --set=auth.open_metrics=true
            {{- end }}
            {{- $config := deepCopy .Values.config }}
            {{- if .Values.serviceAccounts.enabled }}
            {{- $audience := .Values.serviceAccounts.audience | default (printf "%s.%s" (include "kvstore.name" $) .Release.Namespace) }}
            {{- $issuer := dict "url" .Values.serviceAccounts.issuer "audience" $audience "jwks_url" "https://kubernetes.default.svc/openid/v1/jwks" "ca_file" "/etc/kvstore/kubernetes/ca.crt" "token_file" "/etc/kvstore/kubernetes/token" }}
            {{- $others := get $config "auth.issuers" | default list }}
            {{- $_ := set $config "auth.issuers" (append (kindIs "string" $others | ternary (toString $others | fromJsonArray) $others) $issuer) }}
            {{- end }}
            {{- range $key, $value := $config }}
            {{- if regexMatch "^(node_id|cluster_name|bind_address|advertise_address|data_dir|bootstrap|peers|initial_members|tls|encryption)([.]|$)|^auth([.]required|$)" $key }}
            {{- fail (printf "config: the chart sets %s itself" $key) }}
            {{- end }}
            - {{ printf "--set=%s=%s" $key (kindIs "string" $value | ternary $value (toJson $value)) | replace "$" "$$" | quote }}
            {{- end }}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: KVSTORE_SERVER, value: "https://localhost:8081"}
            - {name: KVSTORE_TLS, value: /etc/kvstore/root}
          ports:
            - {name: raft, containerPort: 7001}
            - {name: https, containerPort: 8081}
            {{- if .Values.etcdApi }}
            - {name: etcd, containerPort: 2379}
            {{- end }}
          startupProbe: {httpGet: {scheme: HTTPS, port: 8081, path: /livez/process}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 43200}
          livenessProbe: {httpGet: {scheme: HTTPS, port: 8081, path: /livez/process}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          {{- /* A fenced cluster refuses reads itself, and its mirror must still reach it. */}}
          readinessProbe: {httpGet: {scheme: HTTPS, port: 8081, path: "/readyz?exclude=fenced"}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 3}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kvstore}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/kvstore/config}
            - {name: tls, mountPath: /etc/kvstore/tls}
            - {name: root, mountPath: /etc/kvstore/root}
            {{- if .Values.serviceAccounts.enabled }}
            - {name: kubernetes, mountPath: /etc/kvstore/kubernetes}
            {{- end }}
            {{- if .Values.encryption.secretName }}
            - {name: encryption, mountPath: /etc/kvstore/encryption}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: config, configMap: {name: {{ include "kvstore.name" $ | quote }}}}
        - {name: tls, secret: {secretName: {{ include "kvstore.secret" . }}, defaultMode: 0440}}
        - name: root
          secret:
            secretName: {{ include "kvstore.rootSecret" . }}
            defaultMode: 0440
            items: [{key: ca.crt, path: ca.crt}, {key: tls.crt, path: client.crt}, {key: tls.key, path: client.key}]
        {{- if .Values.serviceAccounts.enabled }}
        - {name: kubernetes, projected: {sources: [{serviceAccountToken: {path: token}}, {configMap: {name: kube-root-ca.crt}}]}}
        {{- end }}
        {{- with .Values.encryption.secretName }}
        - {name: encryption, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.storage.size }}}}
        {{- if kindIs "string" .Values.storage.className }}
        storageClassName: {{ quote .Values.storage.className }}
        {{- end }}
