# Three members, exposed to clients outside Kubernetes through a load balancer.
apiVersion: taskstore.dev/v1alpha1
kind: TaskStoreCluster
metadata:
  name: outside
spec:
  replicas: 3
  service:
    type: LoadBalancer
    annotations:
      # Cloud-specific: this one requests an AWS Network Load Balancer.
      service.beta.kubernetes.io/aws-load-balancer-type: nlb
  tls:
    # Names that external clients use. They are added to the certificate.
    hostNames:
      - tasks.example.org
  podMetadata:
    labels:
      team: blue
