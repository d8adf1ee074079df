{{- if and .Values.metrics.alerts.enabled .Values.metrics.service.enabled }}
# The alert rules need the metrics that this ServiceMonitor collects.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "taskstore.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "taskstore.labelsWith" (list . .Values.metrics.alerts.labels) | nindent 4 }}
spec:
  selector:
    matchLabels:
      # Argo CD may overwrite the label app.kubernetes.io/instance of the Service.
      taskstore.dev/operator: {{ include "taskstore.name" . | quote }}
  endpoints:
    - port: metrics
      # Keep a cluster's namespace label instead of overwriting it with the operator's.
      honorLabels: true
{{- end }}
{{- if (.Values.metrics.podMonitor).enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "taskstore.name" . }}-members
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
      app.kubernetes.io/managed-by: taskstore-operator
      app.kubernetes.io/component: member
  # The members' metrics do not contain the name of their cluster.
  podTargetLabels: [taskstore.dev/cluster]
  podMetricsEndpoints:
    - port: health
{{- end }}
