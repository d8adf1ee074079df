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
          env:
            - {name: TASKSTORE_ENDPOINTS, value: "demo:7400"}
            - {name: TASKSTORE_CA_FILE, value: /etc/taskstore/ca.crt}
          volumeMounts:
            - {name: taskstore-ca, mountPath: /etc/taskstore, readOnly: true}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
      volumes:
        # The operator updates this ConfigMap, and the client reloads it for every connection.
        - name: taskstore-ca
          configMap: {name: demo-ca}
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
          env:
            - {name: TASKSTORE_ENDPOINTS, value: "demo:7400"}
            - {name: TASKSTORE_CA_FILE, value: /etc/taskstore/ca.crt}
          volumeMounts:
            - {name: taskstore-ca, mountPath: /etc/taskstore, readOnly: true}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
      volumes:
        - name: taskstore-ca
          configMap: {name: demo-ca}
---
apiVersion: v1
kind: Service
metadata:
  name: reports
spec:
  selector: {app: reports-web}
  ports:
    - {port: 80, targetPort: 8000}
