//! The kubelets: they start and restart the containers of their node, stop deleted pods, and report status. They run no
//! liveness probe, which would hide a member that hangs.

use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use crds::names::{MEMBER_CONTAINER, annotation};
use operator::world::sizes::Memory;
use serde_json::{Value, json};
use sim_os::{MemoryLimit, State, net, now};

use super::api::resource::PODS;
use super::api::{Key, is_deleting, text};
use super::container::Container;
use super::{Kubernetes, Node, Resize, bytes};
use crate::checks::Invariant;
use crate::checks::quorum::{self, Member};
use crate::disk::Volume;
use crate::run::{fail, history};
use crate::timeline::{Milestone, reach, say};

/// Shorter than the real backoff, so that more happens per simulated minute.
const RESTART_MS_MAX: u64 = 4_000;
/// The exit code of a member whose disk has failed.
const DISK_FAILED: i32 = 74;

const MEMORY_LIMIT: &str = "/spec/containers/0/resources/limits/memory";

pub struct Pod {
    pub key: Key,
    pub node: Rc<Node>,
    pub volume: Arc<Volume>,
    pub container: Option<Container>,
    /// A power loss takes the address, and the pod then gets another.
    pub ip: Option<IpAddr>,
    /// Of a pod whose spec sets one.
    pub memory_limit: Option<MemoryLimit>,
    is_resize_infeasible: bool,
    starts: u32,
    start_at: Duration,
    reported: Option<Status>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Status {
    ip: Option<IpAddr>,
    starts: u32,
    is_running: bool,
    is_ready: bool,
    memory_limit: Option<u64>,
    is_resize_infeasible: bool,
}

impl Kubernetes {
    pub(super) fn sync_pods(&self) {
        let mut pods = self.pods.borrow_mut();
        for object in self.api().list(PODS) {
            let uid = text(&object, "/metadata/uid");
            if !pods.contains_key(uid) {
                pods.extend(self.admit(&object).map(|pod| (uid.to_owned(), pod)));
            }
            let Some(pod) = pods.get_mut(uid) else {
                continue;
            };
            pod.record(&object);
            if pod.node.down_since.get().is_some() {
                if let Some(status) = pod.reported.filter(|_| pod.node.is_unreachable()) {
                    let is_ready = false;
                    self.report(pod, Status { is_ready, ..status });
                }
                continue;
            }
            pod.reap();
            self.resize(pod, &object);
            match &mut pod.container {
                Some(container) if is_deleting(&object) => container.terminate(),
                None if is_deleting(&object) => {
                    pod.ip.into_iter().for_each(net::unassign);
                    self.api().remove(&pod.key);
                    pods.remove(uid);
                    continue;
                }
                None if now() >= pod.start_at => self.start_container(pod, &object),
                _ => {}
            }
            self.report(pod, pod.status());
        }
    }

    fn admit(&self, object: &Value) -> Option<Pod> {
        object["spec"].get("nodeName")?;
        let pvc = self.pvc_of(object)?;
        let (node, volume) = self.volumes.borrow()[text(&pvc, "/metadata/uid")].clone();
        let memory_limit = bytes(object, MEMORY_LIMIT).map(|bytes| {
            let limit = MemoryLimit::default();
            limit.set(bytes);
            limit
        });
        Some(Pod {
            memory_limit,
            is_resize_infeasible: false,
            key: Key::of(PODS, object),
            node,
            volume,
            container: None,
            ip: None,
            starts: 0,
            start_at: restart_time(),
            reported: None,
        })
    }

