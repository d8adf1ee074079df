# Tests for `promtool test rules`. Each test lists every alert that fires, so a false positive fails it too.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: unhealthy clusters alert, and healthy ones do not
    interval: 1m
    input_series:
      - {series: taskstore_operator_leads, values: 1x60}
      - {series: 'taskstore_operator_cluster_trouble{pod="op-1",namespace="shop",taskstore_dev_cluster="dead",condition="Quorate",status="False",reason="QuorumLost"}', values: 1x60}
      - {series: 'taskstore_operator_cluster_trouble{pod="op-2",namespace="shop",taskstore_dev_cluster="dead",condition="Quorate",status="False",reason="QuorumLost"}', values: 1x60}
      - {series: 'taskstore_operator_cluster_trouble{namespace="shop",taskstore_dev_cluster="dead",condition="Ready",status="False",reason="NoLeader"}', values: 1x60}
      - {series: 'taskstore_operator_cluster_trouble{namespace="shop",taskstore_dev_cluster="thin",condition="Degraded",status="True",reason="MemberDown"}', values: 1x60}
      - {series: 'taskstore_operator_cluster_trouble{namespace="shop",taskstore_dev_cluster="bare",condition="BackupReady",status="False",reason="DestinationRefused"}', values: 1x60}
      - {series: 'taskstore_operator_cluster_trouble{namespace="shop",taskstore_dev_cluster="bare",condition="BackupVerified",status="False",reason="DrillFailed"}', values: 1x60}
      - {series: 'taskstore_operator_cluster_trouble{namespace="shop",taskstore_dev_cluster="typo",condition="Progressing",status="False",reason="InvalidSpec"}', values: 1x60}
      - {series: 'taskstore_operator_cluster_data_loss_window_seconds{namespace="shop",taskstore_dev_cluster="late",log_shipping="true"}', values: 0+60x60}
      - {series: 'taskstore_operator_cluster_data_loss_window_seconds{namespace="shop",taskstore_dev_cluster="old",log_shipping="false"}', values: 200000x60}
      - {series: 'taskstore_operator_cluster_data_loss_window_seconds{namespace="shop",taskstore_dev_cluster="fine",log_shipping="true"}', values: 4x60}
      - {series: 'taskstore_operator_cluster_data_loss_window_seconds{namespace="shop",taskstore_dev_cluster="nightly",log_shipping="false"}', values: 80000x60}
    promql_expr_test:
      - expr: count by (alertname, taskstore_dev_cluster) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="TaskStoreQuorumLost", taskstore_dev_cluster="dead"}', value: 1}
          - {labels: '{alertname="TaskStoreNotReady", taskstore_dev_cluster="dead"}', value: 1}
          - {labels: '{alertname="TaskStoreDegraded", taskstore_dev_cluster="thin"}', value: 1}
          - {labels: '{alertname="TaskStoreBackupNotReady", taskstore_dev_cluster="bare"}', value: 1}
          - {labels: '{alertname="TaskStoreBackupNotVerified", taskstore_dev_cluster="bare"}', value: 1}
          - {labels: '{alertname="TaskStoreSpecInvalid", taskstore_dev_cluster="typo"}', value: 1}
          - {labels: '{alertname="TaskStoreLogNotShipped", taskstore_dev_cluster="late"}', value: 1}
          - {labels: '{alertname="TaskStoreBackupOverdue", taskstore_dev_cluster="old"}', value: 1}
    alert_rule_test:
      - alertname: TaskStoreNotReady
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: shop, taskstore_dev_cluster: dead, reason: NoLeader}
            exp_annotations:
              summary: 'TaskStore cluster shop/dead is not ready: NoLeader.'
              description: See the Ready condition of the TaskStoreCluster.
              runbook_url: https://docs.example.com/taskstore/docs/runbooks.md#taskstorenotready

  - name: a pause and a missing restore test alert late, a missing operator early
    interval: 4m
    input_series:
      - {series: 'taskstore_operator_cluster_trouble{namespace="shop",taskstore_dev_cluster="held",condition="Paused",status="True",reason="PausedBySpec"}', values: 1x400}
      - {series: 'taskstore_operator_cluster_trouble{namespace="shop",taskstore_dev_cluster="bare",condition="BackupVerified",status="Unknown",reason="NotDrilled"}', values: 1x400}
    promql_expr_test:
      - expr: count by (alertname, taskstore_dev_cluster) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="TaskStoreOperatorMissing"}', value: 1}
      - expr: count by (alertname, taskstore_dev_cluster) (ALERTS{alertstate="firing"})
        eval_time: 25h
        exp_samples:
          - {labels: '{alertname="TaskStoreOperatorMissing"}', value: 1}
          - {labels: '{alertname="TaskStorePaused", taskstore_dev_cluster="held"}', value: 1}
          - {labels: '{alertname="TaskStoreBackupNeverVerified", taskstore_dev_cluster="bare"}', value: 1}

  - name: a nearly full store alerts only if it is not growing
    interval: 1m
    input_series:
      - {series: taskstore_operator_leads, values: 1x30}
      - {series: 'taskstore_namespace_used_bytes{namespace="shop",taskstore_dev_cluster="grows",queue_namespace="a",resource="memory"}', values: 95x30}
      - {series: 'taskstore_namespace_limit_bytes{namespace="shop",taskstore_dev_cluster="grows",queue_namespace="a",resource="memory"}', values: 100x30}
      - {series: 'taskstore_operator_cluster_growing{namespace="shop",taskstore_dev_cluster="grows"}', values: 1x30}
      - {series: 'taskstore_namespace_used_bytes{namespace="shop",taskstore_dev_cluster="capped",queue_namespace="a",resource="memory"}', values: 95x30}
      - {series: 'taskstore_namespace_limit_bytes{namespace="shop",taskstore_dev_cluster="capped",queue_namespace="a",resource="memory"}', values: 100x30}
      - {series: 'taskstore_operator_cluster_trouble{namespace="shop",taskstore_dev_cluster="capped",condition="ScalingLimited",status="True",reason="AtMaximum"}', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname, taskstore_dev_cluster) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="TaskStoreMemoryNearlyFull", taskstore_dev_cluster="capped"}', value: 1}
          - {labels: '{alertname="TaskStoreScalingLimited", taskstore_dev_cluster="capped"}', value: 1}

  - name: a standby alerts when it lags or cannot take over, but not when its primary is idle
    interval: 1m
    input_series:
      - {series: taskstore_operator_leads, values: 1x30}
      - {series: 'taskstore_standby_lag_seconds{namespace="shop",taskstore_dev_cluster="late",pod="late-2-1"}', values: 0+60x30}
      - {series: 'taskstore_standby_lag_seconds{namespace="shop",taskstore_dev_cluster="idle",pod="idle-2-1"}', values: 38x30}
      - {series: 'taskstore_operator_cluster_trouble{namespace="shop",taskstore_dev_cluster="barred",condition="TakeoverReady",status="False",reason="TakeoverNotAllowed"}', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname, taskstore_dev_cluster) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="TaskStoreStandbyLagging", taskstore_dev_cluster="late"}', value: 1}
          - {labels: '{alertname="TaskStoreTakeoverNotReady", taskstore_dev_cluster="barred"}', value: 1}

  - name: backlogs, failing tasks, full disks and lagging members alert
    interval: 1m
    input_series:
      - {series: taskstore_operator_leads, values: 1x180}
      # Failover after 90 minutes.
      - {series: 'taskstore_queue_tasks{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="default",queue="grows",state="available"}', values: 0+50x90 stale}
      - {series: 'taskstore_queue_tasks{namespace="shop",taskstore_dev_cluster="demo",pod="demo-2",queue_namespace="default",queue="grows",state="available"}', values: _x90 4500+50x90}
      - {series: 'taskstore_queue_tasks{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="default",queue="small",state="available"}', values: 0+1x180}
      - {series: 'taskstore_queue_tasks{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="default",queue="full",state="available"}', values: 90000x180}
      - {series: 'taskstore_queue_oldest_available_seconds{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="default",queue="idle"}', values: 0+60x180}
      - {series: 'taskstore_queue_oldest_available_seconds{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="default",queue="busy"}', values: 30x180}
      - {series: 'taskstore_queue_events_total{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="default",queue="broken",event="failed"}', values: 0+10x180}
      - {series: 'taskstore_queue_events_total{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="default",queue="broken",event="completed"}', values: 0+1x180}
      - {series: 'taskstore_queue_events_total{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="default",queue="sound",event="failed"}', values: 0+10x180}
      - {series: 'taskstore_queue_events_total{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="default",queue="sound",event="completed"}', values: 0+100x180}
      - {series: 'taskstore_disk_high_water{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1"}', values: 1x180}
      - {series: 'taskstore_disk_high_water{namespace="shop",taskstore_dev_cluster="demo",pod="demo-2"}', values: 0x180}
      - {series: 'taskstore_disk_stalled{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1"}', values: 0x180}
      - {series: 'taskstore_disk_stalled{namespace="shop",taskstore_dev_cluster="demo",pod="demo-2"}', values: 1x180}
      - {series: 'taskstore_slow_entry_seconds{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1"}', values: 0+60x180}
      - {series: 'taskstore_slow_entry_seconds{namespace="shop",taskstore_dev_cluster="demo",pod="demo-2"}', values: 8x180}
      - {series: 'taskstore_raft_last_log_index{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1"}', values: 0+1000x180}
      - {series: 'taskstore_raft_applied_index{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1"}', values: 0+1000x180}
      - {series: 'taskstore_raft_applied_index{namespace="shop",taskstore_dev_cluster="demo",pod="demo-2"}', values: 0+500x180}
    promql_expr_test:
      - expr: count by (alertname, taskstore_dev_cluster, queue, pod) (ALERTS{alertstate="firing"})
        eval_time: 110m
        exp_samples:
          - {labels: '{alertname="TaskStoreBacklogGrows", taskstore_dev_cluster="demo", queue="grows"}', value: 1}
          - {labels: '{alertname="TaskStoreTaskWaitsTooLong", taskstore_dev_cluster="demo", queue="idle"}', value: 1}
          - {labels: '{alertname="TaskStoreTasksFail", taskstore_dev_cluster="demo", queue="broken"}', value: 1}
          - {labels: '{alertname="TaskStoreDiskNearlyFull", taskstore_dev_cluster="demo", pod="demo-1"}', value: 1}
          - {labels: '{alertname="TaskStoreDiskStalled", taskstore_dev_cluster="demo", pod="demo-2"}', value: 1}
          - {labels: '{alertname="TaskStoreSlowEntry", taskstore_dev_cluster="demo", pod="demo-1"}', value: 1}
          - {labels: '{alertname="TaskStoreMemberBehind", taskstore_dev_cluster="demo", pod="demo-2"}', value: 1}
    alert_rule_test:
      - alertname: TaskStoreTaskWaitsTooLong
        eval_time: 100m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, taskstore_dev_cluster: demo, queue_namespace: default, queue: idle}
            exp_annotations:
              summary: TaskStore cluster shop/demo has a task in queue default/idle that has been unclaimed for 1h 40m 0s.
              description: No worker is claiming from the queue, or higher-priority tasks are starving this one.
              runbook_url: https://docs.example.com/taskstore/docs/runbooks.md#taskstoretaskwaitstoolong

  - name: the memory alert needs a full leader
    interval: 1m
    input_series:
      - {series: taskstore_operator_leads, values: 1x10}
      # It reopens between scrapes.
      - {series: 'taskstore_memory_full{namespace="shop",taskstore_dev_cluster="full",pod="full-1"}', values: 1 0 1 0 1 0 1 0 1 0 1}
      - {series: 'taskstore_raft_leads{namespace="shop",taskstore_dev_cluster="full",pod="full-1"}', values: 1x10}
      # Only a follower is full.
      - {series: 'taskstore_memory_full{namespace="shop",taskstore_dev_cluster="near",pod="near-2"}', values: 1x10}
      - {series: 'taskstore_raft_leads{namespace="shop",taskstore_dev_cluster="near",pod="near-2"}', values: 0x10}
    promql_expr_test:
      - expr: count by (alertname, taskstore_dev_cluster) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="TaskStoreMemoryFull", taskstore_dev_cluster="full"}', value: 1}

  - name: the NearlyFull alerts compare each namespace with its limits
    interval: 1m
    input_series:
      - {series: taskstore_operator_leads, values: 1x10}
      - {series: 'taskstore_namespace_used_bytes{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="mail",resource="memory"}', values: 81x10}
      - {series: 'taskstore_namespace_limit_bytes{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="mail",resource="memory"}', values: 100x10}
      - {series: 'taskstore_namespace_used_bytes{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="mail",resource="storage"}', values: 90x10}
      - {series: 'taskstore_namespace_limit_bytes{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="mail",resource="storage"}', values: 100x10}
      - {series: 'taskstore_namespace_used_bytes{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="video",resource="memory"}', values: 80x10}
      - {series: 'taskstore_namespace_limit_bytes{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="video",resource="memory"}', values: 100x10}
      - {series: 'taskstore_namespace_used_bytes{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="video",resource="storage"}', values: 91x10}
      - {series: 'taskstore_namespace_limit_bytes{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="video",resource="storage"}', values: 100x10}
      # Both the old and the new leader report it.
      - {series: 'taskstore_namespace_used_bytes{namespace="shop",taskstore_dev_cluster="demo",pod="demo-2",queue_namespace="video",resource="memory"}', values: 80x10}
      - {series: 'taskstore_namespace_limit_bytes{namespace="shop",taskstore_dev_cluster="demo",pod="demo-2",queue_namespace="video",resource="memory"}', values: 100x10}
      # History fills the budget.
      - {series: 'taskstore_memory_data_bytes{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1"}', values: 100x10}
      - {series: 'taskstore_memory_budget_bytes{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1"}', values: 100x10}
    promql_expr_test:
      - expr: count by (alertname, taskstore_dev_cluster, queue_namespace) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="TaskStoreMemoryNearlyFull", taskstore_dev_cluster="demo", queue_namespace="mail"}', value: 1}
          - {labels: '{alertname="TaskStoreNearlyFull", taskstore_dev_cluster="demo", queue_namespace="video"}', value: 1}
    alert_rule_test:
      - alertname: TaskStoreMemoryNearlyFull
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, taskstore_dev_cluster: demo, queue_namespace: mail}
            exp_annotations:
              summary: TaskStore cluster shop/demo is at 81% of the memory limit of namespace mail.
              description: At the limit, new tasks are rejected. Add workers, delete dead letters or records, or raise spec.quotas or spec.resources.limits.memory.
              runbook_url: https://docs.example.com/taskstore/docs/runbooks.md#taskstorememorynearlyfull

  - name: an eviction alerts for 15 minutes, and a restart does not
    interval: 1m
    input_series:
      - {series: taskstore_operator_leads, values: 1x60}
      - {series: 'taskstore_evicted_total{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",what="tasks"}', values: 0x30 5x30}
      - {series: 'taskstore_evicted_total{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",what="errors"}', values: 0x60}
      # It reports 0 until it has loaded its data.
      - {series: 'taskstore_evicted_total{namespace="shop",taskstore_dev_cluster="restarted",pod="restarted-1",what="tasks"}', values: 7x30 0 7x29}
    promql_expr_test:
      - expr: count by (alertname, taskstore_dev_cluster, what) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="TaskStoreEvicting", taskstore_dev_cluster="demo", what="tasks"}', value: 1}
      - expr: ALERTS
        eval_time: 46m
        exp_samples: []

  - name: a queue alerts at 80 % of its length or size limit
    interval: 1m
    input_series:
      - {series: taskstore_operator_leads, values: 1x30}
      # Exactly 80 %, but only as the sum of all states.
      - {series: 'taskstore_queue_tasks{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="default",queue="long",state="available"}', values: 50x30}
      - {series: 'taskstore_queue_tasks{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="default",queue="long",state="running"}', values: 30x30}
      - {series: 'taskstore_queue_max_length{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="default",queue="long"}', values: 100x30}
      - {series: 'taskstore_queue_unfinished_bytes{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="default",queue="long"}', values: 799x30}
      - {series: 'taskstore_queue_max_bytes{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="default",queue="long"}', values: 1000x30}
      - {series: 'taskstore_queue_unfinished_bytes{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="default",queue="large"}', values: 900x30}
      - {series: 'taskstore_queue_max_bytes{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="default",queue="large"}', values: 1000x30}
      # 79 %, reported by both the old and the new leader.
      - {series: 'taskstore_queue_tasks{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="default",queue="below",state="available"}', values: 79x30}
      - {series: 'taskstore_queue_max_length{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="default",queue="below"}', values: 100x30}
      - {series: 'taskstore_queue_tasks{namespace="shop",taskstore_dev_cluster="demo",pod="demo-2",queue_namespace="default",queue="below",state="available"}', values: 79x30}
      - {series: 'taskstore_queue_max_length{namespace="shop",taskstore_dev_cluster="demo",pod="demo-2",queue_namespace="default",queue="below"}', values: 100x30}
      - {series: 'taskstore_queue_tasks{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="default",queue="unlimited",state="available"}', values: 900x30}
      - {series: 'taskstore_queue_unfinished_bytes{namespace="shop",taskstore_dev_cluster="demo",pod="demo-1",queue_namespace="default",queue="unlimited"}', values: 900000x30}
    promql_expr_test:
      - expr: count by (alertname, queue, setting) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="TaskStoreQueueNearLimit", queue="long", setting="max_length"}', value: 1}
          - {labels: '{alertname="TaskStoreQueueNearLimit", queue="large", setting="max_bytes"}', value: 1}

  - name: a divergence pages at once
    interval: 1m
    input_series:
      - {series: taskstore_operator_leads, values: 1x5}
      - {series: 'taskstore_operator_cluster_trouble{namespace="shop",taskstore_dev_cluster="split",condition="Diverged",status="True",reason="StatesDiffer"}', values: 1x5}
    promql_expr_test:
      - expr: count by (alertname, severity, taskstore_dev_cluster) (ALERTS{alertstate="firing"})
        eval_time: 0m
        exp_samples:
          - {labels: '{alertname="TaskStoreDiverged", severity="critical", taskstore_dev_cluster="split"}', value: 1}

  - name: a first start is no quorum loss, and a backup conflict pages
    interval: 1m
    input_series:
      - {series: taskstore_operator_leads, values: 1x5}
      - {series: 'taskstore_operator_cluster_trouble{namespace="shop",taskstore_dev_cluster="new",condition="Quorate",status="False",reason="NotInitialized"}', values: 1x5}
      - {series: 'taskstore_operator_cluster_trouble{namespace="shop",taskstore_dev_cluster="lost",condition="Quorate",status="False",reason="QuorumLost"}', values: 1x5}
      - {series: 'taskstore_operator_cluster_trouble{namespace="shop",taskstore_dev_cluster="empty",condition="BackupConflict",status="True",reason="PredecessorFound"}', values: 1x5}
      - {series: 'taskstore_operator_cluster_trouble{namespace="shop",taskstore_dev_cluster="expired",condition="BackupReady",status="False",reason="NotRecoverable"}', values: 1x5}
    promql_expr_test:
      - expr: count by (alertname, taskstore_dev_cluster) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="TaskStoreQuorumLost", taskstore_dev_cluster="lost"}', value: 1}
          - {labels: '{alertname="TaskStoreBackupConflict", taskstore_dev_cluster="empty"}', value: 1}
          - {labels: '{alertname="TaskStoreNotRecoverable", taskstore_dev_cluster="expired"}', value: 1}
  - name: damaged payloads alert for an hour, even if they were found before the first scrape
    interval: 1m
    input_series:
      - {series: taskstore_operator_leads, values: 1x120}
      - {series: 'taskstore_payloads_lost_total{taskstore_dev_cluster="early",pod="early-1"}', values: 2x120}
      - {series: 'taskstore_payloads_lost_total{taskstore_dev_cluster="fine",pod="fine-1"}', values: 0x120}
      - {series: 'taskstore_payloads_repaired_total{taskstore_dev_cluster="late",pod="late-1"}', values: 0x10 3x110}
    promql_expr_test:
      - expr: count by (alertname, taskstore_dev_cluster) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="TaskStorePayloadsLost", taskstore_dev_cluster="early"}', value: 1}
          - {labels: '{alertname="TaskStorePayloadsDamaged", taskstore_dev_cluster="late"}', value: 1}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 100m
        exp_samples: []
