---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
    helm.sh/resource-policy: keep
  name: kvstorerestores.kvstore.internal
spec:
  group: kvstore.internal
  names:
    categories:
    - kvstore
    kind: KvstoreRestore
    listKind: KvstoreRestoreList
    plural: kvstorerestores
    shortNames:
    - kvr
    singular: kvstorerestore
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .status.conditions[?(@.type=="Complete")].reason
      name: State
      type: string
    - jsonPath: .status.source
      name: Source
      type: string
    - jsonPath: .status.replaces
      name: Replaces
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: KvstoreRestore replaces a cluster with a new one, once it is
          confirmed.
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
            description: RestoreSpec describes a restore.
            properties:
              cluster:
                description: The KvstoreCluster, in the same namespace.
                maxLength: 253
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
                x-kubernetes-validations:
                - message: 'cannot change: create this resource again'
                  rule: self == oldSelf
              confirm:
                description: The id of the cluster that will be replaced. Nothing
                  changes without it.
                maxLength: 64
                type: string
              from:
                description: RestoreSource is where the data of the new cluster comes
                  from.
                properties:
                  backup:
                    description: BackupSource is a moment in a backup. By default,
                      it is the newest.
                    properties:
                      allKeyspaces:
                        description: Refuse a backup that has only one keyspace of
                          its cluster.
                        type: boolean
                      claimName:
                        description: An existing PersistentVolumeClaim.
                        maxLength: 253
                        pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                        type: string
                      clusterId:
                        description: The cluster that was backed up. By default, it
                          is the one that is replaced, or the only one in the location.
                        maxLength: 64
                        type: string
                        x-kubernetes-validations:
                        - message: must be the uuid of a cluster, as in its status
                          rule: self.matches('^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$')
                      keySecretName:
                        description: The Secret with the key of an encrypted backup.
                        maxLength: 253
                        pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                        type: string
                      keyspace:
                        description: Restore only this keyspace, as the new cluster's
                          default. By default, all in the backup are restored.
                        maxLength: 63
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                      rclone:
                        description: Rclone is a location in object storage.
                        properties:
                          image:
                            description: The image kvstore-backup, in the version
                              of the cluster.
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
                            description: A Secret whose entry "rclone.conf" defines
                              the remote.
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
                      revision:
                        format: int64
                        maximum: 9007199254740991
                        minimum: 1
                        type: integer
                      skipKeyspaces:
                        description: Omit these, for example because their backup
                          is damaged.
                        items:
                          description: KeyspaceName has up to 63 lower-case letters,
                            digits and inner hyphens.
                          maxLength: 63
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                          type: string
                        maxItems: 64
                        type: array
                      until:
                        description: A time such as 2026-03-01T12:00:00Z.
                        format: date-time
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: may have only one of until and revision
                      rule: '!has(self.until) || !has(self.revision)'
                    - fieldPath: .allKeyspaces
                      message: 'cannot be combined with revision, because each keyspace
                        has its own: use until'
                      rule: '!has(self.allKeyspaces) || !self.allKeyspaces || !has(self.revision)'
                    - fieldPath: .skipKeyspaces
                      message: 'cannot be combined with revision, because each keyspace
                        has its own: use until'
                      rule: '!has(self.skipKeyspaces) || !has(self.revision)'
                    - fieldPath: .keyspace
                      message: cannot be combined with allKeyspaces or skipKeyspaces
                      rule: '!has(self.keyspace) || !has(self.skipKeyspaces) && !(has(self.allKeyspaces)
                        && self.allKeyspaces)'
                    - message: needs exactly one of claimName and rclone
                      rule: has(self.claimName) != has(self.rclone)
                  inPlace:
                    description: Let the survivors continue on their volumes, with
                      all keyspaces. The other members' volumes can never rejoin.
                    type: boolean
                  survivors:
                    description: Use the member with the newest log, after a lost
                      quorum.
                    type: boolean
                type: object
                x-kubernetes-validations:
                - message: 'cannot change: create another KvstoreRestore'
                  rule: self == oldSelf
                - message: needs exactly one of survivors and backup
                  rule: (has(self.survivors) && self.survivors) != has(self.backup)
                - fieldPath: .inPlace
                  message: needs survivors
                  rule: '!has(self.inPlace) || !self.inPlace || !has(self.backup)'
            required:
            - cluster
            - from
            type: object
          status:
            default:
              observedGeneration: -1
            description: RestoreStatus is the plan and the result of a restore.
            properties:
              backupRevision:
                description: The newest revision in the backup.
                format: int64
                type: integer
              clusterId:
                description: The id of the new cluster.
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
              duringOutage:
                description: The cluster was not available when the restore was created.
                  If it recovers, the restore fails.
                type: boolean
              keyspaces:
                items:
                  type: string
                type: array
              lost:
                description: 'With inPlace: the members that are given up, and the
                  keyspaces that are recovered besides default.'
                items:
                  type: string
                type: array
              newest:
                description: The source with the newest data.
                type: string
              observedGeneration:
                description: The generation of the spec that this status describes.
                  It is -1 at first, so that Helm and Flux wait for the operator.
                format: int64
                type: integer
              replaces:
                description: The id that spec.confirm needs.
                type: string
              source:
                description: The member whose data is used, or "backup".
                type: string
              survivors:
                items:
                  description: Survivor is a member that still has its data.
                  properties:
                    lastIndex:
                      format: int64
                      type: integer
                    lastTerm:
                      format: int64
                      type: integer
                    name:
                      type: string
                    revision:
                      description: Its log may have a few later ones.
                      format: int64
                      type: integer
                  required:
                  - lastIndex
                  - lastTerm
                  - name
                  - revision
                  type: object
                type: array
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: metadata.name must begin with a letter, and have at most 40 letters,
            digits and hyphens
          rule: self.metadata.name.matches('^[a-z][-a-z0-9]{0,39}$')
        - message: 'this restore is complete: delete it, and create another one'
          rule: '!has(oldSelf.status) || !has(oldSelf.status.clusterId) || self.spec
            == oldSelf.spec'
    served: true
    storage: true
    subresources:
      status: {}
