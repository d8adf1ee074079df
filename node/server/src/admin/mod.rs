//! The admin API: gRPC over mutual TLS, for the operator only.
//!
//! `WatchStatus` streams the member's status on every significant change, and as a heartbeat.

mod backup;
pub mod metrics;
mod namespace;
pub mod tls;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::BoxStream;
use taskstore_wire::v1;
use taskstore_wire::v1::admin_server::Admin;
use taskstore_wire::v1::change_membership_request::Change as Requested;
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use crate::handlers::dispatch::Dispatcher;
use limits::DRAIN_MS_MAX;
use member::changes::Changes;
use member::running::{AdminError, Running};
use member::takeover::TakeoverError;
use member::{Member, log_id};
use raft::membership::{Change, ChangeError};
use state::model::Level;
use storage::types::{MemberId, MemberName};

const STATUS_INTERVAL_MIN: Duration = Duration::from_millis(100);
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);

pub type ResponseStream<T> = BoxStream<'static, Result<T, Status>>;
type RpcResult<T> = Result<Response<T>, Status>;

pub struct AdminService {
    pub member: Arc<Member>,
    pub dispatcher: Dispatcher,
}

#[tonic::async_trait]
impl Admin for AdminService {
    type WatchStatusStream = ResponseStream<v1::MemberStatus>;
    type BackupStream = ResponseStream<v1::BackupProgress>;
    type ShipLogStream = ResponseStream<v1::LogShipped>;

    async fn watch_status(
        &self,
        _request: Request<v1::WatchStatusRequest>,
    ) -> RpcResult<Self::WatchStatusStream> {
        let changes = Changes::of(self.member.clone());
        let stream = futures::stream::unfold((changes, None), |(mut changes, last)| async move {
            let status = next_status(&mut changes, last.as_ref()).await;
            Some((Ok(status.clone()), (changes, Some(status))))
        });
        Ok(Response::new(Box::pin(stream)))
    }

    async fn format(&self, request: Request<v1::FormatRequest>) -> RpcResult<v1::FormatResponse> {
        let identity = request.into_inner().identity;
        let identity = identity.ok_or_else(|| missing("identity"))?;
        self.member
            .format(&identity)
            .await
            .map_err(|error| Status::failed_precondition(error.to_string()))?;
        Ok(Response::new(v1::FormatResponse {
            identity: Some(identity),
        }))
    }

    async fn initialize(
        &self,
        request: Request<v1::InitializeRequest>,
    ) -> RpcResult<v1::InitializeResponse> {
        let voters = request.into_inner().voters.into_iter();
        let voters: BTreeMap<_, _> = voters
            .map(|member| (MemberId(member.id), member.name))
            .collect();
        if voters.is_empty() {
            return Err(missing("voters"));
        }
        self.running()?
            .consensus
            .initialize(voters)
            .await
            .map_err(membership_status)?;
        Ok(Response::new(v1::InitializeResponse {}))
    }

    async fn change_membership(
        &self,
        request: Request<v1::ChangeMembershipRequest>,
    ) -> RpcResult<v1::ChangeMembershipResponse> {
        let request = request.into_inner();
        let change = match request.change.ok_or_else(|| missing("change"))? {
            Requested::AddLearners(add) => {
                let named = |member: v1::Member| (MemberId(member.id), MemberName(member.name));
                Change::AddLearners(add.members.into_iter().map(named).collect())
            }
            Requested::SetVoters(set) => {
                Change::SetVoters(set.voters.into_iter().map(MemberId).collect())
            }
            Requested::RemoveLearners(gone) => {
                Change::RemoveLearners(gone.members.into_iter().map(MemberId).collect())
            }
        };
        let expected = request
            .expected_membership
            .ok_or_else(|| missing("expected_membership"))?;
        let view = self
            .running()?
            .consensus
            .change_membership(
                change,
                Some((expected.term, expected.index)),
                request.expected_term,
            )
            .await
            .map_err(membership_status)?;
        Ok(Response::new(v1::ChangeMembershipResponse {
            membership: Some(view),
        }))
    }

    async fn reserve_members(
        &self,
        request: Request<v1::ReserveMembersRequest>,
    ) -> RpcResult<v1::ReserveMembersResponse> {
        let request = request.into_inner();
        if request.operation_id.is_empty() || request.operation_id.len() > 64 {
            return Err(Status::invalid_argument(
                "operation_id must be 1 to 64 characters",
            ));
        }
        if !(1..=7).contains(&request.count) {
            return Err(Status::invalid_argument("count must be 1 to 7"));
        }
        let member_ids = self
            .running()?
            .reserve_members(request.operation_id, request.count)
            .await
            .map_err(|error| request_status(error.into()))?;
        let member_ids = member_ids.iter().map(|id| id.0).collect();
        Ok(Response::new(v1::ReserveMembersResponse { member_ids }))
    }

