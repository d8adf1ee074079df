//! Polls the bucket for a successor. The leader then drains and seals, and a member without a clearance gets one if there
//! is none.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::{POLL_INTERVAL, is_active};
use crate::Member;
use crate::running::Running;
use crate::target::Target;
use backup::error::Error;
use backup::layout::Archive;
use backup::standby::markers::{self, SuccessorRecord};
use service::gate::Moment;
use state::State;
use state::commands::{Command, Drain};
use state::model::{TakeoverPhase, TakeoverRow};

/// A leader that cannot commit an urgent seal in this time stops serving anyway. It does not stop at once, because a
/// split must not pause the other namespaces.
const SEAL_TIMEOUT: Duration = Duration::from_secs(3);

pub async fn watch(member: &Member, running: &Running) {
    let mut takeover = running.state.takeover_summary();
    let mut role = running.consensus.watch_role();
    let mut connected = None;
    while takeover.wait_for(is_active).await.is_ok() {
        role.mark_unchanged();
        let read = |state: &State| Some((state.takeover()?.clone(), state.last_successor_record()));
        let result = match running.state.read(read) {
            Some((row, last)) if running.leads() || running.service.gate().awaits_check() => {
                poll(member, running, &mut connected, row, last).await
            }
            _ => Ok(()),
        };
        let problem = result.err().map(|it| it.to_string()).unwrap_or_default();
        let before = member.takeover.problem.send_replace(problem.clone());
        member.takeover.changed.send_replace(());
        if !problem.is_empty() && problem != before {
            tracing::warn!(problem, "cannot check for a successor");
        }
        tokio::select! {
            () = sleep(POLL_INTERVAL) => {}
            Ok(()) = takeover.changed() => {}
            Ok(()) = role.changed() => {}
        }
    }
}

/// `connected` is kept while its requests succeed. A new connection picks up new credentials.
async fn poll(
    member: &Member,
    running: &Running,
    connected: &mut Option<(Target, Archive)>,
    row: TakeoverRow,
    last: u32,
) -> Result<(), Error> {
    let connect = async {
        let target = member.takeover_target(&row.destination.0)?;
        let archive = match connected.take().filter(|(before, _)| *before == target) {
            Some((_, archive)) => archive,
            None => target.archive(&member.config.member).await?,
        };
        Ok((target, archive))
    };
    let connection: Result<_, Error> = connect.await;
    let archive = connection.as_ref().ok().map(|(_, archive)| archive);
    match (row.phase, archive) {
        (TakeoverPhase::Allowed, Some(archive)) => {
            if let Some(mut record) = check(running, archive, last).await?
                && running.leads()
            {
                if record.drain_ms > 0 && !may_drain(running, archive, last + 1).await {
                    record.drain_ms = 0;
                }
                drain(running, last + 1, record).await;
            }
        }
        (
            TakeoverPhase::Draining {
                successor,
                namespaces,
                ..
            },
            archive,
        ) if running.leads() => {
            let goes_on = match archive {
                Some(archive) => may_drain(running, archive, last + 1).await,
                None => false,
            };
            if !goes_on {
                let record = SuccessorRecord {
                    successor,
                    drain_ms: 0,
                    namespaces,
                };
                drain(running, last + 1, record).await;
            }
        }
        _ => {}
    }
    *connected = Some(connection?);
    Ok(())
}

pub enum Found {
    Successor(SuccessorRecord),
    /// There was none at this time.
    Nothing(Moment),
}

/// Looks for the successor record after `last`.
pub async fn find(archive: &Archive, last: u32) -> Result<Found, Error> {
    let is_marked = markers::is_marked(archive, last).await?;
    let (cluster_id, asked_at) = (&archive.lineage.cluster_id, Moment::now());
    match markers::successor(&archive.bucket, cluster_id, last + 1).await? {
        Some(record) => Ok(Found::Successor(record)),
        None if is_marked => Ok(Found::Nothing(asked_at)),
        // An empty or different bucket has no record either.
        None => Err(markers::missing_marker(archive)),
    }
}

/// The successor check. Returns the record after `last`, or grants a clearance if there is none.
pub async fn check(
    running: &Running,
    archive: &Archive,
    last: u32,
) -> Result<Option<SuccessorRecord>, Error> {
    match find(archive, last).await? {
        Found::Successor(record) => return Ok(Some(record)),
        Found::Nothing(asked_at) => running.service.gate().clearance().grant(asked_at),
    }
    Ok(None)
}

/// A drain serves clients, so it needs evidence that no successor serves yet.
async fn may_drain(running: &Running, archive: &Archive, number: u32) -> bool {
    let is_awaited = markers::is_drain_awaited(archive, number).await;
    // Checked last, because the process may have been paused during the requests.
    is_awaited.unwrap_or(false) && !running.service.gate().awaits_check()
}

/// After a failure, this or the next leader finds the record again.
async fn drain(running: &Running, number: u32, record: SuccessorRecord) {
    let SuccessorRecord {
        successor,
        drain_ms,
        namespaces,
    } = record;
    tracing::warn!(successor, %namespaces, drain_ms, "a standby is taking over");
    let proposed = running.propose(Command::Drain(Drain {
        successor,
        drain_ms,
        record: number,
        namespaces,
    }));
    let is_committed = matches!(timeout(SEAL_TIMEOUT, proposed).await, Ok(Ok(_)));
    if !is_committed && drain_ms == 0 {
        running.service.gate().clearance().revoke();
    }
}