    fn resize(&self, pod: &mut Pod, object: &Value) {
        let limits = pod.memory_limit.as_ref().zip(bytes(object, MEMORY_LIMIT));
        let Some((limit, wanted)) = limits.filter(|(limit, wanted)| limit.get() != *wanted) else {
            return;
        };
        let recorded = object["metadata"]["annotations"][annotation::MEMORY].as_str();
        if pod.reported.is_some()
            && recorded
                .and_then(Memory::parse)
                .is_some_and(|it| it.limit_bytes() > limit.get())
        {
            let detail = format!(
                "{} has {} bytes, not {recorded:?}",
                pod.key.name,
                limit.get()
            );
            fail(Invariant::Autoscaling.broken(detail));
        }
        pod.is_resize_infeasible = self
            .hardware
            .growth
            .is_some_and(|it| it.resize == Resize::Infeasible);
        if !pod.is_resize_infeasible {
            limit.set(wanted);
            reach(Milestone::Resized);
        }
    }

    fn start_container(&self, pod: &mut Pod, object: &Value) {
        let ip = *pod.ip.get_or_insert_with(|| self.new_ip());
        net::assign(ip, pod.node.machine);
        pod.container = Container::start(self, pod, ip, object);
        if pod.container.is_some() {
            pod.starts += 1;
            pod.record(object);
        }
    }

    fn report(&self, pod: &mut Pod, status: Status) {
        if pod.reported.replace(status) == Some(status) {
            return;
        }
        let state = match (status.is_running, status.starts) {
            (true, _) => json!({"running": {}}),
            (false, 0) => json!({"waiting": {"reason": "ContainerCreating"}}),
            (false, _) => json!({"terminated": {"exitCode": 137, "reason": "Error"}}),
        };
        let container = json!({
            "name": MEMBER_CONTAINER,
            "containerID": format!("{}-{}", pod.key.name, status.starts),
            "restartCount": status.starts.saturating_sub(1),
            "ready": status.is_ready,
            "state": state,
            "resources": status.memory_limit.map(|bytes| json!({"limits": {"memory": bytes.to_string()}})),
        });
        let condition = |kind: &str, holds: bool| json!({"type": kind, "status": if holds { "True" } else { "False" }});
        let mut infeasible = condition("PodResizePending", status.is_resize_infeasible);
        infeasible["reason"] = json!("Infeasible");
        let _ = self.api().update(&pod.key, |object| {
            object["status"] = json!({
                "phase": if status.starts == 0 { "Pending" } else { "Running" },
                "podIP": status.ip,
                "conditions": [condition("Ready", status.is_ready), infeasible],
                "containerStatuses": [container],
            })
        });
    }
}

impl Pod {
    fn record(&self, object: &Value) {
        let member = match &self.container {
            Some(it) if it.process.state() == State::Running && !is_deleting(object) => {
                Member::Running {
                    is_ready: it.is_ready(),
                }
            }
            _ => Member::Down { since: now() },
        };
        quorum::record(&mut history(), &self.key.name, member);
    }

    fn status(&self) -> Status {
        Status {
            memory_limit: self.memory_limit.as_ref().map(MemoryLimit::get),
            is_resize_infeasible: self.is_resize_infeasible,
            ip: self.ip,
            starts: self.starts,
            is_running: self.container.is_some(),
            is_ready: self.container.as_ref().is_some_and(Container::is_ready),
        }
    }

    /// Collects a container that has ended. A member may exit only when it is told to, or when its disk has failed.
    fn reap(&mut self) {
        let Some(ended) = self.container.take_if(|it| !it.process.state().is_alive()) else {
            return;
        };
        self.start_at = restart_time();
        let State::Exited(code) = ended.process.state() else {
            return;
        };
        let (name, disk) = (&self.key.name, self.volume.state());
        say!("{name} exited with code {code}");
        let is_expected = match code {
            0 => ended.is_terminating(),
            DISK_FAILED => disk.has_failed || disk.may_be_damaged,
            _ => false,
        };
        if !is_expected {
            fail(Invariant::NoCrash.broken(format!("{name} exited with code {code}")));
        }
    }
}

fn restart_time() -> Duration {
    now() + Duration::from_millis(fastrand::u64(..RESTART_MS_MAX))
}
