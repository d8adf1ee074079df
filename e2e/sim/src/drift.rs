//! A run in which one member applies a create differently. The operator must report it, and hinder nothing. In all other
//! runs, a report is a false alarm.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::OnceLock;
use std::time::Duration;

use serde_json::{Value, json};
use sim_os::{Process, now};
use state::commands::{Command, Entry};
use state::model::TaskId;
use tokio::time::sleep;

use crate::checks::{Invariant, Violation};
use crate::disk::Speed;
use crate::faults::Faults;
use crate::kubernetes::api::resource::CLUSTERS;
use crate::kubernetes::api::{self, items, text};
use crate::kubernetes::{Hardware, Kubernetes};
use crate::pick;
use crate::run::fail;
use crate::scenario::RECOVERY_TIMEOUT;
use crate::steady_load::{Producer, bootstrap};
use crate::timeline::say;
use crate::user::seconds;

const REPORTED_WITHIN: Duration = Duration::from_mins(5);

/// The pod that drifts, and the task that it stores differently.
static DRIFT: OnceLock<(String, OnceLock<TaskId>)> = OnceLock::new();

pub fn is_planted() -> bool {
    DRIFT.get().is_some()
}

/// Changes the first task that the drifting member creates, also whenever it replays that entry.
pub fn apply(entry: &mut Entry) {
    let is_drifting = |pod: &str| Process::try_current().is_some_and(|it| *it.name() == *pod);
    let Some((_, changed)) = DRIFT.get().filter(|(pod, _)| is_drifting(pod)) else {
        return;
    };
    for command in &mut entry.commands {
        let Command::CreateTasks(create) = command else {
            continue;
        };
        for new in &mut create.tasks {
            if *changed.get_or_init(|| new.task.id.clone()) == new.task.id {
                new.task.kind.push('!');
            }
        }
    }
}

pub async fn forbid_false_alarms(kubernetes: Rc<Kubernetes>) {
    while !is_planted() {
        for cluster in kubernetes.api().list(CLUSTERS) {
            let reported = &cluster["status"]["divergence"];
            if !reported.is_null() {
                fail(Invariant::Divergence.broken(format!("a false alarm: {reported}")));
            }
        }
        sleep(Duration::from_secs(1)).await;
    }
}

/// Even numbers plant the drift on the leader, and odd ones on a follower.
pub async fn run(number: u64) -> Result<(), Violation> {
    let disk = Speed {
        sync_ms_max: pick(&[3, 60]),
        bytes_per_second: None,
    };
    let changes = json!({"replicas": pick(&[3, 3, 5])});
    let faults = bootstrap(Hardware::large(disk, 0), changes).await?;
    let producer = Producer::of(&faults.stores[0]);
    tokio::select! {
        () = producer.run() => {}
        checked = check(&faults, number as usize % 2) => checked?,
    }
    producer.check().await
}

async fn check(faults: &Faults, position: usize) -> Result<(), Violation> {
    let store = &faults.stores[0];
    sleep(seconds(0..60)).await;
    let pods = faults.of_pods(&store.nodes()[position..=position], |it| {
        Some(it.key.name.clone())
    });
    let (pod, _) = DRIFT.get_or_init(|| (pods[0].clone(), OnceLock::new()));
    say!("{pod} drifts");
    let (planted_at, members) = (now(), store.object()["status"]["members"].clone());
    let (odd, others): (Vec<&Value>, _) = items(&members).iter().partition(|it| it["pod"] == **pod);
    let ids =
        |side: Vec<&Value>| json!({"members": Vec::from_iter(side.iter().map(|it| &it["id"]))});
    let expected = [odd, others].map(ids);
    let is_reported = || {
        let object = store.object();
        let sides = items(&object["status"]["divergence"]["sides"]);
        store.condition("Diverged")["status"] == "True"
            && expected.iter().all(|it| sides.contains(it))
    };
    let reported = store.expect("named both sides", REPORTED_WITHIN, is_reported);
    reported
        .await
        .map_err(|it| Invariant::Divergence.broken(it.detail))?;
    say!("reported after {:?}", now() - planted_at);

    faults.kill(&store.nodes()[..1]);
    let operator = store.kubernetes.sites[store.name].operator.get();
    operator.into_iter().for_each(Process::kill);
    let uids = || BTreeSet::from_iter(store.kubernetes.pods.borrow().keys().cloned());
    let before = uids();
    store.edit(json!({"restartedAt": api::now()}));
    let is_updated = || uids().is_disjoint(&before) && store.is_ready() && store.is_settled();
    store
        .expect("finished its rolling update", RECOVERY_TIMEOUT, is_updated)
        .await?;
    match text(&store.condition("Diverged"), "/status") {
        "True" => Ok(()),
        _ => Err(Invariant::Divergence.broken("the alarm ended while both sides remain")),
    }
}
