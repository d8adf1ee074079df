{{- if .Values.rbac.aggregate }}
# Anyone who can write a TaskStoreCluster can run any image with any Secret in the namespace. The built-in edit role
# already allows that, and view does not. These roles are in the CRD chart because a namespace-scoped operator is
# installed without cluster-wide permissions.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: taskstore-edit
  labels:
    app.kubernetes.io/part-of: taskstore
    app.kubernetes.io/managed-by: {{ .Release.Service }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [taskstore.dev]
    resources: [taskstoreclusters, taskstorenamespaces, taskstorebackups, taskstorerestores]
    verbs: [get, list, watch, create, update, patch, delete, deletecollection]
  - apiGroups: [taskstore.dev]
    resources: [taskstoreclusters/scale]
    verbs: [get, update, patch]
  - apiGroups: [taskstore.dev]
    resources: [taskstoreclusters/status, taskstorenamespaces/status, taskstorebackups/status, taskstorerestores/status]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: taskstore-view
  labels:
    app.kubernetes.io/part-of: taskstore
    app.kubernetes.io/managed-by: {{ .Release.Service }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [taskstore.dev]
    resources: [taskstoreclusters, taskstorenamespaces, taskstorebackups, taskstorerestores]
    verbs: [get, list, watch]
  - apiGroups: [taskstore.dev]
    resources: [taskstoreclusters/status, taskstoreclusters/scale, taskstorenamespaces/status, taskstorebackups/status, taskstorerestores/status]
    verbs: [get]
{{- end }}
