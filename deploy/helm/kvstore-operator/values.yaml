# From scripts/build-image operator, in a registry that your nodes can read.
image: localhost/kvstore-operator:0.4.0
imagePullSecrets: []
# With "namespace", the operator manages only the namespace of the release. No two releases may manage the same one.
scope: cluster
# Manage these namespaces instead. They must exist.
namespaces: []
# Only one release can install the definitions of the resources. Uninstalling keeps them.
installDefinitions: true
# With false, the release has only the definitions, and the roles that let each namespace run its own operator.
installOperator: true
# Whether the operator may manage the resources of cert-manager and of the Prometheus operator. With "auto", an operator for all
# namespaces may. Any other gets only those of cert-manager, if that is installed.
access: {certManager: auto, monitoring: auto}
# The name of the operator's objects. By default, it is that of the release.
fullnameOverride: ""
clusterDomain: cluster.local
# One replica is active. The clusters keep serving without any.
replicas: 1
resources:
  requests: {cpu: 20m, memory: 100Mi}
  limits: {memory: 500Mi}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
# Of the pod, such as {runAsUser: 1000}.
securityContext: {}
