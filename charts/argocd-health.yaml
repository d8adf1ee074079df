# Argo CD health checks for all TaskStore kinds. They follow kstatus, as Flux and Helm do. To install them:
#   kubectl patch configmap argocd-cm --namespace argocd --patch-file charts/argocd-health.yaml
data:
  resource.customizations.health.taskstore.dev_TaskStoreCluster: &check |
    local status = obj.status
    if status == nil or (status.observedGeneration or obj.metadata.generation) ~= obj.metadata.generation then
      return {status = "Progressing", message = "waiting for the operator"}
    end
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end
    local stalled, reconciling, ready = conditions.Stalled, conditions.Reconciling, conditions.Ready
    if stalled and stalled.status == "True" then
      return {status = "Degraded", message = stalled.message}
    elseif reconciling and reconciling.status == "True" then
      return {status = "Progressing", message = reconciling.message}
    elseif ready and ready.status ~= "True" then
      return {status = "Progressing", message = ready.message}
    end
    return {status = "Healthy"}
  resource.customizations.health.taskstore.dev_TaskStoreNamespace: *check
  resource.customizations.health.taskstore.dev_TaskStoreBackup: *check
  resource.customizations.health.taskstore.dev_TaskStoreRestore: *check
