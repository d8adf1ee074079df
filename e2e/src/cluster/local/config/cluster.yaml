# The cluster's initial objects: RBAC for its components, storage classes, and an admission policy for volumes.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: "system:coredns" }
rules:
- apiGroups: [""]
  resources: [services, pods, namespaces]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: "system:coredns" }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:coredns" }
subjects: [{ apiGroup: rbac.authorization.k8s.io, kind: User, name: "system:coredns" }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: "system:local-provisioner" }
rules:
- apiGroups: [""]
  resources: [persistentvolumes]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [get, list, watch]
- apiGroups: [""]
  resources: [persistentvolumeclaims/status]
  verbs: [patch]
- apiGroups: [storage.k8s.io]
  resources: [storageclasses]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: "system:local-provisioner" }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:local-provisioner" }
subjects: [{ apiGroup: rbac.authorization.k8s.io, kind: User, name: "system:local-provisioner" }]
---
# Volumes are directories on the machine's disk, with the speed and the size of that disk.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: local
  annotations: { storageclass.kubernetes.io/is-default-class: "true" }
provisioner: taskstore.dev/local
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
---
# Volumes are XFS file systems of exactly the requested size, from 300Mi on. They are slower, because
# each is inside a file.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: local-sized }
provisioner: taskstore.dev/local
parameters: { sized: "true" }
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
---
# The same with ext4, of any size. These cannot grow.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: local-sized-fixed }
provisioner: taskstore.dev/local
parameters: { sized: "true" }
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: false
---
# Volumes are directories that cannot grow.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: local-fixed }
provisioner: taskstore.dev/local
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: false
---
# Kubernetes binds a volume without a claimRef to any matching PVC, even another test's. This policy makes a test that
# releases a volume that way fail every time, instead of flaking.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: { name: volumes-name-their-claim }
spec:
  matchConstraints:
    resourceRules:
    - { apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [persistentvolumes] }
  validations:
  - expression: has(object.spec.claimRef)
    message: "name the claim in spec.claimRef: without it, a claim of another namespace can take this volume"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: { name: volumes-name-their-claim }
spec: { policyName: volumes-name-their-claim, validationActions: [Deny] }
