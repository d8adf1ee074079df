# Scales ../sidecar.yaml, in the namespace `shop`, with the backlog of the queue `mail`. Needs KEDA.
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: mailer
spec:
  scaleTargetRef:
    apiVersion: taskstore.dev/v1alpha1
    kind: TaskStoreCluster
    name: mailer
  minReplicaCount: 3
  maxReplicaCount: 20
  triggers:
    - type: metrics-api
      metadata:
        url: https://mailer.shop.svc:7400/v1/namespaces/default/queues/mail/stats
        valueLocation: startable
        targetValue: "20"
        authMode: bearer,tls
      authenticationRef: {name: mailer}
    - type: metrics-api
      metadata:
        url: https://mailer.shop.svc:7400/v1/namespaces/default/queues/mail/stats
        valueLocation: running
        targetValue: "10"
        authMode: bearer,tls
      authenticationRef: {name: mailer}
