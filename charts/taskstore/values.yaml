# All values of the operator's chart. Keys that are not listed here are refused.

# Number of operator pods. One of them leads and acts; if it fails, another takes over within about 10 s. Stores
# keep serving while no operator runs.
replicas: 2

# The operator's own image.
image:
  # Registry and name, without a tag.
  repository: taskstore-operator
  # Tag; empty means the chart's appVersion.
  tag: ""
  # Digest (sha256:...). When set it is used instead of the tag.
  digest: ""
  # Always, IfNotPresent or Never.
  pullPolicy: IfNotPresent

# The image of members whose TaskStoreCluster names none. A change applies only to members created afterwards.
member:
  image:
    # Registry and name, without a tag.
    repository: taskstore
    # Tag; empty means the chart's appVersion.
    tag: ""
    # Digest (sha256:...). When set it is used instead of the tag.
    digest: ""

# Secrets with credentials for the registry of the operator's image, as a list of {name: ...}. Members use the
# Secrets named in their TaskStoreCluster.
imagePullSecrets: []

# Name of the operator's objects, at most 53 characters. Empty means the release's name, with the chart's name added
# unless it is part of it.
fullnameOverride: ""

# A parent chart may set two more keys. `enabled` is for the condition of the dependency; only Helm reads it. `global`
# may contain anything, and this chart uses two of its keys:
#   imageRegistry     Registry for both images, in place of the one in `repository`.
#   imagePullSecrets  Secrets to use in addition to those above, as {name: ...} or as plain names.

# Namespaces whose TaskStoreClusters the operator runs. Empty means all namespaces, with a ClusterRole. Otherwise
# each listed namespace gets a Role and no cluster-wide rights are granted. The namespaces must already exist.
watchNamespaces: []

rbac:
  # Whether the chart creates the operator's roles and bindings. If not, you must create them.
  create: true

serviceAccount:
  # Whether the chart creates the operator's ServiceAccount.
  create: true
  # Name of the ServiceAccount; empty means the same name as the release's other objects.
  name: ""
  # Annotations of the ServiceAccount.
  annotations: {}

# Certificates of members, of the client port and of the operator. They are renewed without a restart.
certificates:
  # How long certificates are valid: hours, minutes and seconds, from 5m to 17520h.
  life: 8760h
  # How long before its end a certificate is renewed: at least 2m, because the kubelet takes that long to update a
  # mounted Secret. Empty means a third of its life.
  renewBefore: ""
  # How long clients get to read the new CA when a cluster's CA is replaced, from 2m to 720h. The operator waits
  # this long before the new CA signs, and again before the old CA is no longer trusted.
  authorityOverlap: 10m

# Log level of the operator, in the syntax of RUST_LOG: error, warn, info, debug, trace, or one per module.
logLevel: info

# Compute resources of each operator pod.
resources:
  requests:
    cpu: 50m
    memory: 64Mi
  limits:
    memory: 256Mi

# Labels and annotations that each operator pod gets in addition to its own.
podLabels: {}
podAnnotations: {}

# Where operator pods may run. Whatever is set here, they spread over nodes as far as possible.
nodeSelector: {}
tolerations: []
affinity: {}

# Priority class of the operator pods; empty means the cluster's default.
priorityClassName: ""

# Seconds that an operator pod gets to finish its current step and release the Lease.
terminationGracePeriodSeconds: 30

podDisruptionBudget:
  # Keeps at least one operator pod running during drains. Created only with two or more replicas.
  enabled: true

metrics:
  service:
    # Whether the chart creates a Service for Prometheus. The pods always serve /metrics on port 8080.
    enabled: true
    # Port of that Service.
    port: 8080
    # Annotations of that Service, for scrapers that discover their targets by annotations.
    annotations: {}
  alerts:
    # Whether the chart creates a PrometheusRule with alerts, and a ServiceMonitor through which Prometheus finds
    # the operator's metrics. Both need the Prometheus Operator. With `podMonitor` there are alerts on queues, disks
    # and members, too.
    enabled: false
    # Greatest age of the newest backup, in seconds, for clusters without log shipping. The default of a day and a
    # half suits nightly backups.
    backupAgeSecondsMax: 129600
    # Longest wait of an available task for a worker, in seconds. The alert needs `podMonitor`.
    taskAgeSecondsMax: 3600
    # A queue's growth is reported only above this many available tasks. The alert needs `podMonitor`.
    backlogMin: 1000
    # Where you serve a copy of this repository, ending with `/`. Each alert links to a page of its `docs` folder.
    docsUrl: ""
    # Labels by which Prometheus selects its rules and monitors.
    labels: {}
  dashboards:
    # Whether the chart creates ConfigMaps with two dashboards for Grafana, one for stores and one for the operator.
    # The first needs `podMonitor`, the second `alerts`.
    enabled: false
    # Namespace of these ConfigMaps; empty means the operator's. Grafana's own chart looks only into Grafana's
    # namespace.
    namespace: ""
    # Labels by which Grafana's sidecar finds dashboards.
    labels:
      grafana_dashboard: "1"
  podMonitor:
    # Whether the chart creates a PodMonitor through which Prometheus finds the metrics of all members. It needs the
    # Prometheus Operator.
    enabled: false
    # Labels by which Prometheus selects its monitors.
    labels: {}

networkPolicy:
  # Allows only metrics and health checks to reach the operator. Some network plugins do not enforce
  # NetworkPolicies and give no warning; the local cluster of `cargo cluster` is an example. Outgoing traffic is
  # not limited, because the chart does not know the API server's address.
  enabled: true
  # Who may read metrics, as a list of NetworkPolicy peers. Empty means everyone. The kubelet's health checks come
  # from the node, which all network plugins known to us allow.
  metricsFrom: []
