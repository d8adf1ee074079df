# Three members, spread across zones and nodes where possible. The cluster tolerates the loss of one.
apiVersion: taskstore.dev/v1alpha1
kind: TaskStoreCluster
metadata:
  name: demo
spec:
  replicas: 3
  storage:
    size: 10Gi
