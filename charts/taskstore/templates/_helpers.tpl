{{/* Name of the release's objects: the release's name, with the chart's name added unless it is part of it. */}}
{{- define "taskstore.name" -}}
{{- /* Unlike release names, Service names cannot contain dots or start with a digit. */ -}}
{{- $release := .Release.Name | replace "." "-" -}}
{{- if regexMatch "^[0-9]" $release -}}
{{- $release = printf "taskstore-%s" $release -}}
{{- end -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride -}}
{{- else if contains "taskstore" $release -}}
{{- printf "%s-operator" ($release | trunc 44 | trimSuffix "-") -}}
{{- else -}}
{{- printf "%s-taskstore-operator" ($release | trunc 34 | trimSuffix "-") -}}
{{- end -}}
{{- end -}}

{{/* Labels that select the operator's pods. They never change within a release. */}}
{{- define "taskstore.selectorLabels" -}}
app.kubernetes.io/name: taskstore-operator
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* Labels of every object. */}}
{{- define "taskstore.labels" -}}
{{ include "taskstore.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | replace "+" "_" | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
app.kubernetes.io/part-of: taskstore
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimAll "-_." }}
{{- end -}}

{{/*
The chart's labels merged with the user's. Takes a list of the root context and the user's labels, which override
everything except the selector labels. Each label appears once, because some YAML parsers
reject duplicate keys.
*/}}
{{- define "taskstore.labelsWith" -}}
{{- $root := index . 0 -}}
{{- $ours := include "taskstore.labels" $root | fromYaml -}}
{{- $selected := include "taskstore.selectorLabels" $root | fromYaml -}}
{{- mergeOverwrite $ours (index . 1 | default dict) $selected | toYaml -}}
{{- end -}}

{{- define "taskstore.serviceAccount" -}}
{{- if .Values.serviceAccount.create -}}
{{- default (include "taskstore.name" .) .Values.serviceAccount.name -}}
{{- else -}}
{{- required "serviceAccount.name is required when serviceAccount.create is false" .Values.serviceAccount.name -}}
{{- end -}}
{{- end -}}

{{/* Image reference. A digest takes precedence over a tag; an empty tag means the chart's appVersion. */}}
{{- define "taskstore.image" -}}
{{- $root := index . 0 -}}
{{- $image := index . 1 -}}
{{- $repository := $image.repository -}}
{{- $registry := ($root.Values.global | default dict).imageRegistry -}}
{{- if and $registry (kindIs "string" $registry) -}}
{{- /* As in Docker, the part before the first slash is a registry if it contains a dot or a port. */ -}}
{{- $path := regexReplaceAll "^(localhost|[^/]*[.:][^/]*)/" $repository "" -}}
{{- $repository = printf "%s/%s" (trimSuffix "/" $registry) $path -}}
{{- end -}}
{{- if $image.digest -}}
{{- printf "%s@%s" $repository $image.digest -}}
{{- else -}}
{{- printf "%s:%s" $repository (default $root.Chart.AppVersion $image.tag) -}}
{{- end -}}
{{- end -}}

{{/* Pull secrets of this chart and of the parent chart. Parent charts list them as names or as {name: ...}. */}}
{{- define "taskstore.imagePullSecrets" -}}
{{- $global := (.Values.global | default dict).imagePullSecrets -}}
{{- $secrets := list -}}
{{- range concat (.Values.imagePullSecrets | default list) (kindIs "slice" $global | ternary $global list) -}}
{{- $name := . -}}
{{- if kindIs "map" . }}{{ $name = .name }}{{ end -}}
{{- $secrets = append $secrets (dict "name" $name) -}}
{{- end -}}
{{- with uniq $secrets }}{{ toYaml . }}{{ end -}}
{{- end -}}

{{/*
The operator's permissions in the namespaces that it watches, grouped by purpose. Secrets are never listed or
watched: RBAC cannot restrict that by label, so it would expose every Secret of the namespace.
*/}}
{{- define "taskstore.rules" -}}
# User-owned objects. The operator updates only their status.
- apiGroups: [taskstore.dev]
  resources: [taskstoreclusters, taskstorenamespaces, taskstorebackups, taskstorerestores]
  verbs: [get, list, watch]
- apiGroups: [taskstore.dev]
  resources: [taskstoreclusters/status, taskstorenamespaces/status, taskstorebackups/status, taskstorerestores/status]
  verbs: [update]
# A finalizer pauses the schedules of a deleted TaskStoreNamespace.
- apiGroups: [taskstore.dev]
  resources: [taskstorenamespaces]
  verbs: [patch]
# Restores create clusters, and then give up the ownership of their fields. A finalizer stops a cluster's app pods.
# Schedules create backups, and retention deletes them.
- apiGroups: [taskstore.dev]
  resources: [taskstoreclusters]
  verbs: [create, patch]
- apiGroups: [taskstore.dev]
  resources: [taskstorebackups]
  verbs: [create, delete]
# Each member has a pod and a volume.
- apiGroups: [""]
  resources: [pods, persistentvolumeclaims]
  verbs: [get, list, watch, create, patch, delete]
# Memory grows in place.
- apiGroups: [""]
  resources: [pods/resize]
  verbs: [patch]
# Services and the members' ServiceAccount. Garbage collection deletes them, but adopting one requires the delete verb
# where the API server enforces permissions on ownerReferences.
- apiGroups: [""]
  resources: [services, serviceaccounts]
  verbs: [get, list, watch, create, patch, delete]
# The app pods of a cluster with spec.members.
- apiGroups: [apps]
  resources: [deployments]
  verbs: [get, list, watch, create, update, patch, delete]
# Each cluster's PodDisruptionBudget.
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, update, delete]
# Certificates and keys. Secrets are read by name, never listed or watched.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, create, update, delete]
# The CA that clients trust.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, list, watch, create, update, delete]
# Events for kubectl describe.
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
{{- end -}}

{{/* An alert summary, prefixed with the cluster from the alert's labels. */}}
{{- define "taskstore.store" -}}
{{- print "TaskStore cluster {{ $labels.namespace }}/{{ $labels.taskstore_dev_cluster }} " . | quote -}}
{{- end -}}

{{/* URL of an alert's runbook. Takes a list of the root context and the alert's name. */}}
{{- define "taskstore.runbook" -}}
{{- printf "%sdocs/runbooks.md#%s" ((index . 0).Values.metrics.alerts.docsUrl | default "") (index . 1 | lower) | quote -}}
{{- end -}}
