//! Implements `kubectl taskstore switchover`: transfers leadership and waits for the new leader.

use anyhow::{Context as _, Result, bail};
use crds::MemberId;
use crds::status::MemberStatus;
use taskstore_api::v1;

use super::Place;
use super::admin::{Reach, leader};
use crate::world::short;

pub async fn run(place: &Place, to: Option<&str>) -> Result<String> {
    let status = place
        .cluster
        .status
        .as_ref()
        .context("the cluster has no status yet")?;
    let to = to.map(|to| named(&status.members, to)).transpose()?;
    let reach = Reach::open(place).await?;
    let told = reach.ask(status.members.iter().map(|it| it.id)).await;
    let Some((from, raft)) = leader(&told) else {
        let silent = told.iter().map(|(member, told)| match told {
            Ok(_) => format!("{} is not the leader", short(*member)),
            Err(error) => format!("{}: {error:#}", short(*member)),
        });
        let silent: Vec<String> = silent.collect();
        bail!("there is no leader: {}", silent.join("; "));
    };
    if to == Some(from) {
        let (from, term) = (short(from), raft.term);
        return Ok(format!("{from} is already the leader, in term {term}.\n"));
    }
    let request = v1::TransferLeaderRequest {
        to: to.map_or(0, |to| to.0),
        expected_term: raft.term,
    };
    let mut client = reach.member(from).await?;
    let answer = match client.transfer_leader(request).await {
        Ok(answer) => answer.into_inner(),
        Err(refusal) => bail!(
            "{} failed to transfer leadership: {}",
            short(from),
            refusal.message()
        ),
    };
    Ok(format!(
        "{} is now the leader, in term {} (previously {}, in term {}).\n",
        short(MemberId(answer.leader_id)),
        answer.term,
        short(from),
        raft.term
    ))
}

/// Accepts a pod name, a short name like `m3`, or a full ID.
fn named(members: &[MemberStatus], text: &str) -> Result<MemberId> {
    let is_meant = |member: &&MemberStatus| {
        member.pod == text || short(member.id) == text || member.id.to_string() == text
    };
    let found = members.iter().find(is_meant).map(|member| member.id);
    found.with_context(|| {
        let known: Vec<String> = members.iter().map(|member| short(member.id)).collect();
        format!(
            "unknown member {text}; the members are {}",
            known.join(", ")
        )
    })
}
