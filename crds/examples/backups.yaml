# Three members with nightly backups, retained for a month, and continuous log shipping.
apiVersion: taskstore.dev/v1alpha1
kind: TaskStoreCluster
metadata:
  name: orders
spec:
  backup:
    destination:
      url: s3://acme-backups/taskstore
      region: eu-central-1
      credentials:
        # This Secret has the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
        name: bucket
    schedule: "0 3 * * *"
    timeZone: Europe/Berlin
    # Each store starts at its own time between 03:00 and 05:00.
    jitter: 2h
    keep:
      count: 60
      days: 30
