//! Makes admin calls to members. The member checks each call's preconditions. If the outcome is unknown, the next
//! status report shows it.

use std::time::Duration;

use crds::job::JoinStep;
use crds::standby::Promote;
use crds::status::Survivor;
use crds::{MemberId, names};
use futures::future::try_join_all;
use taskstore_wire::admin::Client;
use taskstore_wire::v1;
use taskstore_wire::v1::change_membership_request::Change;
use tonic::{Code, Response, Status};
use tracing::{info, warn};

use super::scope::Scope;
use super::status::write_status;
use super::{access, quotas};
use crate::actions::MemberAction;
use crate::clients::calls::with_timeout;
use crate::error::{Error, Result};
use crate::world::capacity::{AppliedQuotas, Snapshot};
use crate::world::{AppliedRules, Guard, Report, digest, identity, level};

/// A call returns only once its change is committed.
const CALL_TIMEOUT: Duration = Duration::from_secs(15);
const FORMAT_RETRY: Duration = Duration::from_secs(1);
/// A snapshot writes all data, up to 32 GiB.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_mins(30);
const SNAPSHOT_RETRY: Duration = Duration::from_secs(10);

pub async fn act(scope: &Scope<'_>, action: &MemberAction) -> Result {
    let named = |members: &[MemberId]| members.iter().map(|member| named(scope, *member)).collect();
    match action {
        MemberAction::ConfirmLoss(survivors) => {
            let checks = survivors.iter().map(|survivor| confirm(scope, survivor));
            try_join_all(checks).await?;
        }
        MemberAction::Format { member, volume_uid } => format(scope, *member, volume_uid)?,
        MemberAction::Initialize { on, voters } => {
            let voters = named(voters);
            let request = v1::InitializeRequest { voters };
            let initialize = async |to: &mut Client| to.initialize(request).await;
            call_member(scope, *on, "initialize", initialize).await?;
        }
        MemberAction::Reserve { leader, count } => reserve(scope, *leader, *count).await?,
        MemberAction::AddLearners(guard, members) => {
            let members = named(members);
            let change = Change::AddLearners(v1::AddLearners { members });
            change_membership(scope, guard, change, "add learners").await?;
        }
        MemberAction::RemoveLearners(guard, members) => {
            let members = members.iter().map(|member| member.0).collect();
            let change = Change::RemoveLearners(v1::RemoveLearners { members });
            change_membership(scope, guard, change, "remove learners").await?;
        }
        MemberAction::SetVoters(guard, voters) => {
            let voters = voters.iter().map(|voter| voter.0).collect();
            let change = Change::SetVoters(v1::SetVoters { voters });
            change_membership(scope, guard, change, "set voters").await?;
        }
        MemberAction::TransferLeader(guard, to) => {
            let request = v1::TransferLeaderRequest {
                to: to.0,
                expected_term: guard.term,
            };
            let transfer = async |to: &mut Client| to.transfer_leader(request).await;
            call_member(scope, guard.leader, "transfer leadership", transfer).await?;
        }
        MemberAction::SetFenced { member, fenced } => {
            let request = v1::SetFencedRequest { fenced: *fenced };
            let set = async |to: &mut Client| to.set_fenced(request).await;
            call_member(scope, *member, "set fenced", set).await?;
        }
        MemberAction::RaiseFeatureLevel { leader, level } => {
            let request = v1::RaiseFeatureLevelRequest { level: level.0 };
            let raise = async |to: &mut Client| to.raise_feature_level(request).await;
            call_member(scope, *leader, "raise feature level", raise).await?;
        }
        MemberAction::SetTakeover { leader, is_allowed } => {
            let policy = scope.cluster.spec.backup.as_ref().filter(|_| *is_allowed);
            let destination = policy.map(super::backups::destination);
            let request = v1::SetTakeoverRequest { destination };
            let set = async |to: &mut Client| to.set_takeover(request).await;
            call_member(scope, *leader, "set takeover permission", set).await?;
        }
        MemberAction::Promote {
            member,
            promote,
            drain_seconds,
        } => {
            let promotion = match promote {
                Promote::Never => v1::Promotion::Unspecified,
                Promote::Switchover => v1::Promotion::Switchover,
                Promote::Failover => v1::Promotion::Failover,
                Promote::ForcedFailover => v1::Promotion::ForcedFailover,
            };
            let request = v1::PromoteRequest {
                promotion: promotion.into(),
                drain_ms: drain_seconds * 1_000,
            };
            let promote = async |to: &mut Client| to.promote(request).await;
            call_member(scope, *member, "promote the standby", promote).await?;
        }
        MemberAction::Recover(member) => {
            let request = v1::PromoteRequest {
                promotion: v1::Promotion::Recovery.into(),
                drain_ms: 0,
            };
            let promote = async |to: &mut Client| to.promote(request).await;
            call_member(scope, *member, "recover the predecessor", promote).await?;
        }
        MemberAction::SetAccess { member, rules } => set_access(scope, *member, rules).await?,
        MemberAction::SetQuotas { leader, .. } => set_quotas(scope, *leader).await?,
        MemberAction::Snapshot(wanted) => snapshot(scope, wanted.clone())?,
    }
    Ok(())
}

