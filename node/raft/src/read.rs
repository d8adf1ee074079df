//! Linearizable reads.

use openraft::ReadPolicy;
use openraft::errors::{LinearizableReadError, RaftError};
use openraft::metrics::{Metric, WaitError};

use storage::machine::Raft;
use storage::types::{LogId, TypeConfig};

#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error(transparent)]
    NotConfirmed(#[from] RaftError<TypeConfig, LinearizableReadError<TypeConfig>>),
    #[error(transparent)]
    NotApplied(#[from] WaitError),
}

/// Returns once a quorum has confirmed this member's leadership and everything committed before the call is applied.
pub async fn confirm(raft: &Raft) -> Result<(), ReadError> {
    crate::transport::in_flight::begin_read();
    let read = raft.get_read_linearizer(ReadPolicy::ReadIndex).await?;
    let needed = *read.read_log_id().log_id();
    match read.applied() >= Some(&needed) {
        true => Ok(()),
        false => applied(raft, needed).await,
    }
}

/// Waits until `needed` is applied, or an entry of a later leader, which may have replaced it at a lower index.
/// openraft's own wait compares only indexes, so it would block until the next write.
async fn applied(raft: &Raft, needed: LogId) -> Result<(), ReadError> {
    let wait = raft.wait(None);
    wait.ge(Metric::Applied(Some(needed)), "a read").await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;
    use crate::testing::cluster::{Cluster, SOON};
    use storage::codec::log_id;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_read_does_not_wait_for_an_entry_that_a_later_leader_has_replaced() {
        let cluster = Cluster::start(1).await;
        let raft = &cluster.member(1).raft;
        let written = cluster.write(1, "t").await;
        confirm(raft).await.expect("a single voter is a quorum");
        let replaced = log_id(0, written + 100);
        let read = timeout(SOON, applied(raft, replaced)).await;
        read.expect("the read does not wait").expect("applied");
    }
}
