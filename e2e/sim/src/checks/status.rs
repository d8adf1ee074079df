//! Status tells the truth about hung disks and outages, and the operator replaces nobody in an outage.
//!
//! The truth comes from the applied log and the simulated processes, disks and links, never from what a member reports.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;
use sim_os::net::are_connected;
use sim_os::{Machine, Process, State, now};

use super::{Invariant, Violation, quorum};
use crate::disk::Hang;
use crate::kubernetes::api::resource::CLUSTERS;
use crate::kubernetes::api::{Key, items, text};
use crate::kubernetes::{Kubernetes, Pod};
use crate::lock;
use crate::run::history;
use crate::timeline::{Milestone, reach};

pub const UNREADY_WITHIN: Duration = Duration::from_mins(1);
pub const NAMED_WITHIN: Duration = Duration::from_secs(30);
/// An idle member first touches its disk after ten seconds, and reports a hung sync thirty seconds later.
const HELD_WITHIN: Duration = Duration::from_secs(45);

/// Follows one site's store. Its timers run only while the operator can do its work.
pub struct Monitor {
    site: &'static str,
    outage_since: Option<Duration>,
    hung_since: BTreeMap<Process, Duration>,
    last_operation: String,
}

impl Monitor {
    pub fn new(site: &'static str) -> Monitor {
        Monitor {
            site,
            outage_since: None,
            hung_since: BTreeMap::new(),
            last_operation: String::new(),
        }
    }

    pub fn check(&mut self, kubernetes: &Kubernetes) -> Result<(), Violation> {
        let site = &kubernetes.sites[self.site];
        let api_server = *lock(&site.server.health);
        let is_working = (site.operator.get()).is_some_and(|it| it.state() == State::Running)
            && api_server.delay.is_zero()
            && !api_server.is_flaky;
        let key = Key::new(CLUSTERS, self.site, self.site);
        let Some(store) = kubernetes.api().get(&key).filter(|_| is_working) else {
            *self = Monitor::new(self.site);
            return Ok(());
        };
        self.check_outage(&store["status"], can_commit(kubernetes, &store))?;
        self.check_disks(&store["status"], kubernetes)
    }

    fn check_outage(&mut self, status: &Value, can_commit: bool) -> Result<(), Violation> {
        self.outage_since = (!can_commit).then(|| self.outage_since.unwrap_or_else(now));
        let outage = (self.outage_since).map_or(Duration::ZERO, |since| now() - since);
        let operation = text(status, "/operation/id");
        let is_new = std::mem::replace(&mut self.last_operation, operation.into()) != operation;
        if is_new && status["operation"]["kind"] == "Replace" && outage > HELD_WITHIN {
            let detail = format!("a replacement begins {outage:?} into an outage");
            return Err(Invariant::HeldReplacement.broken(detail));
        }
        let mut conditions = items(&status["conditions"]).iter();
        match conditions.find(|it| it["type"] == "Ready") {
            Some(ready) if outage > UNREADY_WITHIN && ready["status"] == "True" => {
                let detail = format!("after {outage:?} without a quorum, status says {ready}");
                return Err(Invariant::Readiness.broken(detail));
            }
            Some(_) if outage > UNREADY_WITHIN => reach(Milestone::OutageReported),
            _ => {}
        }
        Ok(())
    }

    fn check_disks(&mut self, status: &Value, kubernetes: &Kubernetes) -> Result<(), Violation> {
        let operator = kubernetes.sites[self.site].operator_machine;
        let before = std::mem::take(&mut self.hung_since);
        for pod in kubernetes.pods.borrow().values() {
            let mut members = items(&status["members"]).iter();
            let member = members.find(|it| it["pod"] == pod.key.name && it["role"] != "Leaving");
            let is_visible = is_hung(pod) && is_in_use(pod) && can_report(pod, operator);
            let Some((member, process)) = member.zip(process(pod)).filter(|_| is_visible) else {
                continue;
            };
            let since = before.get(&process).copied().unwrap_or_else(now);
            self.hung_since.insert(process, since);
            if now() > since + NAMED_WITHIN {
                if member["diskStalled"] != true {
                    let detail =
                        format!("the disk has hung since {since:?}, and status says {member}");
                    return Err(Invariant::HungDisk.broken(detail));
                }
                reach(Milestone::HungDiskNamed);
            }
        }
        Ok(())
    }
}

/// False if no entry could commit: no running member is connected to a quorum of running voters whose disks write. A
/// store can also be stuck for reasons that this does not see, such as a full log.
pub fn can_commit(kubernetes: &Kubernetes, store: &Value) -> bool {
    let (site, history) = (text(store, "/metadata/name"), history());
    let incarnation = store["status"]["identity"]["incarnation"].as_u64();
    let Some((_, sets)) = incarnation.and_then(|it| history.voters.get(&(it as u16))) else {
        return true;
    };
    let pods = kubernetes.pods.borrow();
    let running = (pods.values()).filter(|pod| pod.node.site == site && process(pod).is_some());
    running.clone().any(|leader| {
        sets.iter().all(|voters| {
            let voters = quorum::pods(site, voters);
            let acknowledging = running.clone().filter(|pod| {
                voters.contains(&pod.key.name)
                    && !is_hung(pod)
                    && are_connected(leader.node.machine, pod.node.machine)
            });
            acknowledging.count() > voters.len() / 2
        })
    })
}

/// `None` unless it runs.
fn process(pod: &Pod) -> Option<Process> {
    Some(pod.container.as_ref()?.process).filter(|it| it.state() == State::Running)
}

fn is_hung(pod: &Pod) -> bool {
    matches!(pod.volume.state().hang, Some(Hang::Writes | Hang::All))
}

/// A member that is told to stop closes its admin port first, and then waits for its disk.
fn can_report(pod: &Pod, operator: Machine) -> bool {
    let is_terminating = (pod.container.as_ref()).is_some_and(|it| it.is_terminating());
    !is_terminating && are_connected(operator, pod.node.machine)
}

/// A member need not touch a damaged volume, nor one that it has not formatted. A restore writes to the latter.
fn is_in_use(pod: &Pod) -> bool {
    let state = pod.volume.state();
    !state.may_be_damaged && (state.has_failed || pod.volume.root.join("CURRENT").exists())
}