    async fn transfer_leader(
        &self,
        request: Request<v1::TransferLeaderRequest>,
    ) -> RpcResult<v1::TransferLeaderResponse> {
        let request = request.into_inner();
        let running = self.running()?;
        let consensus = &running.consensus;
        let term = consensus.metrics().current_term;
        if request.expected_term != 0 && term != request.expected_term {
            return Err(Status::aborted(format!(
                "expected term {}, but the current term is {term}",
                request.expected_term
            )));
        }
        let to = Some(request.to).filter(|to| *to != 0).map(MemberId);
        running
            .transfer_leadership(to, TRANSFER_TIMEOUT)
            .await
            .map_err(request_status)?;
        let deadline = Instant::now() + TRANSFER_TIMEOUT;
        let mut watch = consensus.watch_metrics();
        loop {
            let metrics = watch.current();
            if let Some(leader_id) = metrics.current_leader
                && leader_id != metrics.id
            {
                let response = v1::TransferLeaderResponse {
                    leader_id: leader_id.0,
                    term: metrics.current_term,
                };
                return Ok(Response::new(response));
            }
            let changed = tokio::time::timeout_at(deadline, watch.changed()).await;
            if !matches!(changed, Ok(true)) {
                return Err(Status::unavailable("no new leader is known yet"));
            }
        }
    }

    async fn set_fenced(
        &self,
        request: Request<v1::SetFencedRequest>,
    ) -> RpcResult<v1::SetFencedResponse> {
        self.member
            .fence(request.into_inner().fenced)
            .await
            .map_err(|error| Status::failed_precondition(error.to_string()))?;
        Ok(Response::new(v1::SetFencedResponse {}))
    }

    async fn raise_feature_level(
        &self,
        request: Request<v1::RaiseFeatureLevelRequest>,
    ) -> RpcResult<v1::RaiseFeatureLevelResponse> {
        let level = Level(request.into_inner().level);
        self.running()?
            .raise_feature_level(level)
            .await
            .map_err(request_status)?;
        Ok(Response::new(v1::RaiseFeatureLevelResponse {}))
    }

    async fn snapshot(
        &self,
        _request: Request<v1::SnapshotRequest>,
    ) -> RpcResult<v1::SnapshotResponse> {
        let snapshot = self.running()?.snapshots.take_now().await;
        let snapshot = snapshot.map_err(|error| Status::unavailable(error.to_string()))?;
        let taken = snapshot.clone();
        let bytes = storage::background::blocking(move || taken.export_bytes()).await;
        let bytes = bytes.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(Response::new(v1::SnapshotResponse {
            log_id: Some(log_id(snapshot.position())),
            bytes,
            state_hash: format!("{:032x}", snapshot.header.state_hash),
        }))
    }

    async fn backup(&self, request: Request<v1::BackupRequest>) -> RpcResult<Self::BackupStream> {
        let stream = backup::backup(&self.member, self.running()?, request.into_inner())?;
        Ok(Response::new(stream))
    }

    async fn check_destination(
        &self,
        request: Request<v1::CheckDestinationRequest>,
    ) -> RpcResult<v1::CheckDestinationResponse> {
        let response = backup::check(&self.member, request.into_inner()).await?;
        Ok(Response::new(response))
    }

    async fn find_predecessors(
        &self,
        request: Request<v1::FindPredecessorsRequest>,
    ) -> RpcResult<v1::FindPredecessorsResponse> {
        let response = backup::find_predecessors(&self.member, request.into_inner()).await?;
        Ok(Response::new(response))
    }

    async fn ship_log(
        &self,
        request: Request<v1::ShipLogRequest>,
    ) -> RpcResult<Self::ShipLogStream> {
        let stream = backup::ship_log(&self.member, self.running()?, request.into_inner())?;
        Ok(Response::new(stream))
    }

    async fn ship_log_at_stop(
        &self,
        request: Request<v1::ShipLogAtStopRequest>,
    ) -> RpcResult<v1::ShipLogAtStopResponse> {
        backup::ship_log_at_stop(&self.member, request.into_inner())?;
        Ok(Response::new(v1::ShipLogAtStopResponse {}))
    }

    async fn prune_backups(
        &self,
        request: Request<v1::PruneBackupsRequest>,
    ) -> RpcResult<v1::PruneBackupsResponse> {
        let response = backup::prune(&self.member, request.into_inner()).await?;
        Ok(Response::new(response))
    }

    async fn set_access(
        &self,
        request: Request<v1::SetAccessRequest>,
    ) -> RpcResult<v1::SetAccessResponse> {
        let access = request.into_inner().access;
        let access = access.as_ref().map(state::model::parse_access).transpose();
        let access = access.map_err(|malformed| Status::invalid_argument(malformed.0))?;
        self.member
            .set_access(access)
            .await
            .map_err(request_status)?;
        Ok(Response::new(v1::SetAccessResponse {}))
    }

    async fn set_quotas(
        &self,
        request: Request<v1::SetQuotasRequest>,
    ) -> RpcResult<v1::SetQuotasResponse> {
        let quotas = state::model::Quotas::parse(&request.into_inner().quotas);
        let quotas = quotas.map_err(|malformed| Status::invalid_argument(malformed.0))?;
        let set = self.running()?.set_quotas(quotas).await;
        set.map_err(request_status)?;
        Ok(Response::new(v1::SetQuotasResponse {}))
    }

