//! Freezes processes with SIGSTOP. Their sockets stay open, but they do not respond.

use super::cgroups::{pod_processes, processes, signal};
use super::layout::{CONTROL_NAME, Worker};
use anyhow::{Result, ensure};
use rustix::process::Signal;

/// The stopped processes, which continue when this is dropped.
#[must_use]
pub struct Frozen(Vec<i32>);

impl Frozen {
    pub fn dns() -> Result<Frozen> {
        Frozen::all(processes(Some(&format!("{CONTROL_NAME}/coredns")))?)
    }

    pub fn pod(uid: &str) -> Result<Frozen> {
        Frozen::all(pod_processes(uid)?)
    }

    /// Stops the kubelet and the container runtime of a node, but none of its pods.
    pub fn kubelet(node: &Worker) -> Result<Frozen> {
        let of = |daemon: &str| processes(Some(&format!("{}/{daemon}", node.name)));
        Frozen::all([of("kubelet")?, of("containerd")?].concat())
    }

    fn all(processes: Vec<i32>) -> Result<Frozen> {
        ensure!(!processes.is_empty(), "there is no process to stop");
        signal(&processes, Signal::STOP);
        Ok(Frozen(processes))
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        signal(&self.0, Signal::CONT);
    }
}
