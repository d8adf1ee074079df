# Lets pods reach the S3 server, which is not a pod: a Service without a selector, and the address behind it.
apiVersion: v1
kind: Namespace
metadata: { name: "@NAMESPACE@" }
---
apiVersion: v1
kind: Service
metadata: { name: "@NAME@", namespace: "@NAMESPACE@" }
spec:
  ports: [{ name: https, port: @PORT@ }]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: "@NAME@"
  namespace: "@NAMESPACE@"
  labels: { kubernetes.io/service-name: "@NAME@" }
addressType: IPv4
ports: [{ name: https, port: @PORT@ }]
# The hostname gives the bucket a DNS name of its own below that of the Service.
endpoints: [{ addresses: ["@ADDRESS@"], hostname: "@BUCKET@" }]
