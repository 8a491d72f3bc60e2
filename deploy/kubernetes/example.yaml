# Three members with TLS, users and a continuous backup. It needs the operator: see docs/operate/kubernetes.md.
apiVersion: kvstore.internal/v1alpha1
kind: KvstoreCluster
metadata: {name: kv}
spec:
  image: localhost/kvstore:0.4.0
---
apiVersion: kvstore.internal/v1alpha1
kind: KvstoreBackup
metadata: {name: kv}
spec:
  cluster: kv
  to: {claimName: kv-backups}
  claimSize: 50Gi
  keep: hours=48,daily=7,weekly=5
