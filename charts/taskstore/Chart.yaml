apiVersion: v2
name: taskstore
description: The TaskStore operator. It runs highly available task stores from TaskStoreCluster objects. Install the taskstore-crds chart first.
type: application
version: 0.1.0
appVersion: "0.1.0"
kubeVersion: ">=1.31.0-0"
keywords: [queue, tasks, raft, operator]
