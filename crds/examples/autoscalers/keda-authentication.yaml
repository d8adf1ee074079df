# Gives keda.yaml the store's CA, and a token that shows no payloads. docs/queues.md creates the Secret keda-client.
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: mailer
spec:
  secretTargetRef:
    - {parameter: token, name: mailer-credentials, key: monitor-token}
    - {parameter: ca, name: mailer-credentials, key: ca.crt}
    - {parameter: cert, name: keda-client, key: tls.crt}
    - {parameter: key, name: keda-client, key: tls.key}
