# The release's name is the name of the cluster. docs/operate/kubernetes-chart.md explains how to run it.

# Another name for the cluster, for example in a chart that has this one as a dependency.
fullnameOverride: ""
# From scripts/build-image, in a registry that your nodes can read.
image: localhost/kvstore:0.4.0
imagePullSecrets: []
# 3, 5 or 7. A single member would create a new cluster after the loss of its volume. Remove members before you lower this.
replicas: 3
clusterDomain: cluster.local
# Listen on IPv6 too, for a Kubernetes cluster with IPv6 or dual stack.
ipv6: false
storage:
  size: 10Gi
  # By default, the default class.
  className: null
tls:
  # The Secrets of the members and of the user root. By default, NAME-tls and NAME-root-tls.
  secretName: ""
  rootSecretName: ""
  # With an issuer of cert-manager, such as {name: kv-issuer}, the chart has it fill the Secrets.
  issuerRef: null
# Serve etcd's API and the native gRPC API on port 2379.
etcdApi: false
encryption:
  # A Secret whose entry "key" has 32 bytes in base64. It is fixed at creation.
  secretName: ""
# Let pods log in with the token of their service account.
serviceAccounts:
  enabled: false
  # As "kubectl get --raw /.well-known/openid-configuration" shows it.
  issuer: https://kubernetes.default.svc.cluster.local
  # The audience that a pod must request. By default, it is NAME.NAMESPACE of this cluster.
  audience: ""
# Settings as for kvstore-server --set, such as history.keep_ms: 2h.
config: {}
service:
  type: ClusterIP
  annotations: {}
resources:
  requests: {memory: 2Gi}
  limits: {memory: 2Gi}
# Give each member its own host, and preferably its own zone.
spread: true
nodeSelector: {}
tolerations: []
# A constraint without a labelSelector counts the members.
topologySpreadConstraints: []
priorityClassName: ""
podAnnotations: {}
# Of the pods. By default, fsGroup is 65532. {runAsNonRoot: true} leaves the ids to the platform, as OpenShift needs.
securityContext: {}
# A continuous backup, to an existing claim or with rclone.
backup:
  claimName: ""
  # {path: "s3:bucket/kv", secretName: a Secret with rclone.conf, image: the image kvstore-backup}
  rclone: null
  # Back up only this keyspace. By default, the backup has all.
  keyspace: ""
  # A Secret with a service key in the entry "token", and in KEYSPACE.token for each separate keyspace. By default, the agent is root.
  tokenSecretName: ""
  # A Secret whose entry "key" encrypts the backup. An encrypted cluster needs it, or allowPlaintext.
  keySecretName: ""
  allowPlaintext: false
  keep: ""
  # By default, the agent requests 128 MiB of memory, and is limited to 2 GiB.
  resources: {}
# A PodMonitor and alert rules for the Prometheus operator. The metrics are then readable without a login.
alerts:
  enabled: false
  labels: {}
