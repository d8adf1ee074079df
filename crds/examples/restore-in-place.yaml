# Point-in-time restore of the cluster `orders`, in place. It keeps serving until the restored data is ready.
apiVersion: taskstore.dev/v1alpha1
kind: TaskStoreRestore
metadata:
  name: back-to-noon
spec:
  source:
    backup: orders-i1-202601310200
  upto:
    time: "2026-01-31T12:00:00Z"
  cluster:
    name: orders
    inPlace:
      # Copy the identity from `kubectl get taskstorecluster orders -o jsonpath='{.status.identity}'`.
      identity:
        clusterId: 6b6cbf1e-6f58-4a3c-9d0c-0d4f3c1c2d11
        incarnation: 1
