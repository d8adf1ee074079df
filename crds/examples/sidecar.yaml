# Sidecar mode: a worker whose first three pods also run the store. Create the ServiceAccount `mailer` first. To scale
# the worker, add autoscalers/keda.yaml (by backlog) or autoscalers/hpa.yaml (by CPU).
apiVersion: taskstore.dev/v1alpha1
kind: TaskStoreCluster
metadata:
  name: mailer
spec:
  # `replicas` is left to the autoscaler.
  members: 3
  storage:
    size: 10Gi
  template:
    metadata:
      labels:
        team: mail
    spec:
      # Without this field, the pods use a ServiceAccount that has no permissions.
      serviceAccountName: mailer
      # The worker gets this much time to stop, and the member 15 seconds more.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: worker
          # The worker finds the store in TASKSTORE_ENDPOINTS and the CA to trust in TASKSTORE_CA_FILE.
          image: registry.example/mailer:1
          ports:
            - name: metrics
              containerPort: 9090
          resources:
            requests:
              cpu: 250m
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
