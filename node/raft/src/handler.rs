//! Dispatches requests from other members to this member's Raft engine.

use std::sync::Arc;

use openraft::Snapshot;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};

use super::consensus::Consensus;
use super::transport::server::{RaftHandler, Stopped};
use super::transport::snapshot::SnapshotMeta;
use super::transport::wire::{MemberReport, Progress};
use storage::shared_state::SharedState;
use storage::snapshot::SnapshotHandle;
use storage::types::{TypeConfig, Vote};

type C = TypeConfig;

/// `sink` stores incoming snapshots. `report` returns the status that this member sends to its leader.
pub struct EngineHandler<F> {
    pub consensus: Consensus,
    pub sink: Arc<SharedState>,
    pub report: F,
}

fn stopped(error: impl std::fmt::Display) -> Stopped {
    Stopped(error.to_string())
}

impl<F: Fn() -> MemberReport + Send + Sync + 'static> RaftHandler for EngineHandler<F> {
    type Sink = SharedState;

    fn sink(&self) -> &Arc<SharedState> {
        &self.sink
    }

    fn report(&self) -> MemberReport {
        (self.report)()
    }

    fn progress(&self) -> Progress {
        let applied = self.sink.progress().borrow().applied;
        Progress {
            applied_index: applied.map_or(0, |it| it.index),
            disk: self.consensus.liveness().disk_report(),
        }
    }

    fn own_vote(&self) -> Vote {
        self.consensus.raft().server_metrics().borrow_watched().vote
    }

    fn has_room(&self, bytes: usize) -> bool {
        // The leader resends after each timeout, and a blocked engine would queue every copy in memory.
        !self.consensus.liveness().is_log_overdue() && self.consensus.budget().has_room(bytes)
    }

    async fn append(&self, request: AppendEntriesRequest<C>) -> Result<AppendResult<C>, Stopped> {
        self.consensus
            .raft()
            .append_entries(request)
            .await
            .map_err(stopped)
    }

    async fn vote(&self, args: VoteRequest<C>) -> Result<VoteResponse<C>, Stopped> {
        self.consensus.raft().vote(args).await.map_err(stopped)
    }

    async fn pre_vote(&self, args: VoteRequest<C>) -> Result<VoteResponse<C>, Stopped> {
        self.consensus.raft().pre_vote(args).await.map_err(stopped)
    }

    async fn transfer_leader(
        &self,
        args: TransferLeaderRequest<C>,
    ) -> Result<TransferLeaderResponse<C>, Stopped> {
        self.consensus
            .raft()
            .handle_transfer_leader(args)
            .await
            .map_err(stopped)
    }

    async fn install(
        &self,
        vote: Vote,
        meta: SnapshotMeta,
        data: SnapshotHandle,
    ) -> Result<SnapshotResponse<C>, Stopped> {
        let snapshot = Snapshot {
            meta,
            snapshot: data,
        };
        let installed = self.consensus.raft().install_full_snapshot(vote, snapshot);
        installed.await.map_err(stopped)
    }
}