    async fn apply_namespace(
        &self,
        request: Request<v1::ApplyNamespaceRequest>,
    ) -> RpcResult<v1::ApplyNamespaceResponse> {
        let items = namespace::apply(&self.dispatcher, request.into_inner()).await?;
        Ok(Response::new(v1::ApplyNamespaceResponse { items }))
    }

    async fn set_takeover(
        &self,
        request: Request<v1::SetTakeoverRequest>,
    ) -> RpcResult<v1::SetTakeoverResponse> {
        let (running, destination) = (self.running()?, request.into_inner().destination);
        match self.member.set_takeover(&running, destination).await {
            Ok(()) => Ok(Response::new(v1::SetTakeoverResponse {})),
            Err(TakeoverError::Admin(error)) => Err(request_status(error)),
            Err(TakeoverError::Bucket(error)) => Err(backup::status(error)),
        }
    }

    async fn promote(
        &self,
        request: Request<v1::PromoteRequest>,
    ) -> RpcResult<v1::PromoteResponse> {
        let request = request.into_inner();
        if request.promotion() == v1::Promotion::Unspecified {
            return Err(missing("promotion"));
        }
        if request.drain_ms > DRAIN_MS_MAX {
            let detail = format!("drain_ms must be at most {DRAIN_MS_MAX}");
            return Err(Status::invalid_argument(detail));
        }
        self.member.promote(request).map_err(request_status)?;
        Ok(Response::new(v1::PromoteResponse {}))
    }
}

impl AdminService {
    fn running(&self) -> Result<Arc<Running>, Status> {
        self.member.running().ok_or_else(|| {
            let phase = self.member.health.phase().name();
            Status::failed_precondition(format!("Raft is not running: the member is {phase}"))
        })
    }
}

/// Waits until the status differs significantly from `last`, or a heartbeat is due.
async fn next_status(changes: &mut Changes, last: Option<&v1::MemberStatus>) -> v1::MemberStatus {
    let heartbeat = Instant::now() + HEARTBEAT_INTERVAL;
    loop {
        let status = changes.status();
        let Some(last) = last else { return status };
        if significant(last) != significant(&status) || Instant::now() >= heartbeat {
            return status;
        }
        tokio::time::sleep(STATUS_INTERVAL_MIN).await;
        tokio::select! {
            () = changes.changed() => {}
            () = tokio::time::sleep_until(heartbeat) => {}
        }
    }
}

/// Clears the fields that change constantly, such as log positions. The end of the log stays while there is no leader:
/// only an election moves it then, and it shows how much a recovery would keep.
fn significant(status: &v1::MemberStatus) -> v1::MemberStatus {
    let mut status = status.clone();
    if let Some(raft) = &mut status.raft {
        if raft.leader_id != 0 {
            raft.last_log_index = 0;
            raft.last_log_term = 0;
        }
        raft.committed_index = 0;
        raft.applied_index = 0;
        raft.state_hash.clear();
        raft.recent_hashes.clear();
        raft.snapshot_index = 0;
        for catch_up in &mut raft.catching_up {
            (catch_up.bytes_done, catch_up.lag_ms) = (0, 0);
        }
    }
    if let Some(standby) = status.restore.as_mut().and_then(|it| it.standby.as_mut()) {
        standby.log_id = None;
        standby.wall_time_ms = 0;
        standby.state_hash.clear();
    }
    status
}

fn membership_status(error: ChangeError) -> Status {
    let text = error.to_string();
    match error {
        ChangeError::NotLeader { .. } => Status::unavailable(text),
        ChangeError::Outdated(_) => Status::aborted(text),
        ChangeError::Rejected(_) => Status::failed_precondition(text),
        ChangeError::Unknown(_) => Status::deadline_exceeded(text),
    }
}

fn request_status(error: AdminError) -> Status {
    let text = error.to_string();
    match error {
        AdminError::Rejected(_) => Status::failed_precondition(text),
        AdminError::NotCommitted(_) | AdminError::TransferTimeout(_) => Status::unavailable(text),
    }
}

pub(crate) fn missing(field: &str) -> Status {
    Status::invalid_argument(format!("{field} is required"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_the_log_is_significant_only_without_a_leader() {
        let status = |leader_id, last_log_index, last_log_term| {
            let raft = v1::RaftStatus {
                leader_id,
                last_log_index,
                last_log_term,
                committed_index: last_log_index,
                ..v1::RaftStatus::default()
            };
            significant(&v1::MemberStatus {
                raft: Some(raft),
                ..v1::MemberStatus::default()
            })
        };
        assert_eq!(status(7, 1, 1), status(7, 2, 3));
        assert_ne!(status(0, 1, 1), status(0, 2, 1));
        assert_ne!(status(0, 1, 1), status(0, 1, 2));
        assert_eq!(status(0, 1, 1), status(0, 1, 1));
        assert_ne!(status(0, 1, 1), status(7, 1, 1));
    }
}
