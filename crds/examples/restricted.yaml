# Three members in a Kubernetes cluster that requires a team label, workload identity and an HTTP proxy.
apiVersion: taskstore.dev/v1alpha1
kind: TaskStoreCluster
metadata:
  name: restricted
spec:
  podMetadata:
    labels:
      team: blue
  service:
    labels:
      team: blue
  storage:
    labels:
      team: blue
  serviceAccountMetadata:
    labels:
      team: blue
    annotations:
      # Cloud-specific: this one selects an AWS IAM role.
      eks.amazonaws.com/role-arn: arn:aws:iam::123456789012:role/taskstore-backups
  env:
    - name: HTTPS_PROXY
      value: http://proxy.example.org:3128
    - name: NO_PROXY
      value: .svc
  backup:
    destination:
      url: s3://acme-backups/taskstore
      region: eu-central-1
    jitter: 2h
