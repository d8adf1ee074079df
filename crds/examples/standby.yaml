# A standby of a store that has `spec.backup.allowTakeover`. Set `promote` to Switchover or Failover to promote it.
apiVersion: taskstore.dev/v1alpha1
kind: TaskStoreRestore
metadata:
  name: orders
spec:
  source:
    follow:
      # The primary's `status.identity.clusterId`.
      clusterId: 6b6cbf1e-6f58-4a3c-9d0c-0d4f3c1c2d11
      destination:
        url: s3://acme-backups/taskstore
        credentials:
          name: bucket
      promote: Never
  cluster:
    name: orders
    # The complete spec: access rules and backup settings are not inherited from the primary.
    spec:
      replicas: 3
      backup:
        allowTakeover: true
        destination:
          url: s3://acme-backups/taskstore
          credentials:
            name: bucket
