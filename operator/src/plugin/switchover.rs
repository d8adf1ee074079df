//! Implements `kubectl taskstore switchover`: transfers leadership and waits for the new leader.

use anyhow::{Context as _, Result, bail};
use crds::MemberId;
use crds::status::MemberStatus;
use taskstore_wire::v1;

use super::Session;
use super::admin::{AdminConnector, leader};
use crate::world::{Names, cluster_name};

pub async fn run(session: &Session, to: Option<&str>) -> Result<String> {
    let status = session.cluster.status.as_ref();
    let status = status.context("the cluster has no status yet")?;
    let to = to.map(|to| named(&status.members, to)).transpose()?;
    let names = Names(cluster_name(&session.cluster));
    let admin = AdminConnector::open(session).await?;
    let statuses = admin.statuses(status.members.iter().map(|it| it.id)).await;
    let Some((from, raft)) = leader(&statuses) else {
        let silent = statuses.iter().map(|(member, status)| match status {
            Ok(_) => format!("{} is not the leader", names.of(*member)),
            Err(error) => format!("{}: {error:#}", names.of(*member)),
        });
        let silent: Vec<String> = silent.collect();
        bail!("there is no leader: {}", silent.join("; "));
    };
    if to == Some(from) {
        let (from, term) = (names.of(from), raft.term);
        return Ok(format!("{from} is already the leader, in term {term}.\n"));
    }
    let request = v1::TransferLeaderRequest {
        to: to.map_or(0, |to| to.0),
        expected_term: raft.term,
    };
    let mut client = admin.member(from).await?;
    let response = match client.transfer_leader(request).await {
        Ok(response) => response.into_inner(),
        Err(rejection) => bail!(
            "{} failed to transfer leadership: {}",
            names.of(from),
            rejection.message()
        ),
    };
    Ok(format!(
        "{} is now the leader, in term {} (previously {}, in term {}).\n",
        names.of(MemberId(response.leader_id)),
        response.term,
        names.of(from),
        raft.term
    ))
}

/// Accepts a pod name, a short name like `m3`, or a full ID.
fn named(members: &[MemberStatus], text: &str) -> Result<MemberId> {
    let is_meant = |member: &&MemberStatus| {
        let (incarnation, number) = (member.id.incarnation(), member.id.number());
        let short = [format!("m{number}"), format!("i{incarnation}m{number}")];
        member.pod == text || short.iter().any(|it| it == text) || member.id.to_string() == text
    };
    let Some(found) = members.iter().find(is_meant) else {
        let known = Vec::from_iter(members.iter().map(|member| &*member.pod)).join(", ");
        bail!("unknown member {text}; the members are {known}");
    };
    Ok(found.id)
}
