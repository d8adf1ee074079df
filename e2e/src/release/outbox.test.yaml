# Tests of the outbox alerts, for `promtool test rules`.
rule_files: [alerts.yaml]
tests:
  - name: an outbox alerts once, however many relays report it
    interval: 1m
    input_series:
      - {series: 'taskstore_outbox_oldest_unsent_seconds{namespace="shop",outbox="stuck",pod="a"}', values: 0+60x20}
      - {series: 'taskstore_outbox_oldest_unsent_seconds{namespace="shop",outbox="stuck",pod="b"}', values: 0+60x20}
      - {series: 'taskstore_outbox_database_up{namespace="shop",outbox="cut-off",pod="a"}', values: 0x20}
      - {series: 'taskstore_outbox_database_up{namespace="shop",outbox="cut-off",pod="b"}', values: 0x20}
      - {series: 'taskstore_outbox_failed_rows{namespace="shop",outbox="invalid",pod="a"}', values: 3x20}
      - {series: 'taskstore_outbox_failed_rows{namespace="shop",outbox="invalid",pod="b"}', values: 3x20}
      # One working relay is enough.
      - {series: 'taskstore_outbox_database_up{namespace="shop",outbox="healthy",pod="a"}', values: 0x20}
      - {series: 'taskstore_outbox_database_up{namespace="shop",outbox="healthy",pod="b"}', values: 1x20}
      - {series: 'taskstore_outbox_oldest_unsent_seconds{namespace="shop",outbox="healthy",pod="b"}', values: 1x20}
      - {series: 'taskstore_outbox_failed_rows{namespace="shop",outbox="healthy",pod="b"}', values: 0x20}
    promql_expr_test:
      - expr: count by (alertname, outbox) (ALERTS{alertstate="firing", outbox!=""})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="TaskStoreOutboxStalled", outbox="stuck"}', value: 1}
          - {labels: '{alertname="TaskStoreOutboxStalled", outbox="cut-off"}', value: 1}
          - {labels: '{alertname="TaskStoreOutboxRowsFailed", outbox="invalid"}', value: 1}
