# The CRDs are generated from Rust types and have no values.

rbac:
  # Aggregate permissions on the TaskStore CRDs into the built-in view, edit and admin roles. Writing a TaskStoreCluster
  # implies creating pods in its namespace, so view gets read access only.
  aggregate: true
