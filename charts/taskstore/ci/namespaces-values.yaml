# A single operator pod for two namespaces, with Roles only, and metrics restricted to one scraper namespace.
replicas: 1
watchNamespaces: [shop, billing]
metrics:
  podMonitor:
    enabled: true
networkPolicy:
  metricsFrom:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
