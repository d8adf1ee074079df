# The queues and schedules of the store namespace `billing`, in the store `demo`.
apiVersion: taskstore.dev/v1alpha1
kind: TaskStoreNamespace
metadata:
  name: billing
spec:
  cluster: {name: demo}
  queues:
    invoices: {maxConcurrency: 10, retention: 2d}
    mail: {rateLimit: 100, ratePeriod: 1m, maxBytes: 200Mi}
  schedules:
    nightly:
      cron: "30 2 * * *"
      timeZone: Europe/Berlin
      queue: invoices
      task: {kind: close-day, json: {currency: EUR}}
