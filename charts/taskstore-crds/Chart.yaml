apiVersion: v2
name: taskstore-crds
description: The TaskStore CRDs. They are kept on uninstall, because deleting a CRD deletes all of its objects.
type: application
version: 0.1.0
appVersion: "0.1.0"
kubeVersion: ">=1.31.0-0"
