{{- if and .Values.metrics.alerts.enabled (.Values.metrics.podMonitor).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "taskstore.name" . }}-stores
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "taskstore.labelsWith" (list . .Values.metrics.alerts.labels) | nindent 4 }}
spec:
  groups:
    - name: taskstore-stores
      rules:
        # Only the leader exports per-queue metrics. `max` covers the overlap during a failover.
        - alert: TaskStoreBacklogGrows
          expr: max by (namespace, taskstore_dev_cluster, queue_namespace, queue) (taskstore_queue_tasks{state="available"}) > {{ int (.Values.metrics.alerts.backlogMin | default 1000) }} and max by (namespace, taskstore_dev_cluster, queue_namespace, queue) (taskstore_queue_tasks{state="available"}) > 2 * max by (namespace, taskstore_dev_cluster, queue_namespace, queue) (taskstore_queue_tasks{state="available"} offset 1h)
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "has {{ $value }} available tasks in queue {{ $labels.queue_namespace }}/{{ $labels.queue }}, more than twice as many as an hour ago." }}
            description: Tasks arrive faster than workers complete them. Add workers, or find out why they are slow.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreBacklogGrows") }}
        - alert: TaskStoreTaskWaitsTooLong
          expr: max by (namespace, taskstore_dev_cluster, queue_namespace, queue) (taskstore_queue_oldest_available_seconds) > {{ int (.Values.metrics.alerts.taskAgeSecondsMax | default 3600) }}
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "has a task in queue {{ $labels.queue_namespace }}/{{ $labels.queue }} that has been unclaimed for {{ $value | humanizeDuration }}." }}
            description: No worker is claiming from the queue, or higher-priority tasks are starving this one.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreTaskWaitsTooLong") }}
        # Workers that scale up from zero may need a new node first.
        - alert: TaskStoreNoWorker
          expr: max by (namespace, taskstore_dev_cluster, queue_namespace, queue) (taskstore_queue_no_worker) > 0
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "has available tasks in queue {{ $labels.queue_namespace }}/{{ $labels.queue }}, but no worker." }}
            description: The workers are down, use another queue or namespace, or lack the Work permission.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreNoWorker") }}
        - alert: TaskStoreTasksFail
          expr: sum by (namespace, taskstore_dev_cluster, queue_namespace, queue) (increase(taskstore_queue_events_total{event=~"failed|abandoned"}[15m])) > 10 and sum by (namespace, taskstore_dev_cluster, queue_namespace, queue) (increase(taskstore_queue_events_total{event=~"failed|abandoned"}[15m])) > sum by (namespace, taskstore_dev_cluster, queue_namespace, queue) (increase(taskstore_queue_events_total{event="completed"}[15m]))
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "had {{ $value | humanize }} failed attempts in queue {{ $labels.queue_namespace }}/{{ $labels.queue }} in 15 minutes, more than it completed." }}
            description: Run `taskstore task failures` on the queue. Lease expirations count as failed attempts.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreTasksFail") }}
        # The ratios are computed per pod, so a queue is not counted twice during a failover.
        - alert: TaskStoreQueueNearLimit
          expr: max by (namespace, taskstore_dev_cluster, queue_namespace, queue, setting) (label_replace(sum without (state) (taskstore_queue_tasks) / taskstore_queue_max_length, "setting", "max_length", "", "") or label_replace(taskstore_queue_unfinished_bytes / taskstore_queue_max_bytes, "setting", "max_bytes", "", "")) >= 0.8
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "has queue {{ $labels.queue_namespace }}/{{ $labels.queue }} at {{ $value | humanizePercentage }} of its {{ $labels.setting }}." }}
            description: At the limit, new tasks for this queue are rejected with QUEUE_FULL. Add workers, slow down the producers, or raise the limit.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreQueueNearLimit") }}
        - alert: TaskStoreSlowEntry
          expr: max by (namespace, taskstore_dev_cluster, pod) (taskstore_slow_entry_seconds) > 30
          labels: {severity: critical}
          annotations:
            summary: {{ include "taskstore.store" "has been applying one log entry on {{ $labels.pod }} for {{ $value | humanizeDuration }}." }}
            description: The member serves nothing meanwhile. Do not restart it, because that repeats the work. The Ready condition names the entry.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreSlowEntry") }}
        # One slow call sets the gauge for 30 s.
        - alert: TaskStoreDiskStalled
          expr: max by (namespace, taskstore_dev_cluster, pod) (taskstore_disk_stalled) > 0
          for: 1m
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "has a stalled disk on {{ $labels.pod }}." }}
            description: Calls to the disk hang or take over 2 s. Check the volume, and its IOPS and throughput limits.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreDiskStalled") }}
        - alert: TaskStoreDiskNearlyFull
          expr: max by (namespace, taskstore_dev_cluster, pod) (taskstore_disk_high_water) > 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: {{ include "taskstore.store" "is rejecting new tasks because the disk of {{ $labels.pod }} is nearly full." }}
            description: Increase spec.storage.size of the TaskStoreCluster, or settle tasks.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreDiskNearlyFull") }}
        # Only the leader rejects creates. A slowly draining store reopens for moments, hence the range.
        - alert: TaskStoreMemoryFull
          expr: max by (namespace, taskstore_dev_cluster) (max_over_time(taskstore_memory_full[2m]) and taskstore_raft_leads == 1) > 0
          for: 3m
          labels: {severity: critical}
          annotations:
            summary: {{ include "taskstore.store" "is rejecting new tasks because its memory is full." }}
            description: Raise spec.resources.limits.memory of the TaskStoreCluster, add workers, or delete tasks or records. Its CapacityAvailable condition names the fullest namespace.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreMemoryFull") }}
        # Neither of these two alerts fires while autoscaling is growing the store.
        - alert: TaskStoreMemoryNearlyFull
          expr: max by (namespace, taskstore_dev_cluster, queue_namespace) (clamp_max(taskstore_namespace_used_bytes{resource="memory"} / taskstore_namespace_limit_bytes, 1)) > 0.8 unless on (namespace, taskstore_dev_cluster) taskstore_operator_cluster_growing
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "is at {{ $value | humanizePercentage }} of the memory limit of namespace {{ $labels.queue_namespace }}." }}
            description: At the limit, new tasks are rejected. Add workers, delete dead letters or records, or raise spec.quotas or spec.resources.limits.memory.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreMemoryNearlyFull") }}
        - alert: TaskStoreNearlyFull
          expr: max by (namespace, taskstore_dev_cluster, queue_namespace) (clamp_max(taskstore_namespace_used_bytes{resource="storage"} / taskstore_namespace_limit_bytes, 1)) > 0.9 unless on (namespace, taskstore_dev_cluster) taskstore_operator_cluster_growing
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "is at {{ $value | humanizePercentage }} of the storage limit of namespace {{ $labels.queue_namespace }}." }}
            description: At the limit, new tasks are rejected. Add workers, delete dead letters or records, raise spec.quotas or spec.storage.size, or split the store. After a split, delete the old copy of the moved namespaces.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreNearlyFull") }}
        # A member may find damage before its first scrape, when `increase` has nothing to compare with.
        - alert: TaskStorePayloadsLost
          expr: sum by (namespace, taskstore_dev_cluster) (increase(taskstore_payloads_lost_total[1h]) > 0 or (taskstore_payloads_lost_total > 0 unless taskstore_payloads_lost_total offset 1h))
          labels: {severity: critical}
          annotations:
            summary: {{ include "taskstore.store" "dead-lettered tasks whose payloads are damaged on every member." }}
            description: These tasks cannot be retried. Create them again, and check the disks.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStorePayloadsLost") }}
        - alert: TaskStorePayloadsDamaged
          expr: max by (namespace, taskstore_dev_cluster, pod) (taskstore_damaged_payloads > 0 or increase(taskstore_payloads_repaired_total[1h]) > 0 or (taskstore_payloads_repaired_total > 0 unless taskstore_payloads_repaired_total offset 1h))
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "found damaged payloads on the disk of {{ $labels.pod }}." }}
            description: The member repairs them from other copies. Replace it if this happens again.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStorePayloadsDamaged") }}
        # The counter is replicated, so `increase` would count it again on each member that restarts and catches up.
        - alert: TaskStoreEvicting
          expr: max by (namespace, taskstore_dev_cluster, what) (taskstore_evicted_total) - max by (namespace, taskstore_dev_cluster, what) (max_over_time(taskstore_evicted_total[15m] offset 15m)) > 0
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "ran out of space and evicted {{ $labels.what }}: {{ $value | humanize }} in 15 minutes." }}
            description: History is deleted before its retention ends, or progress reports are dropped. Unfinished tasks, dead letters and records are safe. Shorten retention, or raise spec.resources.limits.memory or spec.storage.size.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreEvicting") }}
        - alert: TaskStoreStandbyLagging
          expr: max by (namespace, taskstore_dev_cluster) (taskstore_standby_lag_seconds) > 120
          for: 1m
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "is a standby that is {{ $value | humanizeDuration }} behind its primary." }}
            description: The primary is down or not shipping its log, or the standby cannot read the bucket.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreStandbyLagging") }}
        - alert: TaskStoreMemberBehind
          expr: max by (namespace, taskstore_dev_cluster) (taskstore_raft_last_log_index) - on (namespace, taskstore_dev_cluster) group_right () max by (namespace, taskstore_dev_cluster, pod) (taskstore_raft_applied_index) > 10000
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: {{ include "taskstore.store" "has a member, {{ $labels.pod }}, that is {{ $value }} log entries behind." }}
            description: Its disk, node or network is too slow. The cluster has less redundancy until it catches up.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreMemberBehind") }}
{{- end }}
