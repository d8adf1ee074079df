# A store that starts small, and grows with its backlog.
apiVersion: taskstore.dev/v1alpha1
kind: TaskStoreCluster
metadata:
  name: demo
spec:
  resources:
    limits: {memory: 512Mi}
  autoscaling:
    maxMemory: 2Gi
    maxStorage: 40Gi
