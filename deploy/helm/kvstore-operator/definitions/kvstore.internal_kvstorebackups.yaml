---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
    helm.sh/resource-policy: keep
  name: kvstorebackups.kvstore.internal
spec:
  group: kvstore.internal
  names:
    categories:
    - kvstore
    kind: KvstoreBackup
    listKind: KvstoreBackupList
    plural: kvstorebackups
    shortNames:
    - kvb
    singular: kvstorebackup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .status.conditions[?(@.type=="Current")].status
      name: Current
      type: string
    - jsonPath: .status.conditions[?(@.type=="Verified")].reason
      name: Test
      type: string
    - jsonPath: .status.newest
      name: Newest
      type: date
    - jsonPath: .status.conditions[?(@.type=="Current")].reason
      name: State
      type: string
    - jsonPath: .status.scope
      name: Scope
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: KvstoreBackup runs a continuous backup, and tests it. Deleting
          it keeps the files.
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
            description: BackupSpec describes a backup.
            properties:
              allKeyspaces:
                description: 'Overrides keyspace: default.'
                type: boolean
              allowPlaintext:
                description: Back up an encrypted cluster without a key.
                type: boolean
              base:
                default: 6h
                description: The time between base snapshots.
                maxLength: 32
                type: string
                x-kubernetes-validations:
                - message: must be at least 1m, and at most 744h
                  rule: duration(self) >= duration('1m') && duration(self) <= duration('744h')
                - message: must be a duration such as 90s, 10m or 168h
                  rule: self.matches('^([0-9]{1,5}(ms|s|m|h))+$')
              changes:
                default: 10s
                description: The time between change files. A disaster can lose the
                  changes of this time.
                maxLength: 32
                type: string
                x-kubernetes-validations:
                - message: must be between 1s and 1h
                  rule: duration(self) >= duration('1s') && duration(self) <= duration('1h')
                - message: must be a duration such as 90s, 10m or 168h
                  rule: self.matches('^([0-9]{1,5}(ms|s|m|h))+$')
              claimSize:
                anyOf:
                - type: integer
                - type: string
                description: Create the claim with this size if it does not exist.
                  It is never deleted.
                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                x-kubernetes-int-or-string: true
                x-kubernetes-validations:
                - message: must be at least 1Gi
                  rule: '!quantity(string(self)).isLessThan(quantity(''1Gi''))'
              cluster:
                description: The KvstoreCluster, in the same namespace.
                maxLength: 253
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
                x-kubernetes-validations:
                - message: 'cannot change: create this resource again'
                  rule: self == oldSelf
              keep:
                description: The files to keep, as in hours=48,daily=7. By default,
                  none are removed.
                maxLength: 100
                type: string
                x-kubernetes-validations:
                - message: must be rules such as last=8,hours=48,daily=7,weekly=5,monthly=12
                  rule: (self + ',').matches('^((last|hours|daily|weekly|monthly)=[1-9][0-9]{0,3},)+$')
              keySecretName:
                description: A Secret whose entry "key" encrypts the backup. It has
                  32 bytes in base64.
                maxLength: 253
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
              keyspace:
                description: Back up only this keyspace. By default, the backup has
                  all with their settings, also future ones.
                maxLength: 63
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                type: string
              replaces:
                description: The name of an ended backup in the same location. Its
                  files are otherwise kept by its own rules.
                pattern: ^[-._A-Za-z0-9]{1,64}$
                type: string
              to:
                description: Location is where backups are stored.
                properties:
                  claimName:
                    description: An existing PersistentVolumeClaim.
                    maxLength: 253
                    pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    type: string
                  rclone:
                    description: Rclone is a location in object storage.
                    properties:
                      image:
                        description: The image kvstore-backup, in the version of the
                          cluster.
                        pattern: ^\S+$
                        type: string
                      path:
                        description: A remote and a path, such as s3:bucket/kv.
                        maxLength: 1024
                        type: string
                        x-kubernetes-validations:
                        - message: must be REMOTE:PATH, with a remote of the Secret
                          rule: self.matches('^[A-Za-z0-9_][-A-Za-z0-9_.]*:')
                      secretName:
                        description: A Secret whose entry "rclone.conf" defines the
                          remote.
                        maxLength: 253
                        pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                        type: string
                      serviceAccountName:
                        description: The service account of the pods, for an identity
                          in the cloud.
                        maxLength: 253
                        pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                        type: string
                    required:
                    - image
                    - path
                    - secretName
                    type: object
                type: object
                x-kubernetes-validations:
                - message: needs exactly one of claimName and rclone
                  rule: has(self.claimName) != has(self.rclone)
              verifySchedule:
                default: 0 3 * * 0
                description: When to restore the backup as a test, in the format of
                  a CronJob.
                maxLength: 100
                type: string
                x-kubernetes-validations:
                - message: must be a schedule such as @daily or '0 3 * * 0'
                  rule: self.matches('^(@(hourly|daily|weekly|monthly|yearly)|[-*/,0-9]+(
                    +[-*/,?0-9A-Za-z]+){3} +[-*/,?0-6A-Za-z]+)$')
            required:
            - cluster
            - to
            type: object
            x-kubernetes-validations:
            - fieldPath: .claimSize
              message: needs to.claimName
              rule: '!has(self.claimSize) || has(self.to.claimName)'
            - fieldPath: .allKeyspaces
              message: cannot be combined with keyspace
              rule: '!has(self.allKeyspaces) || !self.allKeyspaces || !has(self.keyspace)
                || self.keyspace == ''default'''
            - fieldPath: .keyspace
              message: cannot change, except between default and none
              rule: '(has(self.keyspace) ? self.keyspace : ''default'') == (has(oldSelf.keyspace)
                ? oldSelf.keyspace : ''default'')'
          status:
            default:
              observedGeneration: -1
            description: BackupStatus is the observed state of a backup.
            properties:
              clusterId:
                description: The cluster or keyspace that the periods belong to.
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
              newest:
                description: The end of the last period.
                format: date-time
                type: string
              observedGeneration:
                description: The generation of the spec that this status describes.
                  It is -1 at first, so that Helm and Flux wait for the operator.
                format: int64
                type: integer
              periods:
                description: The latest periods, of which every moment can be restored.
                items:
                  description: Period is a range of moments in a backup.
                  properties:
                    firstRevision:
                      format: int64
                      type: integer
                    from:
                      format: date-time
                      type: string
                    lastRevision:
                      format: int64
                      type: integer
                    until:
                      format: date-time
                      type: string
                  required:
                  - firstRevision
                  - from
                  - lastRevision
                  - until
                  type: object
                type: array
              scope:
                description: The keyspaces that are backed up, in words.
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
