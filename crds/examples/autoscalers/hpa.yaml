# Scales ../sidecar.yaml with the worker's CPU use. Needs metrics-server.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: mailer
spec:
  scaleTargetRef:
    apiVersion: taskstore.dev/v1alpha1
    kind: TaskStoreCluster
    name: mailer
  minReplicas: 3
  maxReplicas: 20
  metrics:
    - type: ContainerResource
      containerResource:
        container: worker
        name: cpu
        target: {type: Utilization, averageUtilization: 70}
