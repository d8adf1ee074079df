//! Runs the real operator. It takes no Lease: any number of operators must be safe, so each acts as the leader.

use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use jiff::SignedDuration;
use operator::context::Context;
use operator::controller;
use operator::leadership::Role;
use operator::world::CertLifetimes;
use sim_os::{Command, Process, State, net};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::{Kubernetes, Site};

/// rustls checks certificates against the real clock, so they must outlast the distance to the simulated one.
pub const CERTIFICATE_LIFETIME: SignedDuration = SignedDuration::from_hours(24 * 365 * 4);

/// Starts the site's operator once it has work, and another whenever the current one is killed or paused.
pub async fn keep_running(cluster: Rc<Kubernetes>, name: &'static str) {
    let site = &cluster.sites[name];
    let has_work = || cluster.api().all().keys().any(|key| key.namespace == name);
    let is_down = || {
        site.operator
            .get()
            .is_none_or(|it| it.state() != State::Running)
    };
    loop {
        tokio::time::sleep(Duration::from_millis(fastrand::u64(..5_000))).await;
        if is_down() && has_work() {
            site.operator.set(Some(start(site, cluster.new_ip())));
        }
    }
}

fn start(site: &Site, ip: IpAddr) -> Process {
    let (server, machine) = (site.server.clone(), site.operator_machine);
    net::assign(ip, machine);
    let main = move || async move {
        let (_role, role) = watch::channel(Role::Leading);
        let (trigger, triggers) = mpsc::channel(1_024);
        let lifetimes = CertLifetimes {
            leaf: CERTIFICATE_LIFETIME,
            ..CertLifetimes::default()
        };
        let (name, image) = ("operator".into(), "taskstore".into());
        let context = Context::new(server.client(), name, role, trigger, image, lifetimes);
        let never = CancellationToken::new();
        controller::run(Arc::new(context), Vec::new(), triggers, never).await;
        unreachable!("the operator runs until it is killed")
    };
    Command::new(format!("{}-op", site.server.site), machine, ip, main).spawn()
}
