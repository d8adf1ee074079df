{{- if (.Values.metrics.podMonitor).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "taskstore.name" . }}-relays
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "taskstore.labelsWith" (list . .Values.metrics.podMonitor.labels) | nindent 4 }}
spec:
  namespaceSelector:
    {{- if .Values.watchNamespaces }}
    matchNames:
      {{- toYaml .Values.watchNamespaces | nindent 6 }}
    {{- else }}
    any: true
    {{- end }}
  selector:
    matchLabels:
      app.kubernetes.io/name: taskstore-relay
  podMetricsEndpoints:
    - port: health
{{- if .Values.metrics.alerts.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "taskstore.name" . }}-outbox
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "taskstore.labelsWith" (list . .Values.metrics.alerts.labels) | nindent 4 }}
spec:
  groups:
    - name: taskstore-outbox
      rules:
        # Every replica reports the same table. Without the database, the age is unknown.
        - alert: TaskStoreOutboxStalled
          expr: max by (namespace, outbox) (taskstore_outbox_oldest_unsent_seconds) > 60 or max by (namespace, outbox) (taskstore_outbox_database_up) == 0
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: {{ "Outbox {{ $labels.namespace }}/{{ $labels.outbox }} has rows that are not being sent, or its relays cannot read the table." | quote }}
            description: The store or the database is unreachable, a queue is full, or a permission is missing. See the relay's log.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreOutboxStalled") }}
        - alert: TaskStoreOutboxRowsFailed
          expr: max by (namespace, outbox) (taskstore_outbox_failed_rows) > 0
          for: 1m
          labels: {severity: warning}
          annotations:
            summary: {{ "Outbox {{ $labels.namespace }}/{{ $labels.outbox }} has {{ $value }} rows with an error and no task." | quote }}
            description: See the error column of the table, then fix, resend or delete the rows.
            runbook_url: {{ include "taskstore.runbook" (list . "TaskStoreOutboxRowsFailed") }}
{{- end }}
{{- end }}
