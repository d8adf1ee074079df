//! Implements `kubectl taskstore rollout`: waits for a release, or returns to the last template that worked.

use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use crds::conditions::{State, get, is_true};
use crds::{ConditionType, Reason, TaskStoreCluster};
use kube::api::{Patch, PatchParams};
use serde_json::json;

use super::Session;
use crate::apply::accepted;
use crate::world::{recorded, uid};

/// Flux reverts fields whose manager's name starts with `kubectl`.
const FIELD_MANAGER: &str = "taskstore-rollout";
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, PartialEq, Eq)]
pub enum Progress {
    Complete,
    Waiting(String),
    /// It needs a person.
    Failed(String),
}

pub fn progress(cluster: &TaskStoreCluster) -> Progress {
    let (spec, status) = (&cluster.spec, recorded(cluster));
    let unless = [
        (spec.paused, "spec.paused is set"),
        (spec.hibernated, "spec.hibernated is set"),
    ];
    if let Some((_, cause)) = unless.into_iter().find(|(is_set, _)| *is_set) {
        return Progress::Failed(cause.into());
    }
    let progressing = get(&status.conditions, ConditionType::Progressing);
    let progressing =
        progressing.filter(|_| status.observed_generation == cluster.metadata.generation);
    let Some(progressing) = progressing else {
        return Progress::Waiting("the operator has not seen this spec yet".into());
    };
    let (message, is_progressing) = (
        progressing.message.clone(),
        progressing.status == State::True.as_str(),
    );
    // The store may be busy with more than its app, such as the replacement of a member.
    let is_running = match spec.template {
        Some(_) => status.release.is_some(),
        None => is_progressing,
    };
    if progressing.reason == Reason::InvalidSpec.as_str() {
        Progress::Failed(message)
    } else if !is_running {
        Progress::Complete
    } else if is_true(&status.conditions, ConditionType::Stalled) {
        let stalled = get(&status.conditions, ConditionType::Stalled);
        Progress::Failed(stalled.map_or(message, |it| it.message.clone()))
    } else if is_progressing {
        Progress::Waiting(message)
    } else {
        Progress::Waiting("the app is not Ready in all pods yet".into())
    }
}

/// Prints each step, and fails if the release stalls or takes longer than `timeout`.
pub async fn status(session: &Session, timeout: Option<Duration>) -> Result<String> {
    let (name, mut last) = (session.full_name(), String::new());
    let clusters = session.api::<TaskStoreCluster>();
    let watch = async {
        let mut ticks = tokio::time::interval(POLL_INTERVAL);
        loop {
            ticks.tick().await;
            let cluster = match clusters.get_opt(session.name()).await {
                Ok(found) => found.filter(|it| uid(it) == uid(&session.cluster)),
                Err(error) => {
                    eprintln!("warning: cannot get {name}; retrying: {error}");
                    continue;
                }
            };
            match progress(&cluster.with_context(|| format!("{name} was deleted"))?) {
                Progress::Complete => return Ok(format!("{name} is rolled out.\n")),
                Progress::Failed(cause) => bail!("{name} does not roll out: {cause}"),
                Progress::Waiting(step) if step == last => {}
                Progress::Waiting(step) => {
                    println!("{step}");
                    last = step;
                }
            }
        }
    };
    let watched = tokio::time::timeout(timeout.unwrap_or(Duration::MAX), watch).await;
    watched.unwrap_or_else(|_| bail!("{name} has not rolled out in time: {last}"))
}

pub async fn undo(session: &Session) -> Result<String> {
    let name = session.full_name();
    let current = session.cluster.spec.template.as_ref();
    let current =
        current.with_context(|| format!("{name} has no app, because spec.template is not set"))?;
    let templates = accepted::templates(&session.client, &session.cluster).await?;
    let earlier = templates.before(current);
    let earlier = earlier.with_context(|| format!("no earlier template of {name} has worked"))?;
    // A merge patch would keep the fields that only the current template has.
    let change = json!([
        {"op": "test", "path": "/spec/template/spec", "value": current.spec},
        {"op": "replace", "path": "/spec/template", "value": earlier},
    ]);
    let how = PatchParams {
        field_manager: Some(FIELD_MANAGER.to_owned()),
        ..PatchParams::default()
    };
    let change = Patch::<()>::Json(serde_json::from_value(change)?);
    let clusters = session.api::<TaskStoreCluster>();
    let patched = clusters.patch(session.name(), &how, &change).await;
    patched.with_context(|| format!("set spec.template of {name}"))?;
    Ok(format!("{name} is rolling back.\n"))
}
