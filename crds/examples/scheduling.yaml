# Five members on dedicated nodes, one per node, spread evenly across zones.
apiVersion: taskstore.dev/v1alpha1
kind: TaskStoreCluster
metadata:
  name: spread
spec:
  replicas: 5
  storage:
    size: 20Gi
    className: fast-local
    accessMode: ReadWriteOncePod
  tls:
    # For example from cert-manager. It must contain tls.crt and tls.key.
    secretName: spread-certificate
  resources:
    requests:
      cpu: 1
      memory: 1Gi
    limits:
      memory: 2Gi
  scheduling:
    spread: Required
    nodeSelector:
      workload: storage
    tolerations:
      - key: workload
        operator: Equal
        value: storage
        effect: NoSchedule
    priorityClassName: system-cluster-critical
  replacement:
    # Longer than a node reboot, because local volumes cannot follow a member to another node.
    after: 15m
