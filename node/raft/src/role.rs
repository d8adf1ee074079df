//! Tracks whether this member serves as the leader, and otherwise whom it follows.

use openraft::alias::WatchReceiverOf;
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::sync::watch;

use crate::view;
use storage::machine::Raft;
use storage::types::{LogId, MemberId, TypeConfig};

/// The leader and the membership, which change only with an election or a new configuration.
pub type ServerMetrics = openraft::metrics::RaftServerMetrics<TypeConfig>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// This member is the leader and has applied the first entry of its term, so its state is current.
    Leads { term: u64 },
    /// Another member is the leader, or none is known.
    Follows { leader: Option<MemberId> },
}

impl Role {
    pub fn is_leader(&self) -> bool {
        matches!(self, Role::Leads { .. })
    }
}

/// Returns the metrics without the leader's last contact, which changes with every append.
pub(crate) fn without_last_contact(
    server: &mut WatchReceiverOf<TypeConfig, ServerMetrics>,
) -> ServerMetrics {
    ServerMetrics {
        last_leader_contact: None,
        ..server.borrow_and_update().clone()
    }
}

/// Publishes the engine's state as a `Role` and as metrics that rarely change, until the engine stops.
pub(crate) async fn follow(
    raft: Raft,
    mut heard: watch::Receiver<Option<(u64, MemberId)>>,
    sender: watch::Sender<Role>,
    metrics: watch::Sender<ServerMetrics>,
) {
    let (mut server, mut progress) = (raft.server_metrics(), raft.data_metrics());
    loop {
        let leads = without_last_contact(&mut server);
        let applied = progress.borrow_and_update().last_applied;
        let role = role_of(&leads, applied.as_ref(), *heard.borrow_and_update());
        sender.send_if_modified(|old| std::mem::replace(old, role) != role);
        // A new leader starts serving once its first entry is applied.
        let is_starting = leads.state.is_leader() && !role.is_leader();
        if *metrics.borrow() != leads {
            metrics.send_replace(leads);
        }
        let changed = tokio::select! {
            changed = server.changed() => changed,
            changed = progress.changed(), if is_starting => changed,
            Ok(()) = heard.changed() => Ok(()),
        };
        if changed.is_err() {
            sender.send_replace(Role::Follows { leader: None });
            return;
        }
    }
}

fn role_of(
    server: &ServerMetrics,
    applied: Option<&LogId>,
    heard: Option<(u64, MemberId)>,
) -> Role {
    let term = server.vote.leader_id.term;
    // The engine reports a new leader only once it has synced the vote, which a hung log never does.
    if let Some((_, leader)) = heard.filter(|(heard_term, _)| *heard_term >= term) {
        return Role::Follows {
            leader: Some(leader),
        };
    }
    if !server.state.is_leader() {
        let leader = server.current_leader;
        return Role::Follows {
            leader: leader.filter(|leader| *leader != server.id),
        };
    }
    match applied.map(view::log_term) == Some(term) {
        true => Role::Leads { term },
        false => Role::Follows { leader: None },
    }
}
