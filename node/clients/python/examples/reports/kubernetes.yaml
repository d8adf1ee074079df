# Runs in the namespace of the store `demo`. Both Deployments use the same image.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: reports-worker
spec:
  replicas: 3
  selector:
    matchLabels: {app: reports-worker}
  template:
    metadata:
      labels: {app: reports-worker}
    spec:
      # Running tasks have 25 s to finish, and are then released.
      terminationGracePeriodSeconds: 35
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: worker
          image: registry.example.com/team/reports:1
          command: [python, worker.py]
          volumeMounts:
            - {name: taskstore, mountPath: /var/run/secrets/taskstore, readOnly: true}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
      volumes:
        # The client finds the store's address, CA and token here.
        - name: taskstore
          secret: {secretName: demo-credentials}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: reports-web
spec:
  replicas: 2
  selector:
    matchLabels: {app: reports-web}
  template:
    metadata:
      labels: {app: reports-web}
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: web
          image: registry.example.com/team/reports:1
          command: [gunicorn, --bind=0.0.0.0:8000, --threads=8, --worker-tmp-dir=/dev/shm, "web:app"]
          ports:
            - containerPort: 8000
          volumeMounts:
            - {name: taskstore, mountPath: /var/run/secrets/taskstore, readOnly: true}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
      volumes:
        - name: taskstore
          secret: {secretName: demo-credentials}
---
apiVersion: v1
kind: Service
metadata:
  name: reports
spec:
  selector: {app: reports-web}
  ports:
    - {port: 80, targetPort: 8000}
