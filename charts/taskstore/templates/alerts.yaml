{{- if .Values.metrics.alerts.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "taskstore.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "taskstore.labelsWith" (list . .Values.metrics.alerts.labels) | nindent 4 }}
spec:
  groups:
    - name: taskstore
      rules:
        # Every operator pod exports these metrics, so `max` deduplicates them.
        - alert: TaskStoreQuorumLost
          expr: max by (namespace, taskstore_dev_cluster) (taskstore_operator_cluster_trouble{condition="Quorate",status="False",reason!="NotInitialized"}) > 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: {{ include "taskstore.store" "has lost quorum and is unavailable." }}
            description: status.recovery of the TaskStoreCluster lists the surviving members and the code that confirms a recovery.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreQuorumLost") }}
        - alert: TaskStoreNotReady
          expr: max by (namespace, taskstore_dev_cluster, reason) (taskstore_operator_cluster_trouble{condition="Ready",status="False"}) > 0
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: {{ include "taskstore.store" "is not ready: {{ $labels.reason }}." }}
            description: See the Ready condition of the TaskStoreCluster.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreNotReady") }}
        - alert: TaskStoreDiverged
          expr: max by (namespace, taskstore_dev_cluster) (taskstore_operator_cluster_trouble{condition="Diverged",status="True"}) > 0
          labels: {severity: critical}
          annotations:
            summary: {{ include "taskstore.store" "has members with different states. A failover can lose acknowledged writes." }}
            description: status.divergence of the TaskStoreCluster lists the members of each side.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreDiverged") }}
        - alert: TaskStoreDegraded
          expr: max by (namespace, taskstore_dev_cluster, reason) (taskstore_operator_cluster_trouble{condition="Degraded",status="True"}) > 0
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "is degraded: {{ $labels.reason }}." }}
            description: The cluster has less redundancy than requested, or needs manual intervention. See its Degraded condition.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreDegraded") }}
        - alert: TaskStoreScalingLimited
          expr: max by (namespace, taskstore_dev_cluster, reason) (taskstore_operator_cluster_trouble{condition="ScalingLimited"}) > 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "is filling up and cannot grow: {{ $labels.reason }}." }}
            description: The ScalingLimited condition of the TaskStoreCluster gives the cause.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreScalingLimited") }}
        - alert: TaskStoreBackupNotReady
          expr: max by (namespace, taskstore_dev_cluster, reason) (taskstore_operator_cluster_trouble{condition="BackupReady"}) > 0
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "cannot be backed up: {{ $labels.reason }}." }}
            description: The BackupReady condition of the TaskStoreCluster names the missing permission or object.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreBackupNotReady") }}
        - alert: TaskStoreBackupNotVerified
          expr: max by (namespace, taskstore_dev_cluster, reason) (taskstore_operator_cluster_trouble{condition="BackupVerified",status="False"}) > 0
          for: 15m
          labels: {severity: critical}
          annotations:
            summary: {{ include "taskstore.store" "has a failed or overdue restore test." }}
            description: The BackupVerified condition of the TaskStoreCluster gives the cause, such as a damaged object or diverged members.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreBackupNotVerified") }}
        - alert: TaskStoreBackupNeverVerified
          expr: max by (namespace, taskstore_dev_cluster) (taskstore_operator_cluster_trouble{condition="BackupVerified",status="Unknown"}) > 0
          for: 1d
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "has never completed a restore test." }}
            description: The BackupVerified condition of the TaskStoreCluster shows what the test is waiting for.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreBackupNeverVerified") }}
        - alert: TaskStoreNotRecoverable
          expr: max by (namespace, taskstore_dev_cluster) (taskstore_operator_cluster_trouble{condition="BackupReady",reason="NotRecoverable"}) > 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: {{ include "taskstore.store" "could not be recovered from its bucket." }}
            description: The BackupReady condition of the TaskStoreCluster names the object, key or permission.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreNotRecoverable") }}
        - alert: TaskStoreBackupConflict
          expr: max by (namespace, taskstore_dev_cluster, reason) (taskstore_operator_cluster_trouble{condition="BackupConflict"}) > 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: {{ include "taskstore.store" "would not be chosen by a recovery from its bucket: {{ $labels.reason }}." }}
            description: It may have been recreated without its data. The BackupConflict condition of the TaskStoreCluster says why.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreBackupConflict") }}
        - alert: TaskStoreTakeoverNotReady
          expr: max by (namespace, taskstore_dev_cluster, reason) (taskstore_operator_cluster_trouble{condition="TakeoverReady"}) > 0
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "is not ready for a switchover or failover: {{ $labels.reason }}." }}
            description: The TakeoverReady condition of the TaskStoreCluster gives the cause.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreTakeoverNotReady") }}
        - alert: TaskStorePaused
          expr: max by (namespace, taskstore_dev_cluster) (taskstore_operator_cluster_trouble{condition="Paused",status="True"}) > 0
          for: 1h
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "is paused. The operator does not reconcile it, and no other alert reports its problems." }}
            description: Unset spec.paused of the TaskStoreCluster when maintenance is finished.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStorePaused") }}
        - alert: TaskStoreSpecInvalid
          expr: max by (namespace, taskstore_dev_cluster) (taskstore_operator_cluster_trouble{condition="Progressing",reason="InvalidSpec"}) > 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "has an invalid spec, which is not applied." }}
            description: The Progressing condition of the TaskStoreCluster names the field and the rule. Without an earlier valid spec, the cluster is not reconciled and no other alert reports its problems.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreSpecInvalid") }}
        - alert: TaskStoreLogNotShipped
          expr: max by (namespace, taskstore_dev_cluster) (taskstore_operator_cluster_data_loss_window_seconds{log_shipping="true"}) > 300
          for: 1m
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "is {{ $value | humanizeDuration }} behind on log shipping. A disaster now would lose those writes." }}
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreLogNotShipped") }}
        - alert: TaskStoreBackupOverdue
          expr: max by (namespace, taskstore_dev_cluster) (taskstore_operator_cluster_data_loss_window_seconds{log_shipping="false"}) > {{ int .Values.metrics.alerts.backupAgeSecondsMax }}
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "has had no backup for {{ $value | humanizeDuration }}." }}
            description: See the status of the cluster's TaskStoreBackups.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreBackupOverdue") }}
        - alert: TaskStoreOperatorMissing
          expr: absent(taskstore_operator_leads == 1)
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: No TaskStore operator is active. Clusters keep serving, but are not reconciled.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreOperatorMissing") }}
{{- end }}
