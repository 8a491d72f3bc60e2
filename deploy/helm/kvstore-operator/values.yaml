# From scripts/build-image operator, in a registry that your nodes can read.
image: localhost/kvstore-operator:0.2.0
imagePullSecrets: []
# With "namespace", the operator manages only the namespace of the release. No two releases may manage the same one.
scope: cluster
# Only one release can install the definitions of the resources. Uninstalling keeps them.
installDefinitions: true
clusterDomain: cluster.local
# One replica is active. The clusters keep serving without any.
replicas: 1
resources:
  requests: {cpu: 20m, memory: 100Mi}
  limits: {memory: 500Mi}
nodeSelector: {}
tolerations: []
