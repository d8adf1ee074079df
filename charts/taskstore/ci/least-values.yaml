# Disables every optional part of the chart.
rbac:
  create: false
serviceAccount:
  create: false
  name: operator
podDisruptionBudget:
  enabled: false
metrics:
  service:
    enabled: false
networkPolicy:
  enabled: false