/// An initialized store that rejects the rules keeps its previous ones, and a condition reports the error.
async fn set_access(scope: &Scope<'_>, member: MemberId, rules: &Option<String>) -> Result {
    let issuer = scope.observed.issuer.issuer();
    let access = level::access(scope.cluster, scope.observed);
    let request = v1::SetAccessRequest {
        access: access.map(|it| access::message(scope.cluster, &it, issuer)),
    };
    let context = "apply access rules";
    let mut client = client(scope, member, context)?;
    let response = with_timeout(CALL_TIMEOUT, client.set_access(request)).await;
    let identity = identity(scope.cluster).filter(|known| known.initialized);
    let rejection = match response {
        Ok(_) => None,
        Err(status) if status.code() == Code::InvalidArgument && identity.is_some() => {
            Some(status.message().to_owned())
        }
        Err(status) => return Err(call_error(scope.names().of(member), context)(status)),
    };
    // A founder loses the rules if it restarts before initialization, so they are sent again to the leader.
    if let Some(identity) = identity {
        let applied = AppliedRules {
            incarnation: identity.incarnation,
            rules: rules.clone(),
            rejected: rejection,
        };
        scope.memory(|memory| memory.responses.applied_rules = Some(applied));
    }
    Ok(())
}

/// A store that rejects the quotas keeps its previous ones, and a condition reports the error.
async fn set_quotas(scope: &Scope<'_>, leader: MemberId) -> Result {
    let (context, wanted) = ("apply quotas", &scope.cluster.spec.quotas);
    let mut client = client(scope, leader, context)?;
    // A call that fails may still take effect.
    scope.memory(|memory| memory.responses.applied_quotas = None);
    let set = client.set_quotas(quotas::request(wanted));
    let rejected = match with_timeout(CALL_TIMEOUT, set).await {
        Ok(_) => None,
        Err(status) if status.code() == Code::InvalidArgument => Some(status.message().to_owned()),
        Err(status) => return Err(call_error(scope.names().of(leader), context)(status)),
    };
    let applied = AppliedQuotas {
        incarnation: leader.incarnation(),
        quotas: digest(wanted),
        rejected,
    };
    scope.memory(|memory| memory.responses.applied_quotas = Some(applied));
    Ok(())
}

/// Takes a snapshot in the background, because that can outlast a reconcile.
fn snapshot(scope: &Scope<'_>, wanted: Snapshot) -> Result {
    let (member, key, memory) = (wanted.member, scope.key(), scope.ctx.shared_memory());
    let mut client = client(scope, member, "take a snapshot")?;
    let taken = async move {
        match with_timeout(SNAPSHOT_TIMEOUT, client.snapshot(v1::SnapshotRequest {})).await {
            Ok(_) => {
                info!(%member, "snapshot taken");
                memory.with(&key, |memory| memory.responses.snapshot = Some(wanted));
            }
            Err(error) => {
                warn!(%member, %error, "failed to take a snapshot");
                tokio::time::sleep(SNAPSHOT_RETRY).await;
            }
        }
    };
    scope.ctx.members.spawn_call(&scope.key(), member, taken);
    Ok(())
}

