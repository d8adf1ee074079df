# Made from both charts by `cargo harness manifest`.
apiVersion: v1
kind: Namespace
metadata:
  name: taskstore-system
---
# Source: taskstore-crds/templates/taskstorebackups.yaml
# Generated: cargo run -p taskstore-crds --bin crdgen. A test compares it with the types.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: taskstorebackups.taskstore.dev
spec:
  group: taskstore.dev
  names:
    categories:
    - taskstore
    kind: TaskStoreBackup
    plural: taskstorebackups
    shortNames:
    - tsb
    singular: taskstorebackup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: The TaskStoreCluster that is backed up
      jsonPath: .spec.cluster
      name: Cluster
      type: string
    - description: Progress of the backup
      jsonPath: .status.phase
      name: Phase
      type: string
    - description: Size of the snapshot in the bucket
      jsonPath: .status.bytes
      name: Bytes
      type: integer
    - jsonPath: .status.completedAt
      name: Completed
      type: date
    - description: When a drill last proved the backup
      jsonPath: .status.verifiedAt
      name: Verified
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: The last log entry in the backup
      jsonPath: .status.logId.index
      name: Index
      priority: 1
      type: integer
    - description: How long the backup took
      jsonPath: .status.durationSeconds
      name: Seconds
      priority: 1
      type: integer
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: One backup of a TaskStoreCluster, at the destination that its spec names. Deleting the object deletes nothing in the bucket. An object that is created again shows the backup that is already there.
        properties:
          spec:
            description: One backup of a TaskStoreCluster, at the destination that its spec names.
            properties:
              cluster:
                description: |-
                  Name of the TaskStoreCluster in the same namespace to back up; its spec says where the backup goes. At most
                  46 characters. No default. Never changes.
                maxLength: 46
                minLength: 1
                type: string
            required:
            - cluster
            type: object
            x-kubernetes-validations:
            - message: 'a backup is ordered once: make another TaskStoreBackup'
              rule: self == oldSelf
          status:
            default:
              observedGeneration: -1
            description: Progress and contents of a backup.
            properties:
              bytes:
                description: Size of the snapshot, in bytes.
                format: int64
                maximum: 9007199254740991
                minimum: -9007199254740991
                type: integer
              checksum:
                description: Checksum of the backup's manifest.
                maxLength: 64
                type: string
              completedAt:
                description: |-
                  When a member had read every part back and found the backup complete. Equal to `takenAt` if an earlier object
                  of this name ordered the backup.
                format: date-time
                type: string
              conditions:
                description: 'Ready: the backup can be restored. Reconciling: it is being made. Stalled: it has failed.'
                items:
                  description: Condition contains details for one aspect of the current state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: lastTransitionTime is the last time the condition transitioned from one status to another. This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: message is a human readable message indicating details about the transition. This may be an empty string.
                      maxLength: 4096
                      type: string
                    observedGeneration:
                      description: observedGeneration represents the .metadata.generation that the condition was set based upon. For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date with respect to the current state of the instance.
                      format: int64
                      maximum: 9007199254740991
                      minimum: -9007199254740991
                      type: integer
                    reason:
                      description: reason contains a programmatic identifier indicating the reason for the condition's last transition. Producers of specific condition types may define expected values and meanings for this field, and whether the values are considered a guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      maxLength: 1024
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      maxLength: 1024
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      maxLength: 1024
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              destination:
                description: Where the backup is stored, copied from the cluster's spec when the backup began.
                properties:
                  account:
                    description: |-
                      Azure: the storage account, at most 64 characters. Default: the account in the Secret in
                      `credentials`; required for `azure://` without that Secret. May change.
                    maxLength: 64
                    minLength: 1
                    type: string
                  caBundle:
                    description: |-
                      Certificate authorities to trust in addition to the public ones, in PEM; at most 64 KiB. Default none.
                      May change.
                    maxLength: 65536
                    minLength: 1
                    type: string
                  credentials:
                    description: |-
                      Secret in the same namespace with one key per value: `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and
                      `AWS_SESSION_TOKEN`; `GOOGLE_SERVICE_ACCOUNT_KEY`; or `AZURE_STORAGE_ACCOUNT_KEY`,
                      `AZURE_STORAGE_SAS_TOKEN`, `AZURE_CLIENT_ID`, `AZURE_CLIENT_SECRET` and `AZURE_TENANT_ID`. Other
                      variables of the provider's tools may be there too, like `AWS_ENDPOINT_URL`, `AWS_REGION` and
                      `AZURE_STORAGE_CONNECTION_STRING`. Default none: the identity of the members' pods is used. May
                      change.
                    properties:
                      name:
                        description: The name, at most 253 characters. No default. May change.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  encryptionKeys:
                    description: |-
                      Secret in the same namespace, other than `credentials`, with the keys that encrypt backups and the shipped
                      log before they leave a member. Each value is 32 bytes in Base64 (`openssl rand -base64 32`), and its name
                      is the key's id. New data is encrypted with the key whose name sorts last, like `2026-01`. Keep older keys
                      as long as the bucket holds data encrypted with them. Default none: nothing is encrypted. May change.
                    properties:
                      name:
                        description: The name, at most 253 characters. No default. May change.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  endpoint:
                    description: |-
                      `http(s)://host:port` of the object store; with `http`, traffic is not encrypted. Default: the endpoint in the
                      Secret in `credentials`, or the provider's own. May change.
                    maxLength: 1024
                    minLength: 1
                    type: string
                  pathStyle:
                    default: false
                    description: |-
                      Puts the bucket (S3) or the account (Azure) into the URL's path instead of its host name, as most stores
                      other than the provider's own require. Default false, but true if `endpoint` is an IP address, or if S3 has no
                      host name for the bucket there. May change.
                    type: boolean
                  region:
                    description: |-
                      S3: the bucket's region, at most 64 characters. Default: the region in the Secret in `credentials`, or the
                      provider's default region. May change.
                    maxLength: 64
                    minLength: 1
                    type: string
                  url:
                    description: |-
                      `s3://bucket/prefix`, `gs://bucket/prefix`, `azure://container/prefix`, or `file:///backups` and folders
                      below it, where `volumeClaim` is mounted. At most 1024 characters, without credentials. No default.
                      May change.
                    maxLength: 1024
                    minLength: 1
                    type: string
                  volumeClaim:
                    description: |-
                      `file://`: the PersistentVolumeClaim in the same namespace that holds the backups. All members mount it, so
                      it must be ReadWriteMany and writable by group 65532; a member cannot start while the volume cannot be
                      mounted. No default; required for `file://`. May change.
                    properties:
                      name:
                        description: At most 253 characters. No default. May change.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                required:
                - url
                type: object
              durationSeconds:
                description: Seconds from startedAt to completedAt.
                format: int64
                maximum: 9007199254740991
                minimum: -9007199254740991
                type: integer
              lineage:
                description: The folder of the bucket that contains the backup, in a subfolder with the name of this object.
                properties:
                  clusterId:
                    description: |-
                      Cluster id, as in `status.identity` of the TaskStoreCluster or in the output of `taskstore backup list`; at
                      most 63 characters. No default. Never changes.
                    maxLength: 63
                    minLength: 1
                    pattern: ^[0-9A-Za-z-]+$
                    type: string
                  incarnation:
                    description: Incarnation, as shown in the same places. No default. Never changes.
                    format: int32
                    maximum: 65535
                    minimum: 1
                    type: integer
                required:
                - clusterId
                - incarnation
                type: object
              logId:
                description: The last log entry in the backup.
                properties:
                  index:
                    description: Position of the entry in the log.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  term:
                    description: Term of the leader that wrote the entry.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                required:
                - index
                - term
                type: object
              member:
                description: The member that wrote the backup.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              message:
                description: What the backup waits for, or why it failed.
                maxLength: 4096
                type: string
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                maximum: 9007199254740991
                minimum: -9007199254740991
                type: integer
              phase:
                default: Pending
                description: Pending, Running, Verifying, Completed or Failed; the last two are final.
                enum:
                - Pending
                - Completed
                - Failed
                - Running
                - Verifying
                type: string
              progressPercent:
                description: Progress of the current phase in percent, in steps of ten.
                format: int32
                maximum: 100
                minimum: 0
                type: integer
              startedAt:
                description: When a member first started the backup. Absent if an earlier object of this name ordered the backup.
                format: date-time
                type: string
              stateHash:
                description: |-
                  Hash of the state in the backup: equal on every member and after every restore. Absent for encrypted
                  backups.
                maxLength: 64
                type: string
              takenAt:
                description: The moment whose state the backup contains, by the clock of the member that wrote it.
                format: date-time
                type: string
              tasks:
                description: Number of tasks in the backup.
                format: int64
                maximum: 9007199254740991
                minimum: -9007199254740991
                type: integer
              verifiedAt:
                description: |-
                  When a drill last proved the backup: by restoring it to the state in its manifest, or by reaching that
                  state from an older backup and the log.
                format: date-time
                type: string
            type: object
        required:
        - spec
        title: TaskStoreBackup
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
# Source: taskstore-crds/templates/taskstoreclusters.yaml
# Generated: cargo run -p taskstore-crds --bin crdgen. A test compares it with the types.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: taskstoreclusters.taskstore.dev
spec:
  group: taskstore.dev
  names:
    categories:
    - taskstore
    kind: TaskStoreCluster
    plural: taskstoreclusters
    shortNames:
    - tsc
    singular: taskstorecluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: Whether the cluster serves reads and writes
      jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - description: Healthy voters out of all voters
      jsonPath: .status.summary.members
      name: Members
      type: string
    - description: Pod of the current leader
      jsonPath: .status.leader
      name: Leader
      type: string
    - description: Version the members run
      jsonPath: .status.summary.version
      name: Version
      type: string
    - description: When the last backup was completed
      jsonPath: .status.backup.lastSuccess
      name: Backup
      type: date
    - description: The operation in flight
      jsonPath: .status.operation.kind
      name: Operation
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: The latest moment that a restore can go to
      jsonPath: .status.backup.recoverableTo
      name: Recoverable
      priority: 1
      type: date
    - description: When the last successful drill ended
      jsonPath: .status.backup.lastVerified
      name: Verified
      priority: 1
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: 'A replicated task store: durable tasks on a Raft quorum, run by the TaskStore operator.'
        properties:
          spec:
            description: 'A replicated task store: durable tasks on a Raft quorum, run by the TaskStore operator.'
            properties:
              access:
                description: |-
                  Rules of who may do what in the store. Default: whoever reaches the client port may do everything. May
                  change, and counts within seconds; the condition AccessReady says so. With `template`, the first rules
                  replace the pods one at a time, which gives your containers a token, and count after that.
                properties:
                  audiences:
                    description: |-
                      The audiences of which the token of a ServiceAccount must have one, at most 8. Default:
                      `https://NAME.NAMESPACE.svc` of the cluster. May change. With `template`, another first one replaces the
                      pods one at a time, because the token of your containers is for that audience.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 8
                    type: array
                  revoked:
                    description: |-
                      Any text of 1 to 64 characters, like a date and a reason. With a new one, keys that the API server has replaced
                      stop to count at once, and not after 24 hours. Default none. May change.
                    maxLength: 64
                    minLength: 1
                    type: string
                  rules:
                    description: 'The rules, at most 256. Default none: everything is refused. May change, and counts within seconds.'
                    items:
                      description: A rule gives rights to callers. With `queues` alone it speaks of no records, and with `keys` alone of no queues.
                      properties:
                        keys:
                          description: |-
                            Keys of records, 1 to 64. A star at the end stands for any rest. Default: all, unless there are `queues`. May
                            change.
                          items:
                            maxLength: 513
                            pattern: ^(\*|[^*$][^*]*\*?)$
                            type: string
                          maxItems: 64
                          minItems: 1
                          type: array
                        may:
                          description: 'What they may do: Create, Work, Read, Write and Manage. No default. May change.'
                          items:
                            description: A right that a rule gives. `docs/access.md` says which calls each right covers.
                            enum:
                            - Create
                            - Work
                            - Read
                            - Write
                            - Manage
                            type: string
                          maxItems: 5
                          minItems: 1
                          type: array
                        namespaces:
                          description: 'Namespaces of the store, 1 to 64. Default: `default`. May change.'
                          items:
                            maxLength: 63
                            pattern: ^[0-9A-Za-z_][0-9A-Za-z._-]*$
                            type: string
                          maxItems: 64
                          minItems: 1
                          type: array
                        queues:
                          description: |-
                            Names of queues, 1 to 64. A star at the end stands for any rest. Default: all, unless there are `keys`. May
                            change.
                          items:
                            maxLength: 64
                            pattern: ^(\*|[0-9A-Za-z_][0-9A-Za-z._-]*\*?)$
                            type: string
                          maxItems: 64
                          minItems: 1
                          type: array
                        to:
                          description: The callers, 1 to 64. No default. May change.
                          items:
                            description: 'A caller: one of `serviceAccount`, `token` and `certificate`.'
                            oneOf:
                            - required:
                              - serviceAccount
                            - not:
                                required:
                                - namespace
                              required:
                              - token
                            - not:
                                required:
                                - namespace
                              required:
                              - certificate
                            properties:
                              certificate:
                                description: |-
                                  Common name in a client certificate of `spec.tls.clientCaSecretName`, at most 253 characters. No default. May
                                  change.
                                maxLength: 253
                                minLength: 1
                                type: string
                              namespace:
                                description: 'Namespace of the ServiceAccount, at most 63 characters. Default: that of the cluster. May change.'
                                maxLength: 63
                                minLength: 1
                                type: string
                              serviceAccount:
                                description: Name of a ServiceAccount, at most 253 characters. No default. May change.
                                maxLength: 253
                                minLength: 1
                                type: string
                              token:
                                description: A key of `tokensSecretName`, at most 253 characters. No default. May change.
                                maxLength: 253
                                minLength: 1
                                type: string
                            type: object
                          maxItems: 64
                          minItems: 1
                          type: array
                      required:
                      - may
                      - to
                      type: object
                    maxItems: 256
                    type: array
                  tokensSecretName:
                    description: |-
                      Secret in the same namespace with tokens of callers, at most 253 characters: each key is a name, and its value a
                      token of at least 32 characters. Default none. May change, which restarts the members one at a time; images
                      older than this field cannot start with it. Other tokens in the Secret count within three minutes.
                    maxLength: 253
                    minLength: 1
                    type: string
                type: object
              backup:
                description: |-
                  Backups to object storage. Default: none. May change: if `destination` names other Secrets or another
                  volume, the pods of running members are recreated one at a time, the leader last.
                properties:
                  bytesPerSecondMax:
                    anyOf:
                    - type: integer
                    - type: string
                    description: |-
                      Bytes per second that a backup may write, and later read back; at least 64Ki. The limit also applies to the
                      backup that log shipping starts with, but not to the shipped log, because a disaster loses whatever is not
                      shipped yet. A backup should finish before the store writes half of `storage.logBudget`. Otherwise the log
                      no longer reaches back to the backup, and another backup is made at full speed. Default none: full speed.
                      May change.
                    maxLength: 64
                    minimum: 0
                    pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                  destination:
                    description: |-
                      The bucket for all backups of this cluster, which get a folder of their own. A member checks it before the
                      first backup; the condition BackupReady says what is missing.
                    properties:
                      account:
                        description: |-
                          Azure: the storage account, at most 64 characters. Default: the account in the Secret in
                          `credentials`; required for `azure://` without that Secret. May change.
                        maxLength: 64
                        minLength: 1
                        type: string
                      caBundle:
                        description: |-
                          Certificate authorities to trust in addition to the public ones, in PEM; at most 64 KiB. Default none.
                          May change.
                        maxLength: 65536
                        minLength: 1
                        type: string
                      credentials:
                        description: |-
                          Secret in the same namespace with one key per value: `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and
                          `AWS_SESSION_TOKEN`; `GOOGLE_SERVICE_ACCOUNT_KEY`; or `AZURE_STORAGE_ACCOUNT_KEY`,
                          `AZURE_STORAGE_SAS_TOKEN`, `AZURE_CLIENT_ID`, `AZURE_CLIENT_SECRET` and `AZURE_TENANT_ID`. Other
                          variables of the provider's tools may be there too, like `AWS_ENDPOINT_URL`, `AWS_REGION` and
                          `AZURE_STORAGE_CONNECTION_STRING`. Default none: the identity of the members' pods is used. May
                          change.
                        properties:
                          name:
                            description: The name, at most 253 characters. No default. May change.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                      encryptionKeys:
                        description: |-
                          Secret in the same namespace, other than `credentials`, with the keys that encrypt backups and the shipped
                          log before they leave a member. Each value is 32 bytes in Base64 (`openssl rand -base64 32`), and its name
                          is the key's id. New data is encrypted with the key whose name sorts last, like `2026-01`. Keep older keys
                          as long as the bucket holds data encrypted with them. Default none: nothing is encrypted. May change.
                        properties:
                          name:
                            description: The name, at most 253 characters. No default. May change.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                      endpoint:
                        description: |-
                          `http(s)://host:port` of the object store; with `http`, traffic is not encrypted. Default: the endpoint in the
                          Secret in `credentials`, or the provider's own. May change.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      pathStyle:
                        default: false
                        description: |-
                          Puts the bucket (S3) or the account (Azure) into the URL's path instead of its host name, as most stores
                          other than the provider's own require. Default false, but true if `endpoint` is an IP address, or if S3 has no
                          host name for the bucket there. May change.
                        type: boolean
                      region:
                        description: |-
                          S3: the bucket's region, at most 64 characters. Default: the region in the Secret in `credentials`, or the
                          provider's default region. May change.
                        maxLength: 64
                        minLength: 1
                        type: string
                      url:
                        description: |-
                          `s3://bucket/prefix`, `gs://bucket/prefix`, `azure://container/prefix`, or `file:///backups` and folders
                          below it, where `volumeClaim` is mounted. At most 1024 characters, without credentials. No default.
                          May change.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      volumeClaim:
                        description: |-
                          `file://`: the PersistentVolumeClaim in the same namespace that holds the backups. All members mount it, so
                          it must be ReadWriteMany and writable by group 65532; a member cannot start while the volume cannot be
                          mounted. No default; required for `file://`. May change.
                        properties:
                          name:
                            description: At most 253 characters. No default. May change.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                    required:
                    - url
                    type: object
                  drillEvery:
                    default: 24h
                    description: |-
                      How often a drill restores the newest backup and the log after it. The drill runs in its own pod with the
                      members' resources. It joins no cluster and deletes its data afterwards, but needs disk space on its node
                      for the whole store, up to `storage.size`. Only a drill sets BackupVerified. Hours, minutes and seconds, 1m
                      to 8760h. Default 24h, and once after the first backup. May change.
                    maxLength: 16
                    minLength: 1
                    type: string
                  keep:
                    default: {}
                    description: |-
                      Which of this cluster's backups stay in the bucket; the others are deleted after the next backup. Always
                      kept are the newest backup, the last one that a drill restored, those that a restore reads, and a backup at
                      which log shipping restarted as long as an older one exists. Default: the newest 14.
                    properties:
                      count:
                        default: 14
                        description: Number of newest backups to keep, 1 to 1000. Default 14. May change.
                        format: int32
                        maximum: 1000
                        minimum: 1
                        type: integer
                      days:
                        description: 'Greatest age of a kept backup in days, 1 to 3650. Default none: any age. May change.'
                        format: int32
                        maximum: 3650
                        minimum: 1
                        type: integer
                    type: object
                  logShipping:
                    default: true
                    description: |-
                      Ships committed log entries to the bucket every few seconds, so that a disaster loses seconds and a restore
                      can go to any moment since the oldest backup. Default true. May change.
                    type: boolean
                  schedule:
                    default: 0 3 * * *
                    description: |-
                      When backups are made: minute, hour, day of month, month and day of week, as in cron; at most 128
                      characters. The first backup is made at once. After an outage, a single run makes up for all missed ones.
                      No run begins while another backup is in progress. Default `0 3 * * *`. May change.
                    maxLength: 128
                    minLength: 1
                    type: string
                  suspend:
                    default: false
                    description: |-
                      Suspends the schedule, so that backups are only made by hand. Log shipping continues, and the bucket keeps
                      the log since the oldest backup. Default false. May change: once it is false again, a single run makes up
                      for the missed ones.
                    type: boolean
                  timeZone:
                    default: UTC
                    description: |-
                      The IANA time zone of the schedule, like `Europe/Berlin`; at most 64 characters. A local time that the
                      clocks skip is left out that day; one that they repeat occurs twice. Default UTC. May change.
                    maxLength: 64
                    minLength: 1
                    type: string
                required:
                - destination
                type: object
              fenced:
                description: |-
                  Ids of members that must neither serve clients nor lead, at most 6. They stay voters and keep replicating.
                  A fenced leader hands over first; at least one voter that may lead must remain. Meanwhile other members are
                  neither evicted nor restarted by a rolling change. Default none. May change.
                items:
                  description: 'A member''s Raft id: incarnation · 2³² + number. Numbers only grow and are never reused.'
                  format: int64
                  maximum: 9007199254740991
                  minimum: 0
                  type: integer
                maxItems: 6
                type: array
              hibernated:
                default: false
                description: |-
                  A hibernated cluster has no pods, and keeps its volumes. Set back to false, the same members start again
                  with all data. An operation in flight is finished first. Default false. May change.
                type: boolean
              image:
                description: |-
                  Container image of the members, at most 512 characters. Default: the image that the operator was installed
                  with. May change: running members get the new image one at a time, the leader last, without a new pod. A
                  newer operator with another default image restarts no running member; to upgrade them, name the image here.
                maxLength: 512
                minLength: 1
                pattern: ^\S+$
                type: string
              imagePullPolicy:
                default: IfNotPresent
                description: 'The pull policy of the image: Always, IfNotPresent (default) or Never. May change.'
                enum:
                - Always
                - IfNotPresent
                - Never
                type: string
              imagePullSecrets:
                description: |-
                  Secrets of the same namespace with credentials for the image's registry, at most 8.
                  Default none. May change.
                items:
                  description: The name of a Secret in the cluster's namespace.
                  properties:
                    name:
                      description: The name, at most 253 characters. No default. May change.
                      maxLength: 253
                      minLength: 1
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 8
                type: array
              paused:
                default: false
                description: |-
                  A paused cluster is left alone by the operator: once the condition Paused is True, the operator writes
                  nothing, not even status. The store keeps serving. Its log is shipped until the member that ships it
                  restarts. Default false. May change.
                type: boolean
              podMetadata:
                description: |-
                  Labels and annotations for all pods of the cluster. Where `template` sets the same key, its value counts.
                  Default none.
                properties:
                  annotations:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    description: |-
                      At most 64 annotations of at most 1024 characters, none under `taskstore.dev/`. Default none. May change:
                      the pods of running members are recreated one at a time, the leader last.
                    maxProperties: 64
                    type: object
                  labels:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    description: |-
                      At most 64 labels, none under `taskstore.dev/` and none that our Services select by. Default none.
                      May change: the pods of running members are recreated one at a time, the leader last.
                    maxProperties: 64
                    type: object
                type: object
              recovery:
                default: {}
                description: The user's consent to continue after most members are lost for good. Default none. May change.
                properties:
                  acceptUnconfirmed:
                    description: |-
                      Ids of members whose pods cannot be confirmed as stopped, because their nodes do not answer: the recovery
                      continues without waiting for them. They may still serve clients that reach them, but clients that know the
                      new incarnation refuse them. At most 16. Default none. May change.
                    items:
                      description: 'A member''s Raft id: incarnation · 2³² + number. Numbers only grow and are never reused.'
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    maxItems: 16
                    type: array
                  acknowledge:
                    description: |-
                      The nonce of `status.recovery`: continue from the survivor named there, and lose the writes that only the
                      lost members have. The nonce becomes void as soon as a majority is back or the set of survivors changes.
                      Removing it before the survivor is rewritten cancels the recovery. 1 to 64 characters. Default none.
                      May change.
                    maxLength: 64
                    minLength: 1
                    type: string
                  fromClaims:
                    description: |-
                      Names of PersistentVolumeClaims in the same namespace whose volumes hold a store: from volume
                      snapshots, from a backup tool, or bound again to kept PersistentVolumes. A new cluster begins with the
                      one whose log reaches furthest, under a new identity, and keeps the others. At most 7. Default none.
                      May change, and has no effect once the store has begun.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 7
                    type: array
                type: object
              replacement:
                default: {}
                description: 'The replacement of a lost voter by a new one. Default: after five minutes, and at most one an hour.'
                properties:
                  after:
                    default: 5m
                    description: |-
                      The time for which a voter must be lost before it is replaced. A voter is lost when the leader reports it as not
                      alive, or when its volume is missing, exchanged, emptied, damaged or labelled retired. Hours, minutes and
                      seconds, like `90s` or `1h30m`; 10s to 24h. Default 5m. May change. A voter that comes back in time keeps
                      its place.
                    maxLength: 16
                    type: string
                  maxPerHour:
                    default: 1
                    description: |-
                      The number of replacements that may begin within an hour, 1 to 10. Default 1. May change. Cancelled replacements
                      count too, because each creates a volume.
                    format: int32
                    maximum: 10
                    minimum: 1
                    type: integer
                  onDrain:
                    default: Wait
                    description: |-
                      The treatment of an evicted voter that cannot start on another node, because its volume is tied to the old
                      one. Wait (default): it is replaced only if the node stays away for as long as `after` says. Replace: it
                      counts as lost at once. Either way a second voter is evicted only after the first is back or replaced.
                      May change.
                    enum:
                    - Wait
                    - Replace
                    type: string
                type: object
              replicas:
                default: 3
                description: |-
                  Number of voting members: 1, 3, 5 or 7. Default 3. May change: new members join as learners and are
                  promoted together; `storage.whenScaled` says whether the volume of a removed member is kept. A cluster with
                  one replica survives no failure and has no disruption budget.
                format: int32
                maximum: 7
                minimum: 0
                type: integer
              resources:
                default: {}
                description: |-
                  Compute resources of each member. Default: 100m CPU and 512Mi memory requested, no limits. May change: the
                  pods of running members are recreated one at a time, the leader last.
                properties:
                  limits:
                    description: Upper limits of a member's resources, at most 16 entries. Default none. May change.
                    maxProperties: 16
                    properties:
                      cpu:
                        description: 'Processors, like 500m, 0.5 or 2. Default: see the whole list. May change.'
                        maxItems: 0
                        maxLength: 64
                        maxProperties: 0
                        minItems: 1
                        minProperties: 1
                        minimum: 0
                        not:
                          enum:
                          - true
                          - false
                        pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                        x-kubernetes-preserve-unknown-fields: true
                      ephemeral-storage:
                        anyOf:
                        - type: integer
                        - type: string
                        description: 'Space on the node''s own disk, like 1Gi. Default: see the whole list. May change.'
                        maxLength: 64
                        minimum: 0
                        pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                      memory:
                        anyOf:
                        - type: integer
                        - type: string
                        description: 'Memory, like 512Mi or 2Gi. Default: see the whole list. May change.'
                        maxLength: 64
                        minimum: 0
                        pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  requests:
                    default:
                      cpu: 100m
                      memory: 512Mi
                    description: |-
                      Resources that the scheduler reserves, at most 16 entries. Default `cpu: 100m, memory: 512Mi`: without
                      requests, members would be the first pods that a node short of memory evicts. May change.
                    maxProperties: 16
                    properties:
                      cpu:
                        description: 'Processors, like 500m, 0.5 or 2. Default: see the whole list. May change.'
                        maxItems: 0
                        maxLength: 64
                        maxProperties: 0
                        minItems: 1
                        minProperties: 1
                        minimum: 0
                        not:
                          enum:
                          - true
                          - false
                        pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                        x-kubernetes-preserve-unknown-fields: true
                      ephemeral-storage:
                        anyOf:
                        - type: integer
                        - type: string
                        description: 'Space on the node''s own disk, like 1Gi. Default: see the whole list. May change.'
                        maxLength: 64
                        minimum: 0
                        pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                      memory:
                        anyOf:
                        - type: integer
                        - type: string
                        description: 'Memory, like 512Mi or 2Gi. Default: see the whole list. May change.'
                        maxLength: 64
                        minimum: 0
                        pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                        x-kubernetes-int-or-string: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
              restartedAt:
                description: |-
                  A time like `2026-03-01T09:00:00Z`. Setting a later one than before restarts all members, one at a time and
                  the leader last: each gets a new pod and keeps its volume. `kubectl taskstore restart` sets the current time.
                  Default none. May change: an earlier time, or none, restarts nothing.
                format: date-time
                pattern: ^[^.]*(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                type: string
              restoredBy:
                description: |-
                  Name of the TaskStoreRestore in the same namespace whose contents the cluster starts with, at most 253
                  characters. The TaskStoreRestore sets this field. Default none: the cluster starts empty. Never changes,
                  and has no effect once the cluster has started.
                maxLength: 253
                minLength: 1
                type: string
              scheduling:
                default: {}
                description: |-
                  The nodes on which members may run. Default: spread over zones, then nodes, as far as possible. May change:
                  the pods of running members are recreated one at a time, the leader last.
                properties:
                  affinity:
                    description: Affinity of the members' pods. Default none. May change.
                    properties:
                      nodeAffinity:
                        description: Describes node affinity scheduling rules for the pod.
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: The scheduler will prefer to schedule pods to nodes that satisfy the affinity expressions specified by this field, but it may choose a node that violates one or more of the expressions. The node that is most preferred is the one with the greatest sum of weights, i.e. for each node that meets all of the scheduling requirements (resource request, requiredDuringScheduling affinity expressions, etc.), compute a sum by iterating through the elements of this field and adding "weight" to the sum if the node matches the corresponding matchExpressions; the node(s) with the highest sum are the most preferred.
                            items:
                              description: An empty preferred scheduling term matches all objects with implicit weight 0 (i.e. it's a no-op). A null preferred scheduling term matches no objects (i.e. is also a no-op).
                              properties:
                                preference:
                                  description: A node selector term, associated with the corresponding weight.
                                  properties:
                                    matchExpressions:
                                      description: A list of node selector requirements by node's labels.
                                      items:
                                        description: A node selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: The label key that the selector applies to.
                                            maxLength: 1024
                                            type: string
                                          operator:
                                            description: Represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists, DoesNotExist. Gt, and Lt.
                                            maxLength: 1024
                                            type: string
                                          values:
                                            description: An array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. If the operator is Gt or Lt, the values array must have a single element, which will be interpreted as an integer. This array is replaced during a strategic merge patch.
                                            items:
                                              maxLength: 1024
                                              type: string
                                            maxItems: 256
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      maxItems: 256
                                      type: array
                                    matchFields:
                                      description: A list of node selector requirements by node's fields.
                                      items:
                                        description: A node selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: The label key that the selector applies to.
                                            maxLength: 1024
                                            type: string
                                          operator:
                                            description: Represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists, DoesNotExist. Gt, and Lt.
                                            maxLength: 1024
                                            type: string
                                          values:
                                            description: An array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. If the operator is Gt or Lt, the values array must have a single element, which will be interpreted as an integer. This array is replaced during a strategic merge patch.
                                            items:
                                              maxLength: 1024
                                              type: string
                                            maxItems: 256
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      maxItems: 256
                                      type: array
                                  type: object
                                weight:
                                  description: Weight associated with matching the corresponding nodeSelectorTerm, in the range 1-100.
                                  format: int32
                                  maximum: 2147483647
                                  minimum: -2147483647
                                  type: integer
                              required:
                              - preference
                              - weight
                              type: object
                            maxItems: 256
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: If the affinity requirements specified by this field are not met at scheduling time, the pod will not be scheduled onto the node. If the affinity requirements specified by this field cease to be met at some point during pod execution (e.g. due to an update), the system may or may not try to eventually evict the pod from its node.
                            properties:
                              nodeSelectorTerms:
                                description: Required. A list of node selector terms. The terms are ORed.
                                items:
                                  description: A null or empty node selector term matches no objects. The requirements of them are ANDed. The TopologySelectorTerm type implements a subset of the NodeSelectorTerm.
                                  properties:
                                    matchExpressions:
                                      description: A list of node selector requirements by node's labels.
                                      items:
                                        description: A node selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: The label key that the selector applies to.
                                            maxLength: 1024
                                            type: string
                                          operator:
                                            description: Represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists, DoesNotExist. Gt, and Lt.
                                            maxLength: 1024
                                            type: string
                                          values:
                                            description: An array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. If the operator is Gt or Lt, the values array must have a single element, which will be interpreted as an integer. This array is replaced during a strategic merge patch.
                                            items:
                                              maxLength: 1024
                                              type: string
                                            maxItems: 256
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      maxItems: 256
                                      type: array
                                    matchFields:
                                      description: A list of node selector requirements by node's fields.
                                      items:
                                        description: A node selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: The label key that the selector applies to.
                                            maxLength: 1024
                                            type: string
                                          operator:
                                            description: Represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists, DoesNotExist. Gt, and Lt.
                                            maxLength: 1024
                                            type: string
                                          values:
                                            description: An array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. If the operator is Gt or Lt, the values array must have a single element, which will be interpreted as an integer. This array is replaced during a strategic merge patch.
                                            items:
                                              maxLength: 1024
                                              type: string
                                            maxItems: 256
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      maxItems: 256
                                      type: array
                                  type: object
                                maxItems: 256
                                type: array
                            required:
                            - nodeSelectorTerms
                            type: object
                        type: object
                      podAffinity:
                        description: Describes pod affinity scheduling rules (e.g. co-locate this pod in the same node, zone, etc. as some other pod(s)).
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: The scheduler will prefer to schedule pods to nodes that satisfy the affinity expressions specified by this field, but it may choose a node that violates one or more of the expressions. The node that is most preferred is the one with the greatest sum of weights, i.e. for each node that meets all of the scheduling requirements (resource request, requiredDuringScheduling affinity expressions, etc.), compute a sum by iterating through the elements of this field and adding "weight" to the sum if the node has pods which matches the corresponding podAffinityTerm; the node(s) with the highest sum are the most preferred.
                            items:
                              description: The weights of all of the matched WeightedPodAffinityTerm fields are added per-node to find the most preferred node(s)
                              properties:
                                podAffinityTerm:
                                  description: Required. A pod affinity term, associated with the corresponding weight.
                                  properties:
                                    labelSelector:
                                      description: A label query over a set of resources, in this case pods. If it's null, this PodAffinityTerm matches with no Pods.
                                      properties:
                                        matchExpressions:
                                          description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                          items:
                                            description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                            properties:
                                              key:
                                                description: key is the label key that the selector applies to.
                                                maxLength: 1024
                                                type: string
                                              operator:
                                                description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                                maxLength: 1024
                                                type: string
                                              values:
                                                description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                                items:
                                                  maxLength: 1024
                                                  type: string
                                                maxItems: 256
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          maxItems: 256
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            maxLength: 1024
                                            type: string
                                          description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                          maxProperties: 64
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      description: MatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key in (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be set when labelSelector isn't set.
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 256
                                      type: array
                                    mismatchLabelKeys:
                                      description: MismatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key notin (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys cannot be set when labelSelector isn't set.
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 256
                                      type: array
                                    namespaceSelector:
                                      description: A label query over the set of namespaces that the term applies to. The term is applied to the union of the namespaces selected by this field and the ones listed in the namespaces field. null selector and null or empty namespaces list means "this pod's namespace". An empty selector ({}) matches all namespaces.
                                      properties:
                                        matchExpressions:
                                          description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                          items:
                                            description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                            properties:
                                              key:
                                                description: key is the label key that the selector applies to.
                                                maxLength: 1024
                                                type: string
                                              operator:
                                                description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                                maxLength: 1024
                                                type: string
                                              values:
                                                description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                                items:
                                                  maxLength: 1024
                                                  type: string
                                                maxItems: 256
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          maxItems: 256
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            maxLength: 1024
                                            type: string
                                          description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                          maxProperties: 64
                                          type: object
                                      type: object
                                    namespaces:
                                      description: namespaces specifies a static list of namespace names that the term applies to. The term is applied to the union of the namespaces listed in this field and the ones selected by namespaceSelector. null or empty namespaces list and null namespaceSelector means "this pod's namespace".
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 256
                                      type: array
                                    topologyKey:
                                      description: This pod should be co-located (affinity) or not co-located (anti-affinity) with the pods matching the labelSelector in the specified namespaces, where co-located is defined as running on a node whose value of the label with key topologyKey matches that of any node on which any of the selected pods is running. Empty topologyKey is not allowed.
                                      maxLength: 1024
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  description: weight associated with matching the corresponding podAffinityTerm, in the range 1-100.
                                  format: int32
                                  maximum: 2147483647
                                  minimum: -2147483647
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            maxItems: 256
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: If the affinity requirements specified by this field are not met at scheduling time, the pod will not be scheduled onto the node. If the affinity requirements specified by this field cease to be met at some point during pod execution (e.g. due to a pod label update), the system may or may not try to eventually evict the pod from its node. When there are multiple elements, the lists of nodes corresponding to each podAffinityTerm are intersected, i.e. all terms must be satisfied.
                            items:
                              description: Defines a set of pods (namely those matching the labelSelector relative to the given namespace(s)) that this pod should be co-located (affinity) or not co-located (anti-affinity) with, where co-located is defined as running on a node whose value of the label with key <topologyKey> matches that of any node on which a pod of the set of pods is running
                              properties:
                                labelSelector:
                                  description: A label query over a set of resources, in this case pods. If it's null, this PodAffinityTerm matches with no Pods.
                                  properties:
                                    matchExpressions:
                                      description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                      items:
                                        description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            maxLength: 1024
                                            type: string
                                          operator:
                                            description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                            maxLength: 1024
                                            type: string
                                          values:
                                            description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              maxLength: 1024
                                              type: string
                                            maxItems: 256
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      maxItems: 256
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        maxLength: 1024
                                        type: string
                                      description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                      maxProperties: 64
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  description: MatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key in (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be set when labelSelector isn't set.
                                  items:
                                    maxLength: 1024
                                    type: string
                                  maxItems: 256
                                  type: array
                                mismatchLabelKeys:
                                  description: MismatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key notin (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys cannot be set when labelSelector isn't set.
                                  items:
                                    maxLength: 1024
                                    type: string
                                  maxItems: 256
                                  type: array
                                namespaceSelector:
                                  description: A label query over the set of namespaces that the term applies to. The term is applied to the union of the namespaces selected by this field and the ones listed in the namespaces field. null selector and null or empty namespaces list means "this pod's namespace". An empty selector ({}) matches all namespaces.
                                  properties:
                                    matchExpressions:
                                      description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                      items:
                                        description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            maxLength: 1024
                                            type: string
                                          operator:
                                            description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                            maxLength: 1024
                                            type: string
                                          values:
                                            description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              maxLength: 1024
                                              type: string
                                            maxItems: 256
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      maxItems: 256
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        maxLength: 1024
                                        type: string
                                      description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                      maxProperties: 64
                                      type: object
                                  type: object
                                namespaces:
                                  description: namespaces specifies a static list of namespace names that the term applies to. The term is applied to the union of the namespaces listed in this field and the ones selected by namespaceSelector. null or empty namespaces list and null namespaceSelector means "this pod's namespace".
                                  items:
                                    maxLength: 1024
                                    type: string
                                  maxItems: 256
                                  type: array
                                topologyKey:
                                  description: This pod should be co-located (affinity) or not co-located (anti-affinity) with the pods matching the labelSelector in the specified namespaces, where co-located is defined as running on a node whose value of the label with key topologyKey matches that of any node on which any of the selected pods is running. Empty topologyKey is not allowed.
                                  maxLength: 1024
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            maxItems: 256
                            type: array
                        type: object
                      podAntiAffinity:
                        description: Describes pod anti-affinity scheduling rules (e.g. avoid putting this pod in the same node, zone, etc. as some other pod(s)).
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: The scheduler will prefer to schedule pods to nodes that satisfy the anti-affinity expressions specified by this field, but it may choose a node that violates one or more of the expressions. The node that is most preferred is the one with the greatest sum of weights, i.e. for each node that meets all of the scheduling requirements (resource request, requiredDuringScheduling anti-affinity expressions, etc.), compute a sum by iterating through the elements of this field and adding "weight" to the sum if the node has pods which matches the corresponding podAffinityTerm; the node(s) with the highest sum are the most preferred.
                            items:
                              description: The weights of all of the matched WeightedPodAffinityTerm fields are added per-node to find the most preferred node(s)
                              properties:
                                podAffinityTerm:
                                  description: Required. A pod affinity term, associated with the corresponding weight.
                                  properties:
                                    labelSelector:
                                      description: A label query over a set of resources, in this case pods. If it's null, this PodAffinityTerm matches with no Pods.
                                      properties:
                                        matchExpressions:
                                          description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                          items:
                                            description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                            properties:
                                              key:
                                                description: key is the label key that the selector applies to.
                                                maxLength: 1024
                                                type: string
                                              operator:
                                                description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                                maxLength: 1024
                                                type: string
                                              values:
                                                description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                                items:
                                                  maxLength: 1024
                                                  type: string
                                                maxItems: 256
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          maxItems: 256
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            maxLength: 1024
                                            type: string
                                          description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                          maxProperties: 64
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      description: MatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key in (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be set when labelSelector isn't set.
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 256
                                      type: array
                                    mismatchLabelKeys:
                                      description: MismatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key notin (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys cannot be set when labelSelector isn't set.
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 256
                                      type: array
                                    namespaceSelector:
                                      description: A label query over the set of namespaces that the term applies to. The term is applied to the union of the namespaces selected by this field and the ones listed in the namespaces field. null selector and null or empty namespaces list means "this pod's namespace". An empty selector ({}) matches all namespaces.
                                      properties:
                                        matchExpressions:
                                          description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                          items:
                                            description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                            properties:
                                              key:
                                                description: key is the label key that the selector applies to.
                                                maxLength: 1024
                                                type: string
                                              operator:
                                                description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                                maxLength: 1024
                                                type: string
                                              values:
                                                description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                                items:
                                                  maxLength: 1024
                                                  type: string
                                                maxItems: 256
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          maxItems: 256
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            maxLength: 1024
                                            type: string
                                          description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                          maxProperties: 64
                                          type: object
                                      type: object
                                    namespaces:
                                      description: namespaces specifies a static list of namespace names that the term applies to. The term is applied to the union of the namespaces listed in this field and the ones selected by namespaceSelector. null or empty namespaces list and null namespaceSelector means "this pod's namespace".
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 256
                                      type: array
                                    topologyKey:
                                      description: This pod should be co-located (affinity) or not co-located (anti-affinity) with the pods matching the labelSelector in the specified namespaces, where co-located is defined as running on a node whose value of the label with key topologyKey matches that of any node on which any of the selected pods is running. Empty topologyKey is not allowed.
                                      maxLength: 1024
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  description: weight associated with matching the corresponding podAffinityTerm, in the range 1-100.
                                  format: int32
                                  maximum: 2147483647
                                  minimum: -2147483647
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            maxItems: 256
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: If the anti-affinity requirements specified by this field are not met at scheduling time, the pod will not be scheduled onto the node. If the anti-affinity requirements specified by this field cease to be met at some point during pod execution (e.g. due to a pod label update), the system may or may not try to eventually evict the pod from its node. When there are multiple elements, the lists of nodes corresponding to each podAffinityTerm are intersected, i.e. all terms must be satisfied.
                            items:
                              description: Defines a set of pods (namely those matching the labelSelector relative to the given namespace(s)) that this pod should be co-located (affinity) or not co-located (anti-affinity) with, where co-located is defined as running on a node whose value of the label with key <topologyKey> matches that of any node on which a pod of the set of pods is running
                              properties:
                                labelSelector:
                                  description: A label query over a set of resources, in this case pods. If it's null, this PodAffinityTerm matches with no Pods.
                                  properties:
                                    matchExpressions:
                                      description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                      items:
                                        description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            maxLength: 1024
                                            type: string
                                          operator:
                                            description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                            maxLength: 1024
                                            type: string
                                          values:
                                            description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              maxLength: 1024
                                              type: string
                                            maxItems: 256
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      maxItems: 256
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        maxLength: 1024
                                        type: string
                                      description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                      maxProperties: 64
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  description: MatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key in (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be set when labelSelector isn't set.
                                  items:
                                    maxLength: 1024
                                    type: string
                                  maxItems: 256
                                  type: array
                                mismatchLabelKeys:
                                  description: MismatchLabelKeys is a set of pod label keys to select which pods will be taken into consideration. The keys are used to lookup values from the incoming pod labels, those key-value labels are merged with `labelSelector` as `key notin (value)` to select the group of existing pods which pods will be taken into consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod labels will be ignored. The default value is empty. The same key is forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys cannot be set when labelSelector isn't set.
                                  items:
                                    maxLength: 1024
                                    type: string
                                  maxItems: 256
                                  type: array
                                namespaceSelector:
                                  description: A label query over the set of namespaces that the term applies to. The term is applied to the union of the namespaces selected by this field and the ones listed in the namespaces field. null selector and null or empty namespaces list means "this pod's namespace". An empty selector ({}) matches all namespaces.
                                  properties:
                                    matchExpressions:
                                      description: matchExpressions is a list of label selector requirements. The requirements are ANDed.
                                      items:
                                        description: A label selector requirement is a selector that contains values, a key, and an operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            maxLength: 1024
                                            type: string
                                          operator:
                                            description: operator represents a key's relationship to a set of values. Valid operators are In, NotIn, Exists and DoesNotExist.
                                            maxLength: 1024
                                            type: string
                                          values:
                                            description: values is an array of string values. If the operator is In or NotIn, the values array must be non-empty. If the operator is Exists or DoesNotExist, the values array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              maxLength: 1024
                                              type: string
                                            maxItems: 256
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      maxItems: 256
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        maxLength: 1024
                                        type: string
                                      description: matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels map is equivalent to an element of matchExpressions, whose key field is "key", the operator is "In", and the values array contains only "value". The requirements are ANDed.
                                      maxProperties: 64
                                      type: object
                                  type: object
                                namespaces:
                                  description: namespaces specifies a static list of namespace names that the term applies to. The term is applied to the union of the namespaces listed in this field and the ones selected by namespaceSelector. null or empty namespaces list and null namespaceSelector means "this pod's namespace".
                                  items:
                                    maxLength: 1024
                                    type: string
                                  maxItems: 256
                                  type: array
                                topologyKey:
                                  description: This pod should be co-located (affinity) or not co-located (anti-affinity) with the pods matching the labelSelector in the specified namespaces, where co-located is defined as running on a node whose value of the label with key topologyKey matches that of any node on which any of the selected pods is running. Empty topologyKey is not allowed.
                                  maxLength: 1024
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            maxItems: 256
                            type: array
                        type: object
                    type: object
                  nodeSelector:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    description: Labels that a node must have, at most 32. Default none. May change.
                    maxProperties: 32
                    type: object
                  priorityClassName:
                    description: |-
                      Priority class of the members' pods, at most 253 characters. Default: the cluster's default.
                      May change.
                    maxLength: 253
                    minLength: 1
                    type: string
                  spread:
                    default: Soft
                    description: |-
                      Soft (default): members spread over nodes and zones, and share one only when they must. Required: no two
                      members share a node, and a member without a free node stays Pending. If all nodes have a zone label and the
                      operator may read nodes, the numbers of members in any two zones also differ by at most one. May change.
                    enum:
                    - Soft
                    - Required
                    type: string
                  tolerations:
                    description: |-
                      Taints that members tolerate in addition to not-ready and unreachable, which they always tolerate; at most
                      32. Default none. May change.
                    items:
                      description: The pod this Toleration is attached to tolerates any taint that matches the triple <key,value,effect> using the matching operator <operator>.
                      properties:
                        effect:
                          description: Effect indicates the taint effect to match. Empty means match all taint effects. When specified, allowed values are NoSchedule, PreferNoSchedule and NoExecute.
                          maxLength: 1024
                          type: string
                        key:
                          description: Key is the taint key that the toleration applies to. Empty means match all taint keys. If the key is empty, operator must be Exists; this combination means to match all values and all keys.
                          maxLength: 1024
                          type: string
                        operator:
                          description: Operator represents a key's relationship to the value. Valid operators are Exists and Equal. Defaults to Equal. Exists is equivalent to wildcard for value, so that a pod can tolerate all taints of a particular category.
                          maxLength: 1024
                          type: string
                        tolerationSeconds:
                          description: TolerationSeconds represents the period of time the toleration (which must be of effect NoExecute, otherwise this field is ignored) tolerates the taint. By default, it is not set, which means tolerate the taint forever (do not evict). Zero and negative values will be treated as 0 (evict immediately) by the system.
                          format: int64
                          maximum: 9007199254740991
                          minimum: -9007199254740991
                          type: integer
                        value:
                          description: Value is the taint value the toleration matches to. If the operator is Exists, the value should be empty, otherwise just a regular string.
                          maxLength: 1024
                          type: string
                      type: object
                    maxItems: 32
                    type: array
                type: object
              service:
                default: {}
                description: 'The Service for clients. Default: a ClusterIP, reachable from inside Kubernetes.'
                properties:
                  annotations:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    description: |-
                      Annotations of the Service for clients, for example for the load balancer: at most 64 of at most 1024
                      characters, none of them under `taskstore.dev/`. Default none. May change; annotations that others have set
                      stay.
                    maxProperties: 64
                    type: object
                  labels:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    description: |-
                      Labels of the Services, the one for clients and the headless one of the members: at most 64, none of them under
                      `taskstore.dev/`. Default none. May change; labels that others have set stay.
                    maxProperties: 64
                    type: object
                  type:
                    default: ClusterIP
                    description: |-
                      ClusterIP (default): only from inside Kubernetes. NodePort: also on a port of every node. LoadBalancer: also
                      through a load balancer, where something provides one. For clients outside, `tls.hostNames` puts the names that
                      they use into the certificate. May change.
                    enum:
                    - ClusterIP
                    - NodePort
                    - LoadBalancer
                    type: string
                type: object
              serviceAccountName:
                description: |-
                  ServiceAccount in the same namespace that the members' pods run as, at most 253 characters: for example one
                  with access to a bucket. Its token is not mounted. A ServiceAccount named in `template` takes precedence.
                  Default: a ServiceAccount without any rights, created for the cluster. May change: the pods of running
                  members are recreated one at a time, the leader last.
                maxLength: 253
                minLength: 1
                type: string
              storage:
                default: {}
                description: 'The volume of each member. Default: 10Gi of the default storage class, never deleted by the operator.'
                properties:
                  accessMode:
                    default: ReadWriteOnce
                    description: |-
                      The access mode of the volumes: ReadWriteOnce (default) or ReadWriteOncePod, with which the API server refuses
                      a second pod on the volume. May change until the store has begun.
                    enum:
                    - ReadWriteOnce
                    - ReadWriteOncePod
                    type: string
                  className:
                    description: |-
                      Storage class of the volumes, at most 253 characters. Default: the cluster's default class.
                      May change until the store has begun: after that, a volume cannot change its class.
                    maxLength: 253
                    minLength: 1
                    type: string
                  logBudget:
                    anyOf:
                    - type: integer
                    - type: string
                    default: 1Gi
                    description: |-
                      Disk space reserved for each member's Raft log when its volume is formatted. Default 1Gi, at least 256Mi.
                      May change until the store has begun.
                    maxLength: 64
                    minimum: 0
                    pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                  size:
                    anyOf:
                    - type: integer
                    - type: string
                    default: 10Gi
                    description: |-
                      Size of each volume. Default 10Gi; at least twice `logBudget` plus 512Mi. May only grow once the store has
                      begun: volumes are expanded while their members run if the storage class allows it; otherwise a condition says
                      what to do.
                    maxLength: 64
                    minimum: 0
                    pattern: ^\+?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$
                    x-kubernetes-int-or-string: true
                  whenDeleted:
                    default: Retain
                    description: |-
                      The policy for all volumes when the TaskStoreCluster is deleted: Retain (default), so that a new cluster
                      of the same name adopts them, or Delete. May change.
                    enum:
                    - Retain
                    - Delete
                    type: string
                  whenScaled:
                    default: Retain
                    description: |-
                      The policy for the volume of a member that was removed by a scale-in or a replacement: Retain (default) or
                      Delete. May change.
                    enum:
                    - Retain
                    - Delete
                    type: string
                type: object
              template:
                description: |-
                  The pod that each member runs in, together with containers of yours that reach the member on localhost.
                  Your containers run once per member and cannot be scaled on their own. Default: none, the member runs
                  alone. May change: the pods of running members are recreated one at a time, the leader last.
                properties:
                  metadata:
                    description: Labels and annotations of the pods.
                    properties:
                      annotations:
                        additionalProperties:
                          maxLength: 1024
                          type: string
                        description: |-
                          At most 64 annotations of at most 1024 characters, none under `taskstore.dev/`. Default none. May change:
                          the pods of running members are recreated one at a time, the leader last.
                        maxProperties: 64
                        type: object
                      labels:
                        additionalProperties:
                          maxLength: 1024
                          type: string
                        description: |-
                          At most 64 labels, none under `taskstore.dev/` and none that our Services select by. Default none.
                          May change: the pods of running members are recreated one at a time, the leader last.
                        maxProperties: 64
                        type: object
                    type: object
                  spec:
                    description: |-
                      The pod's spec, with all fields as in Kubernetes. No default: it must hold at least one container.
                      May change: the pods of running members are recreated one at a time, the leader last; if only images of
                      your containers change, only those containers restart. `serviceAccountName` replaces the members' own
                      ServiceAccount, and its token is mounted as you specify. Reserved for the member are: the container name
                      `taskstore`; the volume names `data`, `tls`, `taskstore-ca`, `taskstore-clients-ca`, `taskstore-backup`,
                      `taskstore-backup-keys` and `taskstore-backup-folder`, and `taskstore-tokens` with `access`; and the ports
                      7400 to 7403. Not allowed are hostNetwork, hostPID, nodeName, shareProcessNamespace, activeDeadlineSeconds,
                      hostname, subdomain, setHostnameAsFQDN, serviceAccount, a dnsPolicy other than ClusterFirst and a
                      restartPolicy other than Always.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                required:
                - spec
                type: object
              tls:
                default: {}
                description: |-
                  TLS of the client port. Default: certificates of the cluster's own CA. Members and the operator always use
                  mutual TLS with that CA among themselves, whatever is set here.
                properties:
                  clientCaSecretName:
                    description: |-
                      Secret in the same namespace whose `ca.crt` holds the CAs of clients, at most 253 characters: the client
                      port serves only clients whose certificate one of them has signed. It may be the Secret of `secretName`,
                      and may be renewed: when a CA is removed from it, all connections are closed and clients that are still
                      trusted reconnect. Default: every client that reaches the port is served. May change, which restarts the
                      members one at a time; images older than this field cannot start with it.
                    maxLength: 253
                    minLength: 1
                    type: string
                  hostNames:
                    description: |-
                      Further host names and IP addresses that clients use, for example from outside: at most 32. They are added to
                      the certificate that the operator signs, not to one of `secretName`. Default none. May change: the certificate
                      is renewed, and nothing restarts.
                    items:
                      maxLength: 253
                      minLength: 1
                      pattern: ^(\*\.)?[0-9A-Za-z:]([0-9A-Za-z.:-]*[0-9A-Za-z:])?$
                      type: string
                    maxItems: 32
                    type: array
                  rotate:
                    description: |-
                      Any text of 1 to 64 characters, like a date and a reason. A new text replaces the cluster's own CA, for
                      example after its key has leaked. Nothing restarts, and `status.tls.rotated` repeats the text once the old
                      CA is no longer trusted. Default none: the operator replaces the CA long before it expires. May change.
                    maxLength: 64
                    minLength: 1
                    type: string
                  secretName:
                    description: |-
                      Secret of type kubernetes.io/tls in the same namespace (`tls.crt`, `tls.key`, and `ca.crt` for clients), at
                      most 253 characters. cert-manager may fill it. Default: the operator signs the certificate with the
                      cluster's own CA and publishes the CA in the ConfigMap `<cluster>-ca`. May change. The Secrets that the
                      operator creates for this cluster are not allowed here.
                    maxLength: 253
                    minLength: 1
                    type: string
                type: object
              userIds:
                description: |-
                  User and group that members run as. Fixed (default): 65532 for both. Assigned: the pods name none, and the
                  namespace's policy assigns them, as on OpenShift. May change: the pods of running members are recreated one
                  at a time, the leader last.
                enum:
                - Fixed
                - Assigned
                type: string
            type: object
            x-kubernetes-validations:
            - fieldPath: .replicas
              message: 'replicas must be 1, 3, 5 or 7: an even number of voters survives no more failures than the odd number below it'
              rule: self.replicas in [0, 1, 3, 5, 7]
            - fieldPath: .replicas
              message: 'replicas must not be 0: to stop all members and keep their volumes, set spec.hibernated to true'
              rule: self.replicas != 0
            - fieldPath: .storage.logBudget
              message: 'storage.logBudget must be a quantity of at least 256Mi: a member''s log needs four segments of 64Mi'
              rule: isQuantity(string(self.storage.logBudget)) && quantity(string(self.storage.logBudget)).compareTo(quantity('256Mi')) >= 0
            - fieldPath: .storage.size
              message: 'storage.size must be a quantity of at least twice storage.logBudget plus 512Mi: snapshots need as much space as the log, and the state on disk needs the rest'
              rule: isQuantity(string(self.storage.size)) && (!isQuantity(string(self.storage.logBudget)) || quantity(string(self.storage.size)).compareTo(quantity(string(self.storage.logBudget)).add(quantity(string(self.storage.logBudget))).add(quantity('512Mi'))) >= 0)
            - fieldPath: .restoredBy
              message: 'restoredBy may not change: it only applies when a cluster first starts'
              rule: has(self.restoredBy) == has(oldSelf.restoredBy) && (!has(self.restoredBy) || self.restoredBy == oldSelf.restoredBy)
            - fieldPath: .recovery.fromClaims
              message: 'recovery.fromClaims is not allowed with restoredBy: a store begins with volumes or with a backup'
              rule: '!has(self.restoredBy) || !has(self.recovery.fromClaims) || size(self.recovery.fromClaims) == 0'
            - fieldPath: .backup.drillEvery
              message: backup.drillEvery must be hours, minutes and seconds like 30m or 24h, from 1m to 8760h
              rule: '!has(self.backup) || (self.backup.drillEvery.matches(''^([0-9]{1,5}h)?([0-9]{1,5}m)?([0-9]{1,5}s)?$'') && duration(self.backup.drillEvery) >= duration(''1m'') && duration(self.backup.drillEvery) <= duration(''8760h''))'
            - fieldPath: .replacement.after
              message: 'replacement.after must be hours, minutes and seconds like 90s or 1h30m, from 10s to 24h: in a shorter time, a restart would count as a loss'
              rule: self.replacement.after != '' && self.replacement.after.matches('^([0-9]{1,5}h)?([0-9]{1,5}m)?([0-9]{1,5}s)?$') && duration(self.replacement.after) >= duration('10s') && duration(self.replacement.after) <= duration('24h')
            - fieldPath: .replacement.maxPerHour
              message: replacement.maxPerHour must be 1 to 10
              rule: self.replacement.maxPerHour >= 1 && self.replacement.maxPerHour <= 10
            - fieldPath: .resources.requests
              message: 'resources.requests: memory must not be above resources.limits'
              rule: '!has(self.resources.requests.memory) || !has(self.resources.limits) || !has(self.resources.limits.memory) || !isQuantity(string(self.resources.requests.memory)) || !isQuantity(string(self.resources.limits.memory)) || quantity(string(self.resources.requests.memory)).compareTo(quantity(string(self.resources.limits.memory))) <= 0'
            - fieldPath: .resources.requests
              message: 'resources.requests: ephemeral-storage must not be above resources.limits'
              rule: '!has(self.resources.requests.ephemeral__dash__storage) || !has(self.resources.limits) || !has(self.resources.limits.ephemeral__dash__storage) || !isQuantity(string(self.resources.requests.ephemeral__dash__storage)) || !isQuantity(string(self.resources.limits.ephemeral__dash__storage)) || quantity(string(self.resources.requests.ephemeral__dash__storage)).compareTo(quantity(string(self.resources.limits.ephemeral__dash__storage))) <= 0'
            - fieldPath: .backup.destination.url
              message: backup.destination.url must be s3://bucket/prefix, gs://bucket/prefix, azure://container/prefix or file:///backups/folder
              rule: '!has(self.backup) || self.backup.destination.url.matches(''^((s3|gs|azure)://(.|\n)+|file:///backups(/[0-9A-Za-z_-][0-9A-Za-z._-]*)*)$'')'
            - fieldPath: .backup.destination.account
              message: backup.destination.account is required for azure://, unless the Secret in credentials names the account, and for nothing else
              rule: '!has(self.backup) || (self.backup.destination.url.startsWith(''azure://'') ? has(self.backup.destination.account) || has(self.backup.destination.credentials) : !has(self.backup.destination.account))'
            - fieldPath: .backup.destination.volumeClaim
              message: backup.destination.volumeClaim is required for file:// and for nothing else
              rule: '!has(self.backup) || has(self.backup.destination.volumeClaim) == self.backup.destination.url.startsWith(''file://'')'
            - fieldPath: .backup.destination.endpoint
              message: backup.destination.endpoint must be http:// or https://, a host and a port, and is not allowed for file:///
              rule: '!has(self.backup) || !has(self.backup.destination.endpoint) || (self.backup.destination.endpoint.matches(''^https?://[^/?#@]+/?$'') && !self.backup.destination.url.startsWith(''file://''))'
            - fieldPath: .backup.destination.encryptionKeys
              message: 'backup.destination.encryptionKeys must be another Secret than credentials: each of its values is a key'
              rule: '!has(self.backup) || !has(self.backup.destination.encryptionKeys) || !has(self.backup.destination.credentials) || self.backup.destination.encryptionKeys.name != self.backup.destination.credentials.name'
            - fieldPath: .backup.schedule
              message: 'backup.schedule must be five fields, like 0 3 * * *: minute 0-59, hour 0-23, day of month 1-31, month 1-12 or JAN-DEC, day of week 0-7 or SUN-SAT; a range runs upwards, and some day must be like that'
              rule: '!has(self.backup) || (self.backup.schedule.matches(''^[[:space:]]*(([*]|0*[0-5]?[0-9](-0*[0-5]?[0-9])?)(/0*([1-9]|[1-5][0-9]))?)(,(([*]|0*[0-5]?[0-9](-0*[0-5]?[0-9])?)(/0*([1-9]|[1-5][0-9]))?))*[[:space:]]+(([*]|0*(1?[0-9]|2[0-3])(-0*(1?[0-9]|2[0-3]))?)(/0*([1-9]|1[0-9]|2[0-3]))?)(,(([*]|0*(1?[0-9]|2[0-3])(-0*(1?[0-9]|2[0-3]))?)(/0*([1-9]|1[0-9]|2[0-3]))?))*[[:space:]]+(([*]|0*([1-9]|[12][0-9]|3[01])(-0*([1-9]|[12][0-9]|3[01]))?)(/0*([1-9]|[12][0-9]|3[01]))?|L|0*([1-9]|[12][0-9]|3[01])W)(,(([*]|0*([1-9]|[12][0-9]|3[01])(-0*([1-9]|[12][0-9]|3[01]))?)(/0*([1-9]|[12][0-9]|3[01]))?|L|0*([1-9]|[12][0-9]|3[01])W))*[[:space:]]+(([*]|(0*([1-9]|1[0-2])|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec))(-(0*([1-9]|1[0-2])|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)))?)(/0*([1-9]|1[0-2]))?)(,(([*]|(0*([1-9]|1[0-2])|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec))(-(0*([1-9]|1[0-2])|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)))?)(/0*([1-9]|1[0-2]))?))*[[:space:]]+(([*]|(0*[0-7]|(?i:sun|mon|tue|wed|thu|fri|sat))(-(0*[0-7]|(?i:sun|mon|tue|wed|thu|fri|sat)))?)(/0*[1-7])?|(0*[0-7]|(?i:sun|mon|tue|wed|thu|fri|sat))(L|#0*[1-5]))(,(([*]|(0*[0-7]|(?i:sun|mon|tue|wed|thu|fri|sat))(-(0*[0-7]|(?i:sun|mon|tue|wed|thu|fri|sat)))?)(/0*[1-7])?|(0*[0-7]|(?i:sun|mon|tue|wed|thu|fri|sat))(L|#0*[1-5])))*[[:space:]]*$'') && !self.backup.schedule.matches(''(?i)(^|[,[:space:]])(0*([1-9][0-9]-0*[0-9]|2[0-9]-0*[1-1][0-9]|3[0-9]-0*[1-2][0-9]|4[0-9]-0*[1-3][0-9]|5[0-9]-0*[1-4][0-9]|1-0*[0-0]|2-0*[0-1]|3-0*[0-2]|4-0*[0-3]|5-0*[0-4]|6-0*[0-5]|7-0*[0-6]|8-0*[0-7]|9-0*[0-8]|11-0*1[0-0]|12-0*1[0-1]|13-0*1[0-2]|14-0*1[0-3]|15-0*1[0-4]|16-0*1[0-5]|17-0*1[0-6]|18-0*1[0-7]|19-0*1[0-8]|21-0*2[0-0]|22-0*2[0-1]|23-0*2[0-2]|24-0*2[0-3]|25-0*2[0-4]|26-0*2[0-5]|27-0*2[0-6]|28-0*2[0-7]|29-0*2[0-8]|31-0*3[0-0]|32-0*3[0-1]|33-0*3[0-2]|34-0*3[0-3]|35-0*3[0-4]|36-0*3[0-5]|37-0*3[0-6]|38-0*3[0-7]|39-0*3[0-8]|41-0*4[0-0]|42-0*4[0-1]|43-0*4[0-2]|44-0*4[0-3]|45-0*4[0-4]|46-0*4[0-5]|47-0*4[0-6]|48-0*4[0-7]|49-0*4[0-8]|51-0*5[0-0]|52-0*5[0-1]|53-0*5[0-2]|54-0*5[0-3]|55-0*5[0-4]|56-0*5[0-5]|57-0*5[0-6]|58-0*5[0-7]|59-0*5[0-8])|feb-(jan)|mar-(jan|feb)|apr-(jan|feb|mar)|may-(jan|feb|mar|apr)|jun-(jan|feb|mar|apr|may)|jul-(jan|feb|mar|apr|may|jun)|aug-(jan|feb|mar|apr|may|jun|jul)|sep-(jan|feb|mar|apr|may|jun|jul|aug)|oct-(jan|feb|mar|apr|may|jun|jul|aug|sep)|nov-(jan|feb|mar|apr|may|jun|jul|aug|sep|oct)|dec-(jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov)|mon-(sun)|tue-(sun|mon)|wed-(sun|mon|tue)|thu-(sun|mon|tue|wed)|fri-(sun|mon|tue|wed|thu)|sat-(sun|mon|tue|wed|thu|fri))([,/[:space:]]|$)''))'
            - fieldPath: .backup.timeZone
              message: backup.timeZone must be a name of the IANA database, like Europe/Berlin or UTC
              rule: '!has(self.backup) || self.backup.timeZone.matches(''(?i)^(Africa/(Abidjan|Accra|Addis_Ababa|Algiers|Asmara|Asmera|Bamako|Bangui|Banjul|Bissau|Blantyre|Brazzaville|Bujumbura|Cairo|Casablanca|Ceuta|Conakry|Dakar|Dar_es_Salaam|Djibouti|Douala|El_Aaiun|Freetown|Gaborone|Harare|Johannesburg|Juba|Kampala|Khartoum|Kigali|Kinshasa|Lagos|Libreville|Lome|Luanda|Lubumbashi|Lusaka|Malabo|Maputo|Maseru|Mbabane|Mogadishu|Monrovia|Nairobi|Ndjamena|Niamey|Nouakchott|Ouagadougou|Porto-Novo|Sao_Tome|Timbuktu|Tripoli|Tunis|Windhoek)|America/(Adak|Anchorage|Anguilla|Antigua|Araguaina|Argentina/Buenos_Aires|Argentina/Catamarca|Argentina/ComodRivadavia|Argentina/Cordoba|Argentina/Jujuy|Argentina/La_Rioja|Argentina/Mendoza|Argentina/Rio_Gallegos|Argentina/Salta|Argentina/San_Juan|Argentina/San_Luis|Argentina/Tucuman|Argentina/Ushuaia|Aruba|Asuncion|Atikokan|Atka|Bahia|Bahia_Banderas|Barbados|Belem|Belize|Blanc-Sablon|Boa_Vista|Bogota|Boise|Buenos_Aires|Cambridge_Bay|Campo_Grande|Cancun|Caracas|Catamarca|Cayenne|Cayman|Chicago|Chihuahua|Ciudad_Juarez|Coral_Harbour|Cordoba|Costa_Rica|Coyhaique|Creston|Cuiaba|Curacao|Danmarkshavn|Dawson|Dawson_Creek|Denver|Detroit|Dominica|Edmonton|Eirunepe|El_Salvador|Ensenada|Fort_Nelson|Fort_Wayne|Fortaleza|Glace_Bay|Godthab|Goose_Bay|Grand_Turk|Grenada|Guadeloupe|Guatemala|Guayaquil|Guyana|Halifax|Havana|Hermosillo|Indiana/Indianapolis|Indiana/Knox|Indiana/Marengo|Indiana/Petersburg|Indiana/Tell_City|Indiana/Vevay|Indiana/Vincennes|Indiana/Winamac|Indianapolis|Inuvik|Iqaluit|Jamaica|Jujuy|Juneau|Kentucky/Louisville|Kentucky/Monticello|Knox_IN|Kralendijk|La_Paz|Lima|Los_Angeles|Louisville|Lower_Princes|Maceio|Managua|Manaus|Marigot|Martinique|Matamoros|Mazatlan|Mendoza|Menominee|Merida|Metlakatla|Mexico_City|Miquelon|Moncton|Monterrey|Montevideo|Montreal|Montserrat|Nassau|New_York|Nipigon|Nome|Noronha|North_Dakota/Beulah|North_Dakota/Center|North_Dakota/New_Salem|Nuuk|Ojinaga|Panama|Pangnirtung|Paramaribo|Phoenix|Port-au-Prince|Port_of_Spain|Porto_Acre|Porto_Velho|Puerto_Rico|Punta_Arenas|Rainy_River|Rankin_Inlet|Recife|Regina|Resolute|Rio_Branco|Rosario|Santa_Isabel|Santarem|Santiago|Santo_Domingo|Sao_Paulo|Scoresbysund|Shiprock|Sitka|St_Barthelemy|St_Johns|St_Kitts|St_Lucia|St_Thomas|St_Vincent|Swift_Current|Tegucigalpa|Thule|Thunder_Bay|Tijuana|Toronto|Tortola|Vancouver|Virgin|Whitehorse|Winnipeg|Yakutat|Yellowknife)|Antarctica/(Casey|Davis|DumontDUrville|Macquarie|Mawson|McMurdo|Palmer|Rothera|South_Pole|Syowa|Troll|Vostok)|Arctic/(Longyearbyen)|Asia/(Aden|Almaty|Amman|Anadyr|Aqtau|Aqtobe|Ashgabat|Ashkhabad|Atyrau|Baghdad|Bahrain|Baku|Bangkok|Barnaul|Beirut|Bishkek|Brunei|Calcutta|Chita|Choibalsan|Chongqing|Chungking|Colombo|Dacca|Damascus|Dhaka|Dili|Dubai|Dushanbe|Famagusta|Gaza|Harbin|Hebron|Ho_Chi_Minh|Hong_Kong|Hovd|Irkutsk|Istanbul|Jakarta|Jayapura|Jerusalem|Kabul|Kamchatka|Karachi|Kashgar|Kathmandu|Katmandu|Khandyga|Kolkata|Krasnoyarsk|Kuala_Lumpur|Kuching|Kuwait|Macao|Macau|Magadan|Makassar|Manila|Muscat|Nicosia|Novokuznetsk|Novosibirsk|Omsk|Oral|Phnom_Penh|Pontianak|Pyongyang|Qatar|Qostanay|Qyzylorda|Rangoon|Riyadh|Saigon|Sakhalin|Samarkand|Seoul|Shanghai|Singapore|Srednekolymsk|Taipei|Tashkent|Tbilisi|Tehran|Tel_Aviv|Thimbu|Thimphu|Tokyo|Tomsk|Ujung_Pandang|Ulaanbaatar|Ulan_Bator|Urumqi|Ust-Nera|Vientiane|Vladivostok|Yakutsk|Yangon|Yekaterinburg|Yerevan)|Atlantic/(Azores|Bermuda|Canary|Cape_Verde|Faeroe|Faroe|Jan_Mayen|Madeira|Reykjavik|South_Georgia|St_Helena|Stanley)|Australia/(ACT|Adelaide|Brisbane|Broken_Hill|Canberra|Currie|Darwin|Eucla|Hobart|LHI|Lindeman|Lord_Howe|Melbourne|North|NSW|Perth|Queensland|South|Sydney|Tasmania|Victoria|West|Yancowinna)|Brazil/(Acre|DeNoronha|East|West)|Canada/(Atlantic|Central|Eastern|Mountain|Newfoundland|Pacific|Saskatchewan|Yukon)|Chile/(Continental|EasterIsland)|Etc/(GMT|GMT[+]0|GMT[+]1|GMT[+]10|GMT[+]11|GMT[+]12|GMT[+]2|GMT[+]3|GMT[+]4|GMT[+]5|GMT[+]6|GMT[+]7|GMT[+]8|GMT[+]9|GMT-0|GMT-1|GMT-10|GMT-11|GMT-12|GMT-13|GMT-14|GMT-2|GMT-3|GMT-4|GMT-5|GMT-6|GMT-7|GMT-8|GMT-9|GMT0|Greenwich|UCT|Universal|UTC|Zulu)|Europe/(Amsterdam|Andorra|Astrakhan|Athens|Belfast|Belgrade|Berlin|Bratislava|Brussels|Bucharest|Budapest|Busingen|Chisinau|Copenhagen|Dublin|Gibraltar|Guernsey|Helsinki|Isle_of_Man|Istanbul|Jersey|Kaliningrad|Kiev|Kirov|Kyiv|Lisbon|Ljubljana|London|Luxembourg|Madrid|Malta|Mariehamn|Minsk|Monaco|Moscow|Nicosia|Oslo|Paris|Podgorica|Prague|Riga|Rome|Samara|San_Marino|Sarajevo|Saratov|Simferopol|Skopje|Sofia|Stockholm|Tallinn|Tirane|Tiraspol|Ulyanovsk|Uzhgorod|Vaduz|Vatican|Vienna|Vilnius|Volgograd|Warsaw|Zagreb|Zaporozhye|Zurich)|Indian/(Antananarivo|Chagos|Christmas|Cocos|Comoro|Kerguelen|Mahe|Maldives|Mauritius|Mayotte|Reunion)|Mexico/(BajaNorte|BajaSur|General)|Pacific/(Apia|Auckland|Bougainville|Chatham|Chuuk|Easter|Efate|Enderbury|Fakaofo|Fiji|Funafuti|Galapagos|Gambier|Guadalcanal|Guam|Honolulu|Johnston|Kanton|Kiritimati|Kosrae|Kwajalein|Majuro|Marquesas|Midway|Nauru|Niue|Norfolk|Noumea|Pago_Pago|Palau|Pitcairn|Pohnpei|Ponape|Port_Moresby|Rarotonga|Saipan|Samoa|Tahiti|Tarawa|Tongatapu|Truk|Wake|Wallis|Yap)|US/(Alaska|Aleutian|Arizona|Central|East-Indiana|Eastern|Hawaii|Indiana-Starke|Michigan|Mountain|Pacific|Samoa)|CET|CST6CDT|Cuba|EET|Egypt|Eire|EST|EST5EDT|Factory|GB|GB-Eire|GMT|GMT[+]0|GMT-0|GMT0|Greenwich|Hongkong|HST|Iceland|Iran|Israel|Jamaica|Japan|Kwajalein|Libya|MET|MST|MST7MDT|Navajo|NZ|NZ-CHAT|Poland|Portugal|PRC|PST8PDT|ROC|ROK|Singapore|Turkey|UCT|Universal|UTC|W-SU|WET|Zulu)$'')'
            - fieldPath: .backup.keep.count
              message: backup.keep.count must be 1 to 1000
              rule: '!has(self.backup) || (self.backup.keep.count >= 1 && self.backup.keep.count <= 1000)'
            - fieldPath: .backup.keep.days
              message: backup.keep.days must be 1 to 3650
              rule: '!has(self.backup) || !has(self.backup.keep.days) || (self.backup.keep.days >= 1 && self.backup.keep.days <= 3650)'
            - fieldPath: .backup.bytesPerSecondMax
              message: backup.bytesPerSecondMax must be a quantity of at least 64Ki
              rule: '!has(self.backup) || !has(self.backup.bytesPerSecondMax) || (isQuantity(string(self.backup.bytesPerSecondMax)) && quantity(string(self.backup.bytesPerSecondMax)).compareTo(quantity(''64Ki'')) >= 0)'
          status:
            default:
              observedGeneration: -1
            description: What the operator last observed and did.
            properties:
              backup:
                description: State of the backups; absent without `spec.backup`.
                properties:
                  accepted:
                    description: Hash of the last destination that a member has checked and found to grant every right that backups need.
                    maxLength: 64
                    type: string
                  gaps:
                    description: Gaps in the shipped log between these two moments, oldest first.
                    items:
                      description: A gap in the shipped log. No restore can go to a moment between its ends.
                      properties:
                        from:
                          description: Time of the last log entry before the gap.
                          format: date-time
                          type: string
                        to:
                          description: Time of the backup at which log shipping restarted.
                          format: date-time
                          type: string
                      required:
                      - from
                      - to
                      type: object
                    maxItems: 10
                    type: array
                  lastDrill:
                    description: Result of the last drill.
                    properties:
                      about:
                        description: 'Which backups were restored: a short form of the destination and the folder in it.'
                        maxLength: 128
                        type: string
                      compared:
                        description: The older backup from which the log led to exactly the state of the newest one.
                        maxLength: 253
                        type: string
                      endedAt:
                        description: When the drill's pod ended.
                        format: date-time
                        type: string
                      gap:
                        description: The log object missing between the two newest backups, because of which they could not be compared.
                        maxLength: 2048
                        type: string
                      message:
                        description: Why the drill did not pass, with the faulty object in the bucket.
                        maxLength: 4096
                        type: string
                      outcome:
                        description: Passed, Failed or Interrupted. An interrupted drill says nothing about the backups.
                        enum:
                        - Passed
                        - Failed
                        - Interrupted
                        type: string
                      restorable:
                        description: What a restore would have produced at that moment.
                        properties:
                          backup:
                            description: The backup that was read.
                            maxLength: 253
                            type: string
                          claimed:
                            default: false
                            description: |-
                              Whether the bucket records this cluster's incarnation. If so, later restores from the bucket get a higher
                              incarnation, and higher lease tokens. False where the bucket is read-only.
                            type: boolean
                          logId:
                            description: The last log entry of that store that was restored.
                            properties:
                              index:
                                description: Position of the entry in the log.
                                format: int64
                                maximum: 9007199254740991
                                minimum: 0
                                type: integer
                              term:
                                description: Term of the leader that wrote the entry.
                                format: int64
                                maximum: 9007199254740991
                                minimum: 0
                                type: integer
                            required:
                            - index
                            - term
                            type: object
                          parent:
                            description: The store that was backed up.
                            properties:
                              clusterId:
                                description: |-
                                  Cluster id, as in `status.identity` of the TaskStoreCluster or in the output of `taskstore backup list`; at
                                  most 63 characters. No default. Never changes.
                                maxLength: 63
                                minLength: 1
                                pattern: ^[0-9A-Za-z-]+$
                                type: string
                              incarnation:
                                description: Incarnation, as shown in the same places. No default. Never changes.
                                format: int32
                                maximum: 65535
                                minimum: 1
                                type: integer
                            required:
                            - clusterId
                            - incarnation
                            type: object
                          restore:
                            description: Name of the TaskStoreRestore that took this cluster back in place. Absent for a cluster that was created by one.
                            maxLength: 253
                            type: string
                          restoredTo:
                            description: That store's time at this entry; later changes were not restored.
                            format: date-time
                            type: string
                          stateHash:
                            description: Hash of the state at this entry, before it was adapted to this cluster.
                            maxLength: 64
                            type: string
                          tasks:
                            description: Number of restored tasks.
                            format: int64
                            maximum: 9007199254740991
                            minimum: -9007199254740991
                            type: integer
                          upto:
                            description: The `spec.upto` of the TaskStoreRestore that created this cluster or took it back; absent if it had none.
                            properties:
                              index:
                                description: The last log entry to apply. Default none. Never changes.
                                format: int64
                                maximum: 9007199254740991
                                minimum: 1
                                type: integer
                              time:
                                description: |-
                                  Applies entries that were accepted up to this time, by the clocks of the store's leaders. Default none.
                                  Never changes.
                                format: date-time
                                pattern: ^[^.]*(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                                type: string
                            type: object
                        required:
                        - backup
                        - logId
                        - parent
                        - restoredTo
                        - stateHash
                        - tasks
                        type: object
                    required:
                    - about
                    - endedAt
                    - outcome
                    type: object
                  lastSuccess:
                    description: When the newest backup was completed.
                    format: date-time
                    type: string
                  lastVerified:
                    description: When the last successful drill ended. Only a complete restore sets it, never an upload alone.
                    format: date-time
                    type: string
                  lastVerifiedBackup:
                    description: The backup that the last successful drill restored. It is never pruned.
                    maxLength: 253
                    type: string
                  recoverableFrom:
                    description: |-
                      Start of the range in which a restore can go to any moment, except for `gaps`, while the log is shipped.
                      Without log shipping, only the backups themselves can be restored, by name. Data from before a recovery, a
                      restore in place or a change of destination stays in its own folder and can be restored from there.
                    format: date-time
                    type: string
                  recoverableTo:
                    description: The latest moment that a restore can go to, written at most once a minute.
                    format: date-time
                    type: string
                  scheduledUpTo:
                    description: Every scheduled run up to this moment was made or made up for.
                    format: date-time
                    type: string
                  shipper:
                    description: The member that ships the log; absent while no member is assigned.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  unshippedSince:
                    description: Since when the assigned members have failed to ship the log; absent while one ships it.
                    format: date-time
                    type: string
                type: object
              conditions:
                description: The state of the cluster as conditions, each with a type, a reason and a message.
                items:
                  description: Condition contains details for one aspect of the current state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: lastTransitionTime is the last time the condition transitioned from one status to another. This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: message is a human readable message indicating details about the transition. This may be an empty string.
                      maxLength: 4096
                      type: string
                    observedGeneration:
                      description: observedGeneration represents the .metadata.generation that the condition was set based upon. For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date with respect to the current state of the instance.
                      format: int64
                      maximum: 9007199254740991
                      minimum: -9007199254740991
                      type: integer
                    reason:
                      description: reason contains a programmatic identifier indicating the reason for the condition's last transition. Producers of specific condition types may define expected values and meanings for this field, and whether the values are considered a guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      maxLength: 1024
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      maxLength: 1024
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      maxLength: 1024
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              featureLevel:
                description: |-
                  Feature level of the store: the set of rules that all members apply. It rises once the version of every
                  member supports the next level, and never falls. Versions that do not support it cannot start on these
                  volumes.
                format: int64
                maximum: 9007199254740991
                minimum: 0
                type: integer
              identity:
                description: Identity of the cluster. Written once, before the store is first initialized.
                properties:
                  clusterId:
                    description: UID of the TaskStoreCluster that first initialized the store.
                    maxLength: 36
                    type: string
                  founders:
                    description: Member ids of the first voter set. `initialize` is called with exactly these.
                    items:
                      description: 'A member''s Raft id: incarnation · 2³² + number. Numbers only grow and are never reused.'
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    maxItems: 7
                    type: array
                  incarnation:
                    description: Starts at 1; rises with every restore and every recovery from a lost majority.
                    format: int32
                    maximum: 65535
                    minimum: 0
                    type: integer
                  initialized:
                    default: false
                    description: Whether `initialize` is known to have succeeded.
                    type: boolean
                required:
                - clusterId
                - founders
                - incarnation
                type: object
              leader:
                description: Pod of the current leader; absent while there is none.
                maxLength: 63
                type: string
              members:
                description: Every member that has a volume in use, ordered by id.
                items:
                  description: Status of one member.
                  properties:
                    health:
                      description: Health of the member, from its own report or the leader's.
                      enum:
                      - CaughtUp
                      - Lagging
                      - Unreachable
                      - Unknown
                      - Starting
                      - Damaged
                      - TooOld
                      - Blank
                      type: string
                    id:
                      description: 'Raft id: incarnation · 2³² + number; never reused.'
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    lostSince:
                      description: |-
                        Since when the member is continuously lost: the leader reports it as not alive, or its volume is missing.
                        Absent while the member is healthy, and while there is no leader to report.
                      format: date-time
                      type: string
                    node:
                      description: Node that the pod runs on, or last ran on.
                      maxLength: 253
                      type: string
                    pod:
                      description: |-
                        Name of the member's pod. Its volume claim has the same name, unless a recovery gave it another member's
                        volume.
                      maxLength: 63
                      type: string
                    pvcUid:
                      description: UID of the one volume that this member is bound to for life.
                      maxLength: 36
                      type: string
                    role:
                      description: 'Role in the configuration: Joining, Learner, Voter or Leaving.'
                      enum:
                      - Learner
                      - Voter
                      - Joining
                      - Leaving
                      type: string
                    since:
                      description: Since when role and health are unchanged.
                      format: date-time
                      type: string
                    version:
                      description: Version of TaskStore that the member last reported.
                      maxLength: 64
                      type: string
                    zone:
                      description: Zone of that node, from the pod's topology label; absent when there is none.
                      maxLength: 63
                      type: string
                  required:
                  - health
                  - id
                  - pod
                  - role
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - id
                x-kubernetes-list-type: map
              membership:
                description: Raft's committed configuration.
                properties:
                  joint:
                    description: The outgoing voter set during a joint change; empty otherwise.
                    items:
                      description: 'A member''s Raft id: incarnation · 2³² + number. Numbers only grow and are never reused.'
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    maxItems: 16
                    type: array
                  learners:
                    description: Members that receive the log and do not vote, ordered by id.
                    items:
                      description: 'A member''s Raft id: incarnation · 2³² + number. Numbers only grow and are never reused.'
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    maxItems: 16
                    type: array
                  logId:
                    description: Log position of this configuration; the next change is guarded by it.
                    properties:
                      index:
                        description: Position of the entry in the log.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                      term:
                        description: Term of the leader that wrote the entry.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                    required:
                    - index
                    - term
                    type: object
                  voters:
                    default: []
                    description: Members that vote, ordered by id.
                    items:
                      description: 'A member''s Raft id: incarnation · 2³² + number. Numbers only grow and are never reused.'
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    maxItems: 16
                    type: array
                required:
                - logId
                type: object
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                maximum: 9007199254740991
                minimum: -9007199254740991
                type: integer
              operation:
                description: The operation in flight; absent when there is none.
                properties:
                  deadline:
                    description: When the condition Progressing reports the operation as overdue. The operation still continues.
                    format: date-time
                    type: string
                  id:
                    description: Id of the operation. Member numbers are reserved under it, so a retry gets the same numbers again.
                    maxLength: 64
                    type: string
                  kind:
                    description: |-
                      Kind of operation: Bootstrap, Adopt, ScaleOut, ScaleIn, Replace, Rollout, Recover, Restore,
                      RestoreInPlace or RecoverClaims.
                    enum:
                    - Bootstrap
                    - Adopt
                    - ScaleOut
                    - ScaleIn
                    - Replace
                    - Rollout
                    - Recover
                    - Restore
                    - RestoreInPlace
                    - RecoverClaims
                    type: string
                  members:
                    description: The members that are added or removed; in a rollout, the one being restarted.
                    items:
                      description: 'A member''s Raft id: incarnation · 2³² + number. Numbers only grow and are never reused.'
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    maxItems: 16
                    type: array
                  replaces:
                    description: |-
                      In a Replace, the member that is replaced, because it is lost or shares its node with another voter.
                      In a Recover or RecoverClaims, the member whose volume the new member takes.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  restoreUid:
                    description: In a RestoreInPlace, the UID of the TaskStoreRestore that has ordered it.
                    maxLength: 36
                    type: string
                  startedAt:
                    description: When the operation was first recorded; a new operator does not reset it.
                    format: date-time
                    type: string
                  step:
                    description: The current step; the condition Progressing says what it waits for.
                    enum:
                    - Format
                    - Initialize
                    - Inspect
                    - Start
                    - Reserve
                    - CreateMembers
                    - AddLearners
                    - CatchUp
                    - CloseBudget
                    - Promote
                    - HandOver
                    - Remove
                    - Retire
                    - Restart
                    - Rejoin
                    - StopMembers
                    - Rewrite
                    - Fill
                    type: string
                required:
                - id
                - kind
                - startedAt
                - step
                type: object
              readyReplicas:
                default: 0
                description: Voters whose pod is Ready.
                format: int32
                maximum: 2147483647
                minimum: -2147483647
                type: integer
              recovery:
                description: |-
                  What is left after the loss of a majority, and the nonce to continue from it; absent while a leader is
                  known.
                properties:
                  lossBound:
                    description: An estimate, in words, of what is lost by continuing. It ignores the bucket, which may hold more.
                    maxLength: 512
                    type: string
                  missing:
                    description: Members of the configuration that do not answer or cannot read their disks, ordered by id.
                    items:
                      description: 'A member''s Raft id: incarnation · 2³² + number. Numbers only grow and are never reused.'
                      format: int64
                      maximum: 9007199254740991
                      minimum: 0
                      type: integer
                    maxItems: 16
                    type: array
                  nonce:
                    description: |-
                      The text that lets the cluster continue from `source` once it is set as `spec.recovery.acknowledge`. Absent
                      at first, so that members that only restart can come back.
                    maxLength: 64
                    type: string
                  since:
                    description: Since when a majority is continuously missing.
                    format: date-time
                    type: string
                  source:
                    description: The survivor whose log reaches furthest.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                  survivors:
                    description: Members that answer and can read their disks, ordered by id.
                    items:
                      description: A surviving member, and how far its log reaches.
                      properties:
                        id:
                          description: 'A member''s Raft id: incarnation · 2³² + number. Numbers only grow and are never reused.'
                          format: int64
                          maximum: 9007199254740991
                          minimum: 0
                          type: integer
                        lastLog:
                          description: The member's last log entry; only lost members can have later ones.
                          properties:
                            index:
                              description: Position of the entry in the log.
                              format: int64
                              maximum: 9007199254740991
                              minimum: 0
                              type: integer
                            term:
                              description: Term of the leader that wrote the entry.
                              format: int64
                              maximum: 9007199254740991
                              minimum: 0
                              type: integer
                          required:
                          - index
                          - term
                          type: object
                      required:
                      - id
                      - lastLog
                      type: object
                    maxItems: 16
                    type: array
                required:
                - since
                type: object
              replacements:
                description: When the latest replacements of lost members began, oldest first. `replacement.maxPerHour` counts them.
                items:
                  description: Time is a wrapper around time.Time which supports correct marshaling to YAML and JSON.  Wrappers are provided for many of the factory methods that the time package offers.
                  format: date-time
                  type: string
                maxItems: 10
                type: array
              replicas:
                default: 0
                description: Voters in the committed configuration.
                format: int32
                maximum: 2147483647
                minimum: -2147483647
                type: integer
              restored:
                description: What the cluster was restored from; absent if it never was.
                properties:
                  backup:
                    description: The backup that was read.
                    maxLength: 253
                    type: string
                  claimed:
                    default: false
                    description: |-
                      Whether the bucket records this cluster's incarnation. If so, later restores from the bucket get a higher
                      incarnation, and higher lease tokens. False where the bucket is read-only.
                    type: boolean
                  logId:
                    description: The last log entry of that store that was restored.
                    properties:
                      index:
                        description: Position of the entry in the log.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                      term:
                        description: Term of the leader that wrote the entry.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                    required:
                    - index
                    - term
                    type: object
                  parent:
                    description: The store that was backed up.
                    properties:
                      clusterId:
                        description: |-
                          Cluster id, as in `status.identity` of the TaskStoreCluster or in the output of `taskstore backup list`; at
                          most 63 characters. No default. Never changes.
                        maxLength: 63
                        minLength: 1
                        pattern: ^[0-9A-Za-z-]+$
                        type: string
                      incarnation:
                        description: Incarnation, as shown in the same places. No default. Never changes.
                        format: int32
                        maximum: 65535
                        minimum: 1
                        type: integer
                    required:
                    - clusterId
                    - incarnation
                    type: object
                  restore:
                    description: Name of the TaskStoreRestore that took this cluster back in place. Absent for a cluster that was created by one.
                    maxLength: 253
                    type: string
                  restoredTo:
                    description: That store's time at this entry; later changes were not restored.
                    format: date-time
                    type: string
                  stateHash:
                    description: Hash of the state at this entry, before it was adapted to this cluster.
                    maxLength: 64
                    type: string
                  tasks:
                    description: Number of restored tasks.
                    format: int64
                    maximum: 9007199254740991
                    minimum: -9007199254740991
                    type: integer
                  upto:
                    description: The `spec.upto` of the TaskStoreRestore that created this cluster or took it back; absent if it had none.
                    properties:
                      index:
                        description: The last log entry to apply. Default none. Never changes.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 1
                        type: integer
                      time:
                        description: |-
                          Applies entries that were accepted up to this time, by the clocks of the store's leaders. Default none.
                          Never changes.
                        format: date-time
                        pattern: ^[^.]*(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                        type: string
                    type: object
                required:
                - backup
                - logId
                - parent
                - restoredTo
                - stateHash
                - tasks
                type: object
              selector:
                description: Label selector of the members' pods, for the scale subresource.
                maxLength: 512
                type: string
              spreadFailedAt:
                description: When the operator last failed to move apart voters that share a node; it tries again a day later.
                format: date-time
                type: string
              summary:
                description: Short texts for kubectl's columns.
                properties:
                  members:
                    description: Healthy voters out of all voters, like `2/3`.
                    maxLength: 16
                    type: string
                  version:
                    description: The version of all members, or the lowest and the highest one, like `0.1.0-0.2.0`.
                    maxLength: 130
                    type: string
                type: object
              template:
                description: What the running pods were rendered from. A newer operator keeps rendering them the same way.
                properties:
                  hash:
                    description: Hash of the rendered pod without its images.
                    maxLength: 64
                    type: string
                  image:
                    description: Image of the member container in the first pod.
                    maxLength: 512
                    type: string
                  rendererRevision:
                    description: Revision of the operator's pod renderer.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 0
                    type: integer
                required:
                - hash
                - image
                - rendererRevision
                type: object
              tls:
                description: State of the cluster's own CA; absent unless the CA is being replaced or the spec has ever asked for that.
                properties:
                  rotated:
                    description: 'The last `spec.tls.rotate` that was carried out: the CA was created after it, and no older one is trusted.'
                    maxLength: 64
                    type: string
                  rotation:
                    description: The replacement in flight; the condition TLSReady says what it waits for.
                    properties:
                      since:
                        description: When this step was published in the ConfigMap that clients read the CA from.
                        format: date-time
                        type: string
                      step:
                        description: 'Which CA signs: OldSigns, then NewSigns.'
                        enum:
                        - OldSigns
                        - NewSigns
                        type: string
                    required:
                    - since
                    - step
                    type: object
                type: object
            type: object
        required:
        - spec
        title: TaskStoreCluster
        type: object
        x-kubernetes-validations:
        - message: 'metadata.name must have at most 46 characters: names of pods and Services are made from it and hold 63'
          rule: size(self.metadata.name) <= 46
        - message: 'metadata.name must be a DNS label that starts with a letter (a-z, 0-9 and ''-''): Services are named after it'
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
        - message: 'metadata.name must not end with ''-peers'': the peer Service of another cluster may have that name'
          rule: '!self.metadata.name.endsWith(''-peers'')'
        - fieldPath: .spec.tls.secretName
          message: spec.tls.secretName must not be a Secret that the operator makes for this cluster; leave it out to use the cluster's own CA
          rule: '!has(self.spec.tls) || !has(self.spec.tls.secretName) || !self.spec.tls.secretName.startsWith(self.metadata.name) || !self.spec.tls.secretName.substring(size(self.metadata.name)).matches(''^-(ca|client-tls|[0-9]+-[0-9]+-tls)$'')'
        - fieldPath: .spec.storage.size
          message: 'storage.size may only grow: a volume cannot be made smaller; a backup can be restored into a cluster with smaller ones'
          rule: '!has(oldSelf.status) || !has(oldSelf.status.identity) || !oldSelf.status.identity.initialized || (!isQuantity(string(self.spec.storage.size)) || !isQuantity(string(oldSelf.spec.storage.size)) || quantity(string(self.spec.storage.size)).compareTo(quantity(string(oldSelf.spec.storage.size))) >= 0)'
        - fieldPath: .spec.storage.className
          message: 'storage.className may not change: a volume cannot change its class; a backup can be restored into a cluster with another one'
          rule: '!has(oldSelf.status) || !has(oldSelf.status.identity) || !oldSelf.status.identity.initialized || (has(self.spec.storage.className) == has(oldSelf.spec.storage.className) && (!has(self.spec.storage.className) || self.spec.storage.className == oldSelf.spec.storage.className))'
        - fieldPath: .spec.storage.accessMode
          message: 'storage.accessMode may not change: a volume cannot change how it is mounted; a backup can be restored into a cluster with another one'
          rule: '!has(oldSelf.status) || !has(oldSelf.status.identity) || !oldSelf.status.identity.initialized || (self.spec.storage.accessMode == oldSelf.spec.storage.accessMode)'
        - fieldPath: .spec.storage.logBudget
          message: 'storage.logBudget may not change: the log''s disk is reserved when a volume is formatted; a backup can be restored into a cluster with another one'
          rule: '!has(oldSelf.status) || !has(oldSelf.status.identity) || !oldSelf.status.identity.initialized || (!isQuantity(string(self.spec.storage.logBudget)) || !isQuantity(string(oldSelf.spec.storage.logBudget)) || quantity(string(self.spec.storage.logBudget)).compareTo(quantity(string(oldSelf.spec.storage.logBudget))) == 0)'
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
---
# Source: taskstore-crds/templates/taskstorerestores.yaml
# Generated: cargo run -p taskstore-crds --bin crdgen. A test compares it with the types.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: taskstorerestores.taskstore.dev
spec:
  group: taskstore.dev
  names:
    categories:
    - taskstore
    kind: TaskStoreRestore
    plural: taskstorerestores
    shortNames:
    - tsr
    singular: taskstorerestore
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: The TaskStoreCluster to restore into
      jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - description: Progress of the restore
      jsonPath: .status.phase
      name: Phase
      type: string
    - description: The store's time at the last entry that was restored
      jsonPath: .status.restored.restoredTo
      name: Restored-To
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Restores a backup and the log after it, into a new TaskStoreCluster or into an existing one.
        properties:
          spec:
            description: Restores a backup and the log after it, into a new TaskStoreCluster or into an existing one.
            properties:
              cluster:
                description: |-
                  The cluster to restore into: exactly one of `spec` (a new one) and `inPlace` (an existing one). The
                  restored cluster gets a new identity. It refuses members, certificates and lease tokens of the backed-up
                  cluster and of the one it replaces.
                properties:
                  inPlace:
                    description: |-
                      Takes an existing cluster back. It loses everything that it accepted after the restored moment. Default
                      none. Never changes.
                    properties:
                      identity:
                        description: |-
                          The cluster's current identity, from its `status.identity`, to confirm that the right cluster is meant. No
                          default. Never changes.
                        properties:
                          clusterId:
                            description: |-
                              Cluster id, as in `status.identity` of the TaskStoreCluster or in the output of `taskstore backup list`; at
                              most 63 characters. No default. Never changes.
                            maxLength: 63
                            minLength: 1
                            pattern: ^[0-9A-Za-z-]+$
                            type: string
                          incarnation:
                            description: Incarnation, as shown in the same places. No default. Never changes.
                            format: int32
                            maximum: 65535
                            minimum: 1
                            type: integer
                        required:
                        - clusterId
                        - incarnation
                        type: object
                      safetyBackup:
                        default: true
                        description: |-
                          Whether the cluster is backed up right before it stops, to the destination in its `spec.backup`. Default
                          true: the cluster is not stopped without that backup. Must be false for a store without a majority, which
                          cannot be backed up. Never changes.
                        type: boolean
                    required:
                    - identity
                    type: object
                  name:
                    description: |-
                      Name of the cluster. With `spec`, no TaskStoreCluster in this namespace may have this name; with `inPlace`,
                      one must. At most 46 characters. No default. Never changes.
                    maxLength: 46
                    minLength: 1
                    type: string
                  spec:
                    description: |-
                      The spec of a new cluster, with the same fields and rules as in a TaskStoreCluster; may be empty. Default
                      none. Never changes, but the spec of the created cluster may.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                required:
                - name
                type: object
              source:
                description: 'What is restored: exactly one of `backup` and `bucket`.'
                properties:
                  backup:
                    description: |-
                      Name of a Completed TaskStoreBackup in the same namespace; at most 253 characters. Default none.
                      Never changes.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    type: string
                  bucket:
                    description: A bucket, for when the Kubernetes cluster that wrote to it is gone. Default none.
                    properties:
                      backup:
                        description: |-
                          Name of the backup to start from; at most 253 characters. Default: the newest one that is not later than
                          `upto`. Never changes.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                        type: string
                      destination:
                        description: |-
                          The bucket, with the same settings that the lost cluster used. Read and list permissions are enough.
                          Without write permission, a cluster that still writes there cannot see this restore and may delete the
                          backups that it reads.
                        properties:
                          account:
                            description: |-
                              Azure: the storage account, at most 64 characters. Default: the account in the Secret in
                              `credentials`; required for `azure://` without that Secret. May change.
                            maxLength: 64
                            minLength: 1
                            type: string
                          caBundle:
                            description: |-
                              Certificate authorities to trust in addition to the public ones, in PEM; at most 64 KiB. Default none.
                              May change.
                            maxLength: 65536
                            minLength: 1
                            type: string
                          credentials:
                            description: |-
                              Secret in the same namespace with one key per value: `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and
                              `AWS_SESSION_TOKEN`; `GOOGLE_SERVICE_ACCOUNT_KEY`; or `AZURE_STORAGE_ACCOUNT_KEY`,
                              `AZURE_STORAGE_SAS_TOKEN`, `AZURE_CLIENT_ID`, `AZURE_CLIENT_SECRET` and `AZURE_TENANT_ID`. Other
                              variables of the provider's tools may be there too, like `AWS_ENDPOINT_URL`, `AWS_REGION` and
                              `AZURE_STORAGE_CONNECTION_STRING`. Default none: the identity of the members' pods is used. May
                              change.
                            properties:
                              name:
                                description: The name, at most 253 characters. No default. May change.
                                maxLength: 253
                                minLength: 1
                                type: string
                            required:
                            - name
                            type: object
                          encryptionKeys:
                            description: |-
                              Secret in the same namespace, other than `credentials`, with the keys that encrypt backups and the shipped
                              log before they leave a member. Each value is 32 bytes in Base64 (`openssl rand -base64 32`), and its name
                              is the key's id. New data is encrypted with the key whose name sorts last, like `2026-01`. Keep older keys
                              as long as the bucket holds data encrypted with them. Default none: nothing is encrypted. May change.
                            properties:
                              name:
                                description: The name, at most 253 characters. No default. May change.
                                maxLength: 253
                                minLength: 1
                                type: string
                            required:
                            - name
                            type: object
                          endpoint:
                            description: |-
                              `http(s)://host:port` of the object store; with `http`, traffic is not encrypted. Default: the endpoint in the
                              Secret in `credentials`, or the provider's own. May change.
                            maxLength: 1024
                            minLength: 1
                            type: string
                          pathStyle:
                            default: false
                            description: |-
                              Puts the bucket (S3) or the account (Azure) into the URL's path instead of its host name, as most stores
                              other than the provider's own require. Default false, but true if `endpoint` is an IP address, or if S3 has no
                              host name for the bucket there. May change.
                            type: boolean
                          region:
                            description: |-
                              S3: the bucket's region, at most 64 characters. Default: the region in the Secret in `credentials`, or the
                              provider's default region. May change.
                            maxLength: 64
                            minLength: 1
                            type: string
                          url:
                            description: |-
                              `s3://bucket/prefix`, `gs://bucket/prefix`, `azure://container/prefix`, or `file:///backups` and folders
                              below it, where `volumeClaim` is mounted. At most 1024 characters, without credentials. No default.
                              May change.
                            maxLength: 1024
                            minLength: 1
                            type: string
                          volumeClaim:
                            description: |-
                              `file://`: the PersistentVolumeClaim in the same namespace that holds the backups. All members mount it, so
                              it must be ReadWriteMany and writable by group 65532; a member cannot start while the volume cannot be
                              mounted. No default; required for `file://`. May change.
                            properties:
                              name:
                                description: At most 253 characters. No default. May change.
                                maxLength: 253
                                minLength: 1
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - url
                        type: object
                      lineage:
                        description: The store whose backups are restored.
                        properties:
                          clusterId:
                            description: |-
                              Cluster id, as in `status.identity` of the TaskStoreCluster or in the output of `taskstore backup list`; at
                              most 63 characters. No default. Never changes.
                            maxLength: 63
                            minLength: 1
                            pattern: ^[0-9A-Za-z-]+$
                            type: string
                          incarnation:
                            description: Incarnation, as shown in the same places. No default. Never changes.
                            format: int32
                            maximum: 65535
                            minimum: 1
                            type: integer
                        required:
                        - clusterId
                        - incarnation
                        type: object
                    required:
                    - destination
                    - lineage
                    type: object
                type: object
              upto:
                default: {}
                description: |-
                  Up to which point the log after the backup is applied: at most one of `index` and `time`. Default: as far
                  as the log reaches from that backup. After an older backup the log may have a gap and end early;
                  `status.restored` says where. Required to take a cluster in place back to its own backups while it serves;
                  `time` must then not be later than the newest entry in the bucket.
                properties:
                  index:
                    description: The last log entry to apply. Default none. Never changes.
                    format: int64
                    maximum: 9007199254740991
                    minimum: 1
                    type: integer
                  time:
                    description: |-
                      Applies entries that were accepted up to this time, by the clocks of the store's leaders. Default none.
                      Never changes.
                    format: date-time
                    pattern: ^[^.]*(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                    type: string
                type: object
            required:
            - cluster
            - source
            type: object
            x-kubernetes-validations:
            - message: 'a restore is ordered once: make another TaskStoreRestore'
              rule: self == oldSelf
            - message: source must have exactly one of backup and bucket
              rule: has(self.source.backup) != has(self.source.bucket)
            - message: source.bucket.destination.url must be s3://bucket/prefix, gs://bucket/prefix, azure://container/prefix or file:///backups/folder
              rule: '!has(self.source.bucket) || self.source.bucket.destination.url.matches(''^((s3|gs|azure)://(.|\n)+|file:///backups(/[0-9A-Za-z_-][0-9A-Za-z._-]*)*)$'')'
            - message: source.bucket.destination.volumeClaim is required for file:// and for nothing else
              rule: '!has(self.source.bucket) || has(self.source.bucket.destination.volumeClaim) == self.source.bucket.destination.url.startsWith(''file://'')'
            - message: upto must have at most one of index and time
              rule: '!has(self.upto) || !has(self.upto.index) || !has(self.upto.time)'
            - message: upto.time must be before the year 9999
              rule: '!has(self.upto) || !has(self.upto.time) || self.upto.time < timestamp(''9999-01-01T00:00:00Z'')'
            - message: cluster must have exactly one of spec (a new cluster) and inPlace (an existing cluster)
              rule: has(self.cluster.spec) != has(self.cluster.inPlace)
          status:
            default:
              observedGeneration: -1
            description: Progress and result of a restore.
            properties:
              clusterUid:
                description: UID of the TaskStoreCluster that was created or is taken back.
                maxLength: 36
                type: string
              completedAt:
                description: When the restored cluster first served.
                format: date-time
                type: string
              conditions:
                description: 'Ready: the cluster serves the restored data. Reconciling: the restore is in progress. Stalled: it has failed.'
                items:
                  description: Condition contains details for one aspect of the current state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: lastTransitionTime is the last time the condition transitioned from one status to another. This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: message is a human readable message indicating details about the transition. This may be an empty string.
                      maxLength: 4096
                      type: string
                    observedGeneration:
                      description: observedGeneration represents the .metadata.generation that the condition was set based upon. For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date with respect to the current state of the instance.
                      format: int64
                      maximum: 9007199254740991
                      minimum: -9007199254740991
                      type: integer
                    reason:
                      description: reason contains a programmatic identifier indicating the reason for the condition's last transition. Producers of specific condition types may define expected values and meanings for this field, and whether the values are considered a guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      maxLength: 1024
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      maxLength: 1024
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      maxLength: 1024
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              message:
                description: What the restore waits for, or why it failed, with the faulty object in the bucket.
                maxLength: 4096
                type: string
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                maximum: 9007199254740991
                minimum: -9007199254740991
                type: integer
              phase:
                default: Pending
                description: |-
                  Pending, Restoring, Starting, Completed or Failed; the last two are final. A restore in place also goes
                  through BackingUp and Stopping before Starting. Deleting the restore before it reaches Stopping leaves the
                  cluster unchanged.
                enum:
                - Pending
                - Completed
                - Failed
                - Restoring
                - BackingUp
                - Stopping
                - Starting
                type: string
              restored:
                description: What the cluster was restored from. For a restore in place, this is known before anything is stopped.
                properties:
                  backup:
                    description: The backup that was read.
                    maxLength: 253
                    type: string
                  claimed:
                    default: false
                    description: |-
                      Whether the bucket records this cluster's incarnation. If so, later restores from the bucket get a higher
                      incarnation, and higher lease tokens. False where the bucket is read-only.
                    type: boolean
                  logId:
                    description: The last log entry of that store that was restored.
                    properties:
                      index:
                        description: Position of the entry in the log.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                      term:
                        description: Term of the leader that wrote the entry.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 0
                        type: integer
                    required:
                    - index
                    - term
                    type: object
                  parent:
                    description: The store that was backed up.
                    properties:
                      clusterId:
                        description: |-
                          Cluster id, as in `status.identity` of the TaskStoreCluster or in the output of `taskstore backup list`; at
                          most 63 characters. No default. Never changes.
                        maxLength: 63
                        minLength: 1
                        pattern: ^[0-9A-Za-z-]+$
                        type: string
                      incarnation:
                        description: Incarnation, as shown in the same places. No default. Never changes.
                        format: int32
                        maximum: 65535
                        minimum: 1
                        type: integer
                    required:
                    - clusterId
                    - incarnation
                    type: object
                  restore:
                    description: Name of the TaskStoreRestore that took this cluster back in place. Absent for a cluster that was created by one.
                    maxLength: 253
                    type: string
                  restoredTo:
                    description: That store's time at this entry; later changes were not restored.
                    format: date-time
                    type: string
                  stateHash:
                    description: Hash of the state at this entry, before it was adapted to this cluster.
                    maxLength: 64
                    type: string
                  tasks:
                    description: Number of restored tasks.
                    format: int64
                    maximum: 9007199254740991
                    minimum: -9007199254740991
                    type: integer
                  upto:
                    description: The `spec.upto` of the TaskStoreRestore that created this cluster or took it back; absent if it had none.
                    properties:
                      index:
                        description: The last log entry to apply. Default none. Never changes.
                        format: int64
                        maximum: 9007199254740991
                        minimum: 1
                        type: integer
                      time:
                        description: |-
                          Applies entries that were accepted up to this time, by the clocks of the store's leaders. Default none.
                          Never changes.
                        format: date-time
                        pattern: ^[^.]*(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                        type: string
                    type: object
                required:
                - backup
                - logId
                - parent
                - restoredTo
                - stateHash
                - tasks
                type: object
              source:
                description: The bucket and backup that the spec's source refers to, as the first member reads them.
                properties:
                  backup:
                    description: |-
                      Name of the backup to start from; at most 253 characters. Default: the newest one that is not later than
                      `upto`. Never changes.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    type: string
                  destination:
                    description: |-
                      The bucket, with the same settings that the lost cluster used. Read and list permissions are enough.
                      Without write permission, a cluster that still writes there cannot see this restore and may delete the
                      backups that it reads.
                    properties:
                      account:
                        description: |-
                          Azure: the storage account, at most 64 characters. Default: the account in the Secret in
                          `credentials`; required for `azure://` without that Secret. May change.
                        maxLength: 64
                        minLength: 1
                        type: string
                      caBundle:
                        description: |-
                          Certificate authorities to trust in addition to the public ones, in PEM; at most 64 KiB. Default none.
                          May change.
                        maxLength: 65536
                        minLength: 1
                        type: string
                      credentials:
                        description: |-
                          Secret in the same namespace with one key per value: `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and
                          `AWS_SESSION_TOKEN`; `GOOGLE_SERVICE_ACCOUNT_KEY`; or `AZURE_STORAGE_ACCOUNT_KEY`,
                          `AZURE_STORAGE_SAS_TOKEN`, `AZURE_CLIENT_ID`, `AZURE_CLIENT_SECRET` and `AZURE_TENANT_ID`. Other
                          variables of the provider's tools may be there too, like `AWS_ENDPOINT_URL`, `AWS_REGION` and
                          `AZURE_STORAGE_CONNECTION_STRING`. Default none: the identity of the members' pods is used. May
                          change.
                        properties:
                          name:
                            description: The name, at most 253 characters. No default. May change.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                      encryptionKeys:
                        description: |-
                          Secret in the same namespace, other than `credentials`, with the keys that encrypt backups and the shipped
                          log before they leave a member. Each value is 32 bytes in Base64 (`openssl rand -base64 32`), and its name
                          is the key's id. New data is encrypted with the key whose name sorts last, like `2026-01`. Keep older keys
                          as long as the bucket holds data encrypted with them. Default none: nothing is encrypted. May change.
                        properties:
                          name:
                            description: The name, at most 253 characters. No default. May change.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                      endpoint:
                        description: |-
                          `http(s)://host:port` of the object store; with `http`, traffic is not encrypted. Default: the endpoint in the
                          Secret in `credentials`, or the provider's own. May change.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      pathStyle:
                        default: false
                        description: |-
                          Puts the bucket (S3) or the account (Azure) into the URL's path instead of its host name, as most stores
                          other than the provider's own require. Default false, but true if `endpoint` is an IP address, or if S3 has no
                          host name for the bucket there. May change.
                        type: boolean
                      region:
                        description: |-
                          S3: the bucket's region, at most 64 characters. Default: the region in the Secret in `credentials`, or the
                          provider's default region. May change.
                        maxLength: 64
                        minLength: 1
                        type: string
                      url:
                        description: |-
                          `s3://bucket/prefix`, `gs://bucket/prefix`, `azure://container/prefix`, or `file:///backups` and folders
                          below it, where `volumeClaim` is mounted. At most 1024 characters, without credentials. No default.
                          May change.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      volumeClaim:
                        description: |-
                          `file://`: the PersistentVolumeClaim in the same namespace that holds the backups. All members mount it, so
                          it must be ReadWriteMany and writable by group 65532; a member cannot start while the volume cannot be
                          mounted. No default; required for `file://`. May change.
                        properties:
                          name:
                            description: At most 253 characters. No default. May change.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                    required:
                    - url
                    type: object
                  lineage:
                    description: The store whose backups are restored.
                    properties:
                      clusterId:
                        description: |-
                          Cluster id, as in `status.identity` of the TaskStoreCluster or in the output of `taskstore backup list`; at
                          most 63 characters. No default. Never changes.
                        maxLength: 63
                        minLength: 1
                        pattern: ^[0-9A-Za-z-]+$
                        type: string
                      incarnation:
                        description: Incarnation, as shown in the same places. No default. Never changes.
                        format: int32
                        maximum: 65535
                        minimum: 1
                        type: integer
                    required:
                    - clusterId
                    - incarnation
                    type: object
                required:
                - destination
                - lineage
                type: object
              startedAt:
                description: When the cluster was created, or when its first member began to read the bucket.
                format: date-time
                type: string
            type: object
        required:
        - spec
        title: TaskStoreRestore
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
# Source: taskstore-crds/templates/user-roles.yaml
# Whoever writes a TaskStoreCluster creates pods with any image and any Secret of the namespace. The built-in role
# edit allows that already, view does not. These roles belong to the chart of the CRDs, because an operator for a
# few namespaces is installed without any cluster-wide rights.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: taskstore-edit
  labels:
    app.kubernetes.io/part-of: taskstore
    app.kubernetes.io/managed-by: Helm
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [taskstore.dev]
    resources: [taskstoreclusters, taskstorebackups, taskstorerestores]
    verbs: [get, list, watch, create, update, patch, delete, deletecollection]
  - apiGroups: [taskstore.dev]
    resources: [taskstoreclusters/scale]
    verbs: [get, update, patch]
  - apiGroups: [taskstore.dev]
    resources: [taskstoreclusters/status, taskstorebackups/status, taskstorerestores/status]
    verbs: [get]
---
# Source: taskstore-crds/templates/user-roles.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: taskstore-view
  labels:
    app.kubernetes.io/part-of: taskstore
    app.kubernetes.io/managed-by: Helm
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [taskstore.dev]
    resources: [taskstoreclusters, taskstorebackups, taskstorerestores]
    verbs: [get, list, watch]
  - apiGroups: [taskstore.dev]
    resources: [taskstoreclusters/status, taskstoreclusters/scale, taskstorebackups/status, taskstorerestores/status]
    verbs: [get]
---
# Source: taskstore/templates/network-policy.yaml
# Some network plugins do not enforce this policy; see values.yaml.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: "taskstore-operator"
  namespace: "taskstore-system"
  labels:
    app.kubernetes.io/name: taskstore-operator
    app.kubernetes.io/instance: "taskstore"
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: taskstore
    helm.sh/chart: taskstore-0.1.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: taskstore-operator
      app.kubernetes.io/instance: "taskstore"
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: metrics
          protocol: TCP
---
# Source: taskstore/templates/disruption-budget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "taskstore-operator"
  namespace: "taskstore-system"
  labels:
    app.kubernetes.io/name: taskstore-operator
    app.kubernetes.io/instance: "taskstore"
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: taskstore
    helm.sh/chart: taskstore-0.1.0
spec:
  maxUnavailable: 1
  # A pod that never became ready must not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: taskstore-operator
      app.kubernetes.io/instance: "taskstore"
---
# Source: taskstore/templates/service-account.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "taskstore-operator"
  namespace: "taskstore-system"
  labels:
    app.kubernetes.io/name: taskstore-operator
    app.kubernetes.io/instance: "taskstore"
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: taskstore
    helm.sh/chart: taskstore-0.1.0
---
# Source: taskstore/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  # The namespace in the name keeps the cluster-wide objects of two releases apart.
  name: taskstore-system:taskstore-operator
  labels:
    app.kubernetes.io/name: taskstore-operator
    app.kubernetes.io/instance: "taskstore"
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: taskstore
    helm.sh/chart: taskstore-0.1.0
rules:
  # The objects that users create. The operator writes only their status, because the spec is the user's.
  - apiGroups: [taskstore.dev]
    resources: [taskstoreclusters, taskstorebackups, taskstorerestores]
    verbs: [get, list, watch]
  - apiGroups: [taskstore.dev]
    resources: [taskstoreclusters/status, taskstorebackups/status, taskstorerestores/status]
    verbs: [update]
  # Restores create clusters; schedules create backups and delete those that they no longer keep.
  - apiGroups: [taskstore.dev]
    resources: [taskstoreclusters]
    verbs: [create]
  - apiGroups: [taskstore.dev]
    resources: [taskstorebackups]
    verbs: [create, delete]
  # Each member has a pod and a volume.
  - apiGroups: [""]
    resources: [pods, persistentvolumeclaims]
    verbs: [get, list, watch, create, patch, delete]
  # Services of the members, and the ServiceAccount of their pods. Garbage collection deletes them. The right to
  # delete is needed where the API server protects ownerReferences: only those who may delete an object can adopt it.
  - apiGroups: [""]
    resources: [services, serviceaccounts]
    verbs: [get, list, watch, create, patch, delete]
  # The disruption budget of each cluster.
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, update, delete]
  # Certificates and keys. Secrets are read by name, never listed or watched.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, update, delete]
  # The CA that clients trust.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list, watch, create, update, delete]
  # Events for kubectl describe.
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
  # With access to nodes, leaders hand over before a cordoned node is drained, and voters that share a node move to
  # a free one.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list, watch]
---
# Source: taskstore/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: taskstore-system:taskstore-operator
  labels:
    app.kubernetes.io/name: taskstore-operator
    app.kubernetes.io/instance: "taskstore"
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: taskstore
    helm.sh/chart: taskstore-0.1.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: taskstore-system:taskstore-operator
subjects:
  - kind: ServiceAccount
    name: "taskstore-operator"
    namespace: "taskstore-system"
---
# Source: taskstore/templates/rbac.yaml
# Leader election uses a Lease in the operator's own namespace. RBAC cannot restrict a create by name.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: taskstore-operator-leader-election
  namespace: "taskstore-system"
  labels:
    app.kubernetes.io/name: taskstore-operator
    app.kubernetes.io/instance: "taskstore"
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: taskstore
    helm.sh/chart: taskstore-0.1.0
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: ["taskstore-operator"]
    verbs: [get, update]
---
# Source: taskstore/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: taskstore-operator-leader-election
  namespace: "taskstore-system"
  labels:
    app.kubernetes.io/name: taskstore-operator
    app.kubernetes.io/instance: "taskstore"
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: taskstore
    helm.sh/chart: taskstore-0.1.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: taskstore-operator-leader-election
subjects:
  - kind: ServiceAccount
    name: "taskstore-operator"
    namespace: "taskstore-system"
---
# Source: taskstore/templates/metrics-service.yaml
apiVersion: v1
kind: Service
metadata:
  name: taskstore-operator-metrics
  namespace: "taskstore-system"
  labels:
    app.kubernetes.io/name: taskstore-operator
    app.kubernetes.io/instance: "taskstore"
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: taskstore
    helm.sh/chart: taskstore-0.1.0
    taskstore.dev/operator: "taskstore-operator"
spec:
  selector:
    app.kubernetes.io/name: taskstore-operator
    app.kubernetes.io/instance: "taskstore"
  ports:
    - name: metrics
      port: 8080
      targetPort: metrics
---
# Source: taskstore/templates/deployment.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: "taskstore-operator"
  namespace: "taskstore-system"
  labels:
    app.kubernetes.io/name: taskstore-operator
    app.kubernetes.io/instance: "taskstore"
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: taskstore
    helm.sh/chart: taskstore-0.1.0
spec:
  replicas: 2
  revisionHistoryLimit: 3
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: taskstore-operator
      app.kubernetes.io/instance: "taskstore"
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: taskstore
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/name: taskstore-operator
        app.kubernetes.io/part-of: taskstore
        app.kubernetes.io/version: 0.1.0
        helm.sh/chart: taskstore-0.1.0
    spec:
      serviceAccountName: "taskstore-operator"
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: operator
          image: taskstore-operator:0.1.0
          imagePullPolicy: IfNotPresent
          args:
            - run
            - --watch-namespaces=
            - --metrics-address=[::]:8080
            # The chart's Role allows only this Lease.
            - --lease-name=taskstore-operator
            - --default-image=taskstore:0.1.0
            - --certificate-life=8760h
            - --authority-overlap=10m
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # Namespace of the Lease.
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            # The operator's objects are a few KiB each, so memory in pages of 2 MiB would be wasted.
            - name: MIMALLOC_ALLOW_THP
              value: "0"
            # Returns free memory to the system at once. After a start this saves two thirds of the memory, and
            # costs no speed.
            - name: MIMALLOC_PURGE_DELAY
              value: "0"
            - name: RUST_LOG
              value: "info"
          ports:
            - name: metrics
              containerPort: 8080
          startupProbe:
            httpGet:
              path: /live
              port: metrics
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /live
              port: metrics
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A standby is also ready, so that it does not hold up a rollout.
          readinessProbe:
            httpGet:
              path: /ready
              port: metrics
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: taskstore-operator
              app.kubernetes.io/instance: "taskstore"
