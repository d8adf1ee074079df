# Moves some namespaces of a store that has `spec.backup.allowTakeover` to a new store. Give their clients both
# addresses, then set `promote` to Switchover.
apiVersion: taskstore.dev/v1alpha1
kind: TaskStoreRestore
metadata:
  name: orders-eu
spec:
  source:
    follow:
      # The old store's `status.identity.clusterId`.
      clusterId: 6b6cbf1e-6f58-4a3c-9d0c-0d4f3c1c2d11
      destination:
        url: s3://acme-backups/taskstore
        credentials:
          name: bucket
      namespaces: [billing, "eu-*"]
      promote: Never
  cluster:
    name: orders-eu
    # The complete spec: access rules and backup settings are not inherited from the old store.
    spec:
      replicas: 3
      backup:
        destination:
          url: s3://acme-backups/taskstore
          credentials:
            name: bucket
