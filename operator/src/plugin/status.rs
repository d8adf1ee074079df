//! Implements `kubectl taskstore status`: shows the cluster's status and, if the members are reachable, their
//! replication lag.

use anyhow::Result;
use crds::capacity::CapacityStatus;
use crds::conditions::{self, State};
use crds::split::Ownership;
use crds::status::{Health, MemberStatus, TaskStoreClusterStatus};
use crds::{ConditionType, MemberId, TaskStoreCluster};
use taskstore_wire::v1;

use super::admin::{AdminConnector, leader};
use super::{Session, plan, table};
use crate::world::{Names, cluster_name, recorded, rfc3339};

pub async fn run(session: &Session) -> Result<String> {
    let live = live(session).await;
    Ok(render(&session.cluster, &session.full_name(), &live))
}

/// Returns the leader's Raft status, which includes the lag of its peers.
async fn live(session: &Session) -> Result<(MemberId, v1::RaftStatus)> {
    let names = Names(cluster_name(&session.cluster));
    let admin = AdminConnector::open(session).await?;
    let members = recorded(&session.cluster).members.iter();
    let statuses = admin.statuses(members.map(|member| member.id)).await;
    if let Some((member, raft)) = leader(&statuses) {
        return Ok((member, raft.clone()));
    }
    let silent = statuses.into_iter().find_map(|(member, status)| {
        let error = status.err()?;
        Some(error.context(format!("no leader is reachable; {}", names.of(member))))
    });
    Err(silent.unwrap_or_else(|| anyhow::anyhow!("there is no leader")))
}

pub fn render(
    cluster: &TaskStoreCluster,
    name: &str,
    live: &Result<(MemberId, v1::RaftStatus)>,
) -> String {
    let (status, names) = (recorded(cluster), Names(cluster_name(cluster)));
    let ready = conditions::get(&status.conditions, ConditionType::Ready);
    let outage = ready.filter(|it| it.status == State::False.as_str());
    let mut text =
        String::from_iter(outage.map(|it| format!("{name} is not Ready: {}\n", it.message)));
    let app = status.app_pods.unwrap_or_default();
    text += &format!(
        "{name}: {} of {} voters Ready, {} desired\n",
        status.ready_replicas - app.ready_replicas,
        status.replicas - app.replicas,
        cluster.spec.voters()
    );
    if let Some(desired) = cluster.spec.app_pods() {
        let (ready, all) = (app.ready_replicas, app.replicas);
        text += &format!("{ready} of {all} app pods Ready, {desired} desired\n");
    }
    if let Some(known) = &status.identity {
        let (id, incarnation) = (&known.cluster_id, known.incarnation);
        text += &format!("cluster {id}, incarnation {incarnation}\n");
    }
    if status.observed_generation != cluster.metadata.generation {
        text.push_str("The operator has not reconciled this spec yet.\n");
    }
    text.push('\n');
    text.push_str(&members(status, live.as_ref().ok()));
    for member in &status.members {
        text.extend(
            member
                .catch_up
                .iter()
                .map(|it| format!("{} {it}\n", member.pod)),
        );
    }
    match live {
        Ok((leader, raft)) => text.push_str(&format!(
            "Leader {}, term {}, last index {}, commit index {}, state hash {}\n",
            names.of(*leader),
            raft.term,
            raft.last_log_index,
            raft.committed_index,
            raft.state_hash
        )),
        Err(error) => text += &format!("Replication lag is unknown: {error:#}\n"),
    }
    text.extend(status.capacity.as_ref().map(|it| capacity(it, names)));
    text.extend(status.namespaces.as_ref().map(namespaces));
    text.push_str(&match &status.operation {
        Some(operation) => format!("\nOperation: {}\n", plan::operation(operation, names)),
        None => "\nNo operation in progress.\n".to_owned(),
    });
    text.push('\n');
    let conditions = status.conditions.iter().cloned();
    let rows = conditions.map(|it| [it.type_, it.status, it.reason, it.message]);
    text + &table(["CONDITION", "STATUS", "REASON", "MESSAGE"], rows)
}

fn members(status: &TaskStoreClusterStatus, live: Option<&(MemberId, v1::RaftStatus)>) -> String {
    let header = [
        "MEMBER", "ROLE", "HEALTH", "DISK", "SINCE", "NODE", "ZONE", "VERSION", "LAG",
    ];
    let rows = status.members.iter().map(|member| {
        let or_none = |text: &Option<String>| text.clone().unwrap_or_else(|| "-".to_owned());
        let since = member.since.as_ref().map(|since| rfc3339(since.0));
        let role = match status.leader.as_ref() == Some(&member.pod) {
            true => format!("{:?}, leader", member.role),
            false => format!("{:?}", member.role),
        };
        [
            member.pod.clone(),
            role,
            format!("{:?}", member.health),
            disk(member).to_owned(),
            or_none(&since),
            or_none(&member.node),
            or_none(&member.zone),
            or_none(&member.version),
            lag(member, live),
        ]
    });
    table(header, rows)
}

/// The leader counts a member as caught up or lagging only while it hears from it, also about its disk.
fn disk(member: &MemberStatus) -> &'static str {
    match member.health {
        _ if member.disk_hung => "hung",
        _ if member.disk_stalled => "stalled",
        Health::CaughtUp | Health::Lagging => "ok",
        _ => "-",
    }
}

fn capacity(capacity: &CapacityStatus, names: Names<'_>) -> String {
    let budgets = [("memory", &capacity.memory), ("storage", &capacity.storage)];
    let rows = budgets.into_iter().map(|(resource, it)| {
        let [budget, used, history] =
            [&it.budget, &it.used, &capacity.history].map(|it| it.0.clone());
        [
            resource.to_owned(),
            budget,
            used,
            history,
            names.of(it.member),
        ]
    });
    let header = ["RESOURCE", "BUDGET", "USED", "HISTORY", "SET BY"];
    format!("\n{}", table(header, rows))
}

fn namespaces(Ownership { owned, splits }: &Ownership) -> String {
    let owned = owned.join(", ");
    if splits.is_empty() {
        return format!("\nNamespaces: {owned}\n");
    }
    let header = [
        "NAMESPACES",
        "PHASE",
        "SUCCESSOR",
        "SEAL INDEX",
        "UNDELETED",
    ];
    let rows = splits.iter().map(|split| {
        [
            split.namespaces.join(","),
            format!("{:?}", split.phase),
            split.successor.clone(),
            split
                .seal_index
                .map_or("-".to_owned(), |index| index.to_string()),
            split.undeleted.join(","),
        ]
    });
    format!("\nNamespaces: {owned}, except:\n{}", table(header, rows))
}

/// Returns how far a member is behind.
fn lag(member: &MemberStatus, live: Option<&(MemberId, v1::RaftStatus)>) -> String {
    let Some((leader, raft)) = live else {
        return "?".to_owned();
    };
    if *leader == member.id {
        return "0".to_owned();
    }
    if let Some(it) = raft
        .catching_up
        .iter()
        .find(|it| it.member_id == member.id.0)
    {
        return format!("{}s", it.lag_ms.div_ceil(1_000));
    }
    let peer = raft.peers.iter().find(|peer| peer.member_id == member.id.0);
    match peer {
        None => "?".to_owned(),
        Some(peer) if peer.health() == v1::PeerHealth::Unreachable => "unreachable".to_owned(),
        Some(peer) if peer.health() == v1::PeerHealth::Lagging => "behind".to_owned(),
        Some(_) => "0".to_owned(),
    }
}
