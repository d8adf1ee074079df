# A single member, for evaluation. Acknowledged data is durable, but the cluster tolerates no failure and has no
# PodDisruptionBudget.
apiVersion: taskstore.dev/v1alpha1
kind: TaskStoreCluster
metadata:
  name: single
spec:
  replicas: 1
  storage:
    size: 3Gi
    whenDeleted: Delete
