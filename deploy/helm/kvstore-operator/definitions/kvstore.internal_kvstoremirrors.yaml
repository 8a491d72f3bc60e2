---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
    helm.sh/resource-policy: keep
  name: kvstoremirrors.kvstore.internal
spec:
  group: kvstore.internal
  names:
    categories:
    - kvstore
    kind: KvstoreMirror
    listKind: KvstoreMirrorList
    plural: kvstoremirrors
    shortNames:
    - kvm
    singular: kvstoremirror
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .status.role
      name: Role
      type: string
    - jsonPath: .status.conditions[?(@.type=="Current")].status
      name: Current
      type: string
    - jsonPath: .status.lag
      name: Lag
      type: string
    - jsonPath: .status.conditions[?(@.type=="Current")].reason
      name: State
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: KvstoreMirror makes an empty cluster the standby of another one.
          Deleting it keeps the data and the role.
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
            description: MirrorSpec describes a standby.
            properties:
              allowPlaintext:
                description: Copy an encrypted cluster to one without encryption.
                type: boolean
              cluster:
                description: The KvstoreCluster, in the same namespace.
                maxLength: 253
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
                x-kubernetes-validations:
                - message: 'cannot change: create this resource again'
                  rule: self == oldSelf
              from:
                description: MirrorSource is the primary.
                properties:
                  etcd:
                    description: The source is etcd.
                    type: boolean
                  servers:
                    description: Its addresses, such as https://east.example.com:8081.
                    items:
                      pattern: ^https?://[^\s,/]+$
                      type: string
                    maxItems: 64
                    minItems: 1
                    type: array
                  tlsSecretName:
                    description: A Secret with the source's ca.crt, and the tls.crt
                      and tls.key of its user root.
                    maxLength: 253
                    pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    type: string
                required:
                - servers
                type: object
            required:
            - cluster
            - from
            type: object
          status:
            default:
              observedGeneration: -1
            description: MirrorStatus is the observed state of a standby.
            properties:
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
              lag:
                type: string
              observedGeneration:
                description: The generation of the spec that this status describes.
                  It is -1 at first, so that Helm and Flux wait for the operator.
                format: int64
                type: integer
              role:
                description: The role of the cluster. It is empty until the first
                  copy begins.
                type: string
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: metadata.name must begin with a letter, and have at most 40 letters,
            digits and hyphens
          rule: self.metadata.name.matches('^[a-z][-a-z0-9]{0,39}$')
    served: true
    storage: true
    subresources:
      status: {}
