---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
    helm.sh/resource-policy: keep
  name: kvstorekeyspaces.kvstore.internal
spec:
  group: kvstore.internal
  names:
    categories:
    - kvstore
    kind: KvstoreKeyspace
    listKind: KvstoreKeyspaceList
    plural: kvstorekeyspaces
    shortNames:
    - kvk
    singular: kvstorekeyspace
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .status.conditions[?(@.type=="Available")].status
      name: Available
      type: string
    - jsonPath: .status.conditions[?(@.type=="Available")].reason
      name: State
      type: string
    - jsonPath: .status.leader
      name: Leader
      type: string
    - jsonPath: .status.keys
      name: Keys
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: KvstoreKeyspace is a further keyspace of a cluster. Deleting
          it keeps the keyspace.
        properties:
          apiVersion:
            description: |-
              APIVersion defines the versioned schema of this representation of an object.
              Servers should convert recognized schemas to the latest internal value, and
              may reject unrecognized values.
              More info: https://git.k8s.
            type: string
          kind:
            description: |-
              Kind is a string value representing the REST resource this object represents.
              Servers may infer this from the endpoint the client submits requests to.
              Cannot be updated.
              In CamelCase.
              More info: https://git.k8s.
            type: string
          metadata:
            type: object
          spec:
            description: KeyspaceSpec describes a keyspace.
            properties:
              bytesMax:
                anyOf:
                - type: integer
                - type: string
                description: The quota for the size of keys and values. By default,
                  there is none.
                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                x-kubernetes-int-or-string: true
                x-kubernetes-validations:
                - message: must not be negative
                  rule: '!quantity(string(self)).isLessThan(quantity(''0''))'
              cluster:
                description: The KvstoreCluster, in the same namespace.
                maxLength: 253
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
                x-kubernetes-validations:
                - message: 'cannot change: create this resource again'
                  rule: self == oldSelf
              keysMax:
                description: The quota of keys. By default, there is none.
                format: int64
                minimum: 0
                type: integer
              name:
                description: The name of the keyspace, if it is not that of this resource.
                maxLength: 63
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                type: string
              replicas:
                default: 3
                description: The number of members that have a copy.
                enum:
                - 1
                - 3
                - 5
                - 7
                format: int32
                type: integer
            required:
            - cluster
            type: object
            x-kubernetes-validations:
            - fieldPath: .name
              message: cannot change
              rule: 'has(self.name) ? has(oldSelf.name) && self.name == oldSelf.name
                : !has(oldSelf.name)'
          status:
            default:
              observedGeneration: -1
            description: KeyspaceStatus is the observed state of a keyspace.
            properties:
              bytes:
                format: int64
                type: integer
              clusterId:
                description: A keyspace has its own cluster id.
                type: string
              conditions:
                items:
                  description: Condition contains details for one aspect of the current
                    state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: |-
                        lastTransitionTime is the last time the condition transitioned from one status to another.
                        This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: |-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: |-
                        observedGeneration represents the .metadata.generation that the condition was set based upon.
                        For instance, if .metadata.generation is currently 12, but the .status.conditions[x].
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      description: reason contains a programmatic identifier indicating
                        the reason for the condition's last transition.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              keys:
                format: int64
                type: integer
              leader:
                type: string
              observedGeneration:
                description: The generation of the spec that this status describes.
                  It is -1 at first, so that Helm and Flux wait for the operator.
                format: int64
                type: integer
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: the name of the keyspace must not be default, and has at most 63
            letters, digits and hyphens
          rule: 'has(self.spec.name) ? self.spec.name != ''default'' : self.metadata.name
            != ''default'' && self.metadata.name.matches(''^[-a-z0-9]{1,63}$'')'
    served: true
    storage: true
    subresources:
      status: {}