/// Formats a volume in the background, because that takes a while.
fn format(scope: &Scope<'_>, member: MemberId, volume_uid: &str) -> Result {
    let identity = v1::Identity {
        cluster_id: scope.cluster_id.clone(),
        incarnation: u32::from(member.incarnation()),
        member_id: member.0,
        volume_uid: volume_uid.to_owned(),
    };
    let request = v1::FormatRequest {
        identity: Some(identity),
    };
    let mut client = client(scope, member, "format")?;
    let formatted = async move {
        match with_timeout(CALL_TIMEOUT, client.format(request)).await {
            Ok(_) => info!(%member, "volume formatted"),
            Err(error) => {
                warn!(%error, "failed to format volume");
                tokio::time::sleep(FORMAT_RETRY).await;
            }
        }
    };
    let members = &scope.ctx.members;
    members.spawn_call(&scope.key(), member, formatted);
    Ok(())
}

/// Reserves member ids through the Raft log, and records them in status before anything is created for them.
async fn reserve(scope: &Scope<'_>, leader: MemberId, count: u32) -> Result {
    let context = "reserve members";
    let mut status = scope.cluster.status.clone().unwrap_or_default();
    let operation = status.operation.as_mut().ok_or(Error::Stale { context })?;
    let step = operation.job.joining().ok_or(Error::Stale { context })?;
    let request = v1::ReserveMembersRequest {
        operation_id: operation.id.clone(),
        count,
    };
    let reserve = async |to: &mut Client| to.reserve_members(request).await;
    let reserved = call_member(scope, leader, context, reserve).await?;
    *step = JoinStep::CreateMembers(reserved.member_ids.into_iter().map(MemberId).collect());
    write_status(scope.ctx, scope.cluster, status).await
}

/// Fails unless the survivor's log position is unchanged and it does not lead a quorum.
async fn confirm(scope: &Scope<'_>, survivor: &Survivor) -> Result {
    let context = "recheck survivor";
    let first = async |to: &mut Client| {
        let stream = to.watch_status(v1::WatchStatusRequest {}).await?;
        stream.into_inner().message().await.map(Response::new)
    };
    let first = call_member(scope, survivor.id, context, first).await?;
    let raft = first.and_then(|status| Report::read(&status).raft);
    match raft.and_then(|raft| raft.position) {
        Some(position) if position.last == survivor.last_log => Ok(()),
        _ => Err(Error::Stale { context }),
    }
}

async fn change_membership(
    scope: &Scope<'_>,
    guard: &Guard,
    change: Change,
    context: &'static str,
) -> Result {
    let request = v1::ChangeMembershipRequest {
        change: Some(change),
        expected_membership: Some(v1::LogId {
            term: guard.log_id.term,
            index: guard.log_id.index,
        }),
        expected_term: guard.term,
    };
    let change = async |to: &mut Client| to.change_membership(request).await;
    call_member(scope, guard.leader, context, change)
        .await
        .map(drop)
}

fn named(scope: &Scope<'_>, member: MemberId) -> v1::Member {
    let name = names::member_host(scope.name(), scope.namespace.name, member);
    v1::Member { id: member.0, name }
}

fn client(scope: &Scope<'_>, member: MemberId, context: &'static str) -> Result<Client> {
    let client = scope.ctx.members.client(&scope.key(), member);
    let pod = scope.names().of(member);
    client.ok_or(Error::NotConnected { pod, context })
}

async fn call_member<T>(
    scope: &Scope<'_>,
    member: MemberId,
    context: &'static str,
    call: impl AsyncFnOnce(&mut Client) -> Result<Response<T>, Status>,
) -> Result<T> {
    let mut client = client(scope, member, context)?;
    let response = with_timeout(CALL_TIMEOUT, call(&mut client)).await;
    let response = response.map_err(call_error(scope.names().of(member), context))?;
    Ok(response.into_inner())
}

/// A failed precondition means that the plan was stale. Other errors are reported in status and retried with backoff,
/// so that a permanent one cannot cause a busy loop.
fn call_error(pod: String, context: &'static str) -> impl FnOnce(Status) -> Error {
    move |source| match source.code() {
        Code::Aborted => Error::Stale { context },
        _ => Error::Member {
            pod,
            context,
            source: Box::new(source),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failed_precondition_is_stale() {
        let outdated =
            call_error("demo-1-1".into(), "set voters")(Status::aborted("term 3, not 2"));
        assert!(matches!(outdated, Error::Stale { .. }), "{outdated}");
        let no = Status::failed_precondition("m4 is no learner");
        let error = call_error("demo-1-1".into(), "set voters")(no);
        assert_eq!(error.reason(), Some(crds::Reason::WaitingForMembers));
        assert!(error.to_string().contains("m4 is no learner"), "{error}");
    }
}
