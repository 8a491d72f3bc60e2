---
# Source: kvstore/templates/members.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "kv"
  namespace: "default"
  labels:
    app.kubernetes.io/name: kvstore
    app.kubernetes.io/instance: "kv"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: kvstore
      app.kubernetes.io/instance: "kv"
      app.kubernetes.io/component: server
      kvstore.internal/role: voter
---
# Source: kvstore/templates/settings.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: "kv"
  namespace: "default"
  labels:
    app.kubernetes.io/name: kvstore
    app.kubernetes.io/instance: "kv"
data:
  kvstore.json: |
    {
      "cluster_name": "kv",
      "bind_address": "0.0.0.0:7001",
      "initial_members": [
        "kv-0=kv-0.kv-peers.default.svc.cluster.local:7001",
        "kv-1=kv-1.kv-peers.default.svc.cluster.local:7001",
        "kv-2=kv-2.kv-peers.default.svc.cluster.local:7001"
      ],
      "apis": [{"plugin": "api-http", "listen": "0.0.0.0:8081"}],
      "transport": {"plugin": "transport-thrift"},
      "auth": {"required": true},
      "membership": {"admit": ["kv-?"], "replace_ms": 60000},
      "tls": {
        "ca_file": "/etc/kvstore/tls/ca.crt",
        "cert_file": "/etc/kvstore/tls/tls.crt",
        "key_file": "/etc/kvstore/tls/tls.key",
        "peer_names": ["*.kv-peers.default.svc.cluster.local"],
        "client_names": ["spiffe://kv/kvstore/user/*"]
      }
    }

---
# Source: kvstore/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: kv-peers
  namespace: "default"
  labels:
    app.kubernetes.io/name: kvstore
    app.kubernetes.io/instance: "kv"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: kvstore
    app.kubernetes.io/instance: "kv"
    app.kubernetes.io/component: server
  ports:
    - {name: raft, port: 7001, targetPort: raft}
    - {name: https, port: 8081, targetPort: https}
---
# Source: kvstore/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: "kv"
  namespace: "default"
  labels:
    app.kubernetes.io/name: kvstore
    app.kubernetes.io/instance: "kv"
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: kvstore
    app.kubernetes.io/instance: "kv"
    app.kubernetes.io/component: server
  ports:
    - {name: https, port: 8081, targetPort: https}

---
# Source: kvstore/templates/members.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "kv"
  namespace: "default"
  labels:
    app.kubernetes.io/name: kvstore
    app.kubernetes.io/instance: "kv"
spec:
  replicas: 3
  serviceName: kv-peers
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels:
      app.kubernetes.io/name: kvstore
      app.kubernetes.io/instance: "kv"
      app.kubernetes.io/component: server
      kvstore.internal/role: voter
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kvstore
        app.kubernetes.io/instance: "kv"
        app.kubernetes.io/component: server
        kvstore.internal/role: voter
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {"fsGroup":65532,"fsGroupChangePolicy":"OnRootMismatch","runAsNonRoot":true,"seccompProfile":{"type":"RuntimeDefault"}}
      imagePullSecrets: []
      nodeSelector: {}
      tolerations: []
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: kvstore
                  app.kubernetes.io/instance: "kv"
                  app.kubernetes.io/component: server
                  kvstore.internal/role: voter
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: kvstore
                    app.kubernetes.io/instance: "kv"
                    app.kubernetes.io/component: server
                    kvstore.internal/role: voter
      containers:
        - name: kvstore
          image: "localhost/kvstore:0.4.0"
          imagePullPolicy: IfNotPresent
          securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          terminationMessagePolicy: FallbackToLogsOnError
          command: [kvstore-server]
          args:
            - --node-id=$(POD)
            - --data-dir=/var/lib/kvstore/data
            - --config=/etc/kvstore/config/kvstore.json
            - --advertise-address=$(POD).kv-peers.default.svc.cluster.local:7001
            - --set=apis.0.advertise=$(POD).kv-peers.default.svc.cluster.local:8081
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: KVSTORE_SERVER, value: "https://localhost:8081"}
            - {name: KVSTORE_TLS, value: /etc/kvstore/root}
          ports:
            - {name: raft, containerPort: 7001}
            - {name: https, containerPort: 8081}
          startupProbe: {httpGet: {scheme: HTTPS, port: 8081, path: /livez/process}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 43200}
          livenessProbe: {httpGet: {scheme: HTTPS, port: 8081, path: /livez/process}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          readinessProbe: {httpGet: {scheme: HTTPS, port: 8081, path: "/readyz?exclude=fenced"}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 3}
          resources:
            limits:
              memory: 2Gi
            requests:
              memory: 2Gi
          volumeMounts:
            - {name: data, mountPath: /var/lib/kvstore}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/kvstore/config}
            - {name: tls, mountPath: /etc/kvstore/tls}
            - {name: root, mountPath: /etc/kvstore/root}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: config, configMap: {name: "kv"}}
        - {name: tls, secret: {secretName: "kv-tls", defaultMode: 0440}}
        - name: root
          secret:
            secretName: "kv-root-tls"
            defaultMode: 0440
            items: [{key: ca.crt, path: ca.crt}, {key: tls.crt, path: client.crt}, {key: tls.key, path: client.key}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 10Gi}}
