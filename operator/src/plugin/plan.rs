//! Implements `kubectl taskstore plan`: shows what the operator would do next and what it waits for, computed
//! with the operator's own `plan`.

use std::collections::BTreeSet;

use anyhow::Result;
use crds::conditions::message;
use crds::status::Operation;
use crds::validate::blocking_violations;
use crds::{ConditionType, Reason, TaskStoreCluster, Violation};
use jiff::Timestamp;
use serde_json::{Map, Value, json};

use super::Session;
use super::snapshot::snapshot;
use crate::plan::{Plan, plan};
use crate::world::{Names, cluster_name, recorded, rfc3339};

pub async fn run(session: &Session) -> Result<String> {
    let violations = blocking_violations(&session.cluster);
    let mut rejected = Vec::from_iter(violations.iter().map(Violation::to_string));
    if rejected.is_empty() {
        rejected.extend(dry_run_error(&session.cluster).map(str::to_owned));
    }
    if !rejected.is_empty() {
        return Ok(format!("{UNTIL_CORRECTED}:\n  {}\n", rejected.join("\n  ")));
    }
    let observed = snapshot(session).await?;
    let plan = plan(&session.cluster, &observed, Timestamp::now());
    Ok(render(&session.cluster, &plan))
}

const UNTIL_CORRECTED: &str =
    "The spec is invalid. The last valid spec stays in effect until this is fixed";

/// Only the operator performs the dry run, so its result is quoted from the condition.
fn dry_run_error(cluster: &TaskStoreCluster) -> Option<&str> {
    let (status, kind) = (recorded(cluster), ConditionType::Progressing);
    let reported = message(&status.conditions, kind, Reason::InvalidSpec);
    reported.filter(|_| status.observed_generation == cluster.metadata.generation)
}

pub fn render(cluster: &TaskStoreCluster, plan: &Plan) -> String {
    let (mut text, names) = (String::new(), Names(cluster_name(cluster)));
    if plan.must_record(cluster) {
        text.push_str("The operator would first update the status:\n");
        for line in status_changes(cluster, plan, names) {
            text.push_str(&format!("  {line}\n"));
        }
    }
    if !plan.actions.is_empty() {
        text.push_str(match plan.must_record(cluster) {
            true => "Then, if nothing else changes, it would:\n",
            false => "The operator would:\n",
        });
        for action in &plan.actions {
            let info = action.info(names);
            let unless = match info.is_tracked_in_memory {
                true => " (unless the operator has already requested it)",
                false => "",
            };
            let (summary, safe) = (info.message, info.safety);
            text += &format!("  {summary}{unless}\n    safe: {safe}\n");
        }
    }
    let conditions = &recorded(cluster).conditions;
    if let Some(error) = message(
        conditions,
        ConditionType::Progressing,
        Reason::WaitingForApiServer,
    ) {
        text += &format!("Its last attempt failed: {error}\n");
    }
    if !plan.waiting.is_empty() {
        text.push_str("Waiting:\n");
        for waiting in &plan.waiting {
            text += &format!("  {}: {}\n", waiting.reason(), waiting.message(names));
        }
    }
    if let Some(state) = &plan.app_pods {
        text += &format!("App pods: {}.\n", state.condition(names).2);
    }
    if let Some(rotation) = &plan.rotation {
        text.push_str(&format!("{}.\n", rotation.message(names)));
    }
    if text.is_empty() {
        text.push_str("Nothing to do: the cluster matches its spec.\n");
    }
    if let Some(at) = plan.wake_at {
        text.push_str(&format!(
            "Next reconcile at {}, unless something changes earlier.\n",
            rfc3339(at)
        ));
    }
    text
}

fn status_changes(cluster: &TaskStoreCluster, plan: &Plan, names: Names<'_>) -> Vec<String> {
    let before = json!(recorded(cluster));
    let after = json!(plan.progress);
    let fields = [&before, &after].into_iter().filter_map(Value::as_object);
    let fields: BTreeSet<&String> = fields.flat_map(Map::keys).collect();
    let changed = fields.into_iter().filter(|it| before[it] != after[it]);
    let lines = changed.map(|field| match &plan.progress.operation {
        Some(known) if field == "operation" => format!("{field}: {}", operation(known, names)),
        _ if after[field].is_null() => format!("{field}: none"),
        _ => format!("{field}: {}", after[field]),
    });
    lines.collect()
}

/// For example: `ScaleOut, step CatchUp, demo-1-4, since …`.
pub fn operation(operation: &Operation, names: Names<'_>) -> String {
    let job = operation.job.fields();
    let mut parts = vec![format!("{:?}, step {:?}", job.kind, job.step)];
    parts.extend(Some(names.list(&job.members)).filter(|members| !members.is_empty()));
    parts.extend(
        job.replaces
            .map(|old| format!("replaces {}", names.of(old))),
    );
    parts.push(format!("since {}", rfc3339(operation.started_at.0)));
    parts.join(", ")
}
