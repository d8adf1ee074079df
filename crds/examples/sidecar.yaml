# Sidecar mode: three members, each in a pod with a worker that reaches it on localhost. Create the ServiceAccount
# `mailer` first.
apiVersion: taskstore.dev/v1alpha1
kind: TaskStoreCluster
metadata:
  name: mailer
spec:
  replicas: 3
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
          # The worker finds its member in TASKSTORE_ENDPOINTS and the CA to trust in TASKSTORE_CA_FILE.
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
