//! The serving end of multiplexed calls. Each call runs in its own task, which is aborted if the caller cancels or the
//! connection is lost.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::raft::AppendEntriesRequest;
use tokio::task::{AbortHandle, JoinError, JoinSet, yield_now};
use tokio::time::{Instant, sleep_until};

use super::Conn;
use super::append::outcome_out;
use super::frame::{Frame, FrameError, Tag, decode, decode_whole, encoded};
use super::mux::take_number;
use super::peers::{PeerEvent, Peers};
use super::server::{Forwarded, RaftHandler};
use super::wire::{
    AppendOutcome, ForwardHead, Heartbeat, HeartbeatReply, TransferArgs, TransferReply, VoteArgs,
    VoteReply,
};
use limits::{CONTROL_CALLS_MAX, FORWARDS_MAX};
use storage::types::MemberId;

/// Serves the control calls of member `from`, and records its accepted heartbeats in `peers`.
pub(super) async fn serve_control<R: RaftHandler>(
    conn: &mut Conn,
    from: MemberId,
    raft: &Arc<R>,
    peers: &Arc<Peers>,
    idle: Duration,
) -> Result<(), FrameError> {
    serve(conn, idle, CONTROL_CALLS_MAX, |tag, body| {
        let (raft, peers) = (Arc::clone(raft), Arc::clone(peers));
        Ok(async move { control(raft.as_ref(), &peers, from, tag, body).await })
    })
    .await
}

async fn control<R: RaftHandler>(
    raft: &R,
    peers: &Peers,
    from: MemberId,
    tag: Tag,
    body: Bytes,
) -> Result<Bytes, FrameError> {
    match tag {
        Tag::Heartbeat => {
            let beat: Heartbeat = decode_whole(tag, body)?;
            peers.record_heartbeat(from, beat.vote.term);
            let request = AppendEntriesRequest {
                vote: beat.vote.into(),
                prev_log_id: beat.prev.map(Into::into),
                leader_commit: beat.leader_commit.map(Into::into),
                entries: Vec::new(),
            };
            let outcome = outcome_out(raft.append(request).await?);
            if let AppendOutcome::Conflict(gone) = outcome {
                // A heartbeat names the last entry that this member acknowledged. Do not reply, because the leader must
                // not continue with a member that has lost it.
                peers
                    .local
                    .publish(PeerEvent::LogLost { index: gone.index });
                return Err(std::io::Error::other("the log lost an acknowledged entry").into());
            }
            if !matches!(outcome, AppendOutcome::HigherVote(_)) {
                peers.record_leader(from);
            }
            let report = raft.report();
            let reply = HeartbeatReply { outcome, report };
            encoded(tag, &(reply, raft.progress()))
        }
        Tag::Vote => {
            let args: VoteArgs = decode_whole(tag, body)?;
            let request = args.into_request(raft.own_vote());
            encoded(tag, &VoteReply::from(&raft.vote(request).await?))
        }
        Tag::PreVote => {
            let args: VoteArgs = decode_whole(tag, body)?;
            let request = args.into_request(raft.own_vote());
            encoded(tag, &VoteReply::from(&raft.pre_vote(request).await?))
        }
        Tag::TransferLeader => {
            let args: TransferArgs = decode_whole(tag, body)?;
            let reply = raft.transfer_leader(args.into()).await?;
            encoded(tag, &TransferReply::from(reply))
        }
        other => Err(FrameError::Unexpected(other)),
    }
}

pub(super) async fn serve_forward<F: Forwarded>(
    conn: &mut Conn,
    from: MemberId,
    forwarded: &Arc<F>,
    idle: Duration,
) -> Result<(), FrameError> {
    serve(conn, idle, FORWARDS_MAX, |tag, mut body| {
        if tag != Tag::Forward {
            return Err(FrameError::Unexpected(tag));
        }
        let head: ForwardHead = decode(tag, &mut body)?;
        if head.hop != 1 {
            return Err(tag.malformed(format!("hop {}", head.hop)));
        }
        let deadline =
            Instant::now() + Duration::from_millis(head.deadline_ms.min(DEADLINE_MS_MAX));
        let forwarded = Arc::clone(forwarded);
        Ok(async move { Ok(forwarded.handle(from, body, deadline).await) })
    })
    .await
}

/// Further replies stay with their calls, which hold memory for them, once this many bytes are queued on the connection.
const QUEUED_BYTES_MAX: usize = 1 << 20;
/// Cap on the deadline of a forwarded request. A claim waits at most a minute.
const DEADLINE_MS_MAX: u64 = 3_600_000;

#[derive(Default)]
struct Running {
    /// The calls in progress. Each task yields its call number and reply.
    tasks: JoinSet<(u64, Result<Bytes, FrameError>)>,
    /// The calls that have not been cancelled.
    by_number: HashMap<u64, AbortHandle>,
}

/// Serves calls until the connection ends. `begin` decodes a call and returns the future of its reply; if it fails, the
/// connection is closed.
async fn serve<W>(
    conn: &mut Conn,
    idle: Duration,
    calls_max: usize,
    begin: impl Fn(Tag, Bytes) -> Result<W, FrameError>,
) -> Result<(), FrameError>
where
    W: Future<Output = Result<Bytes, FrameError>> + Send + 'static,
{
    let mut running = Running::default();
    let mut silent_at = Instant::now() + idle;
    let has_room = |conn: &Conn| conn.writer.queued_bytes() < QUEUED_BYTES_MAX;
    loop {
        let may_reply = !running.tasks.is_empty() && has_room(conn);
        tokio::select! {
            biased;
            written = conn.writer.drive(), if conn.writer.has_work() => written?,
            Some(done) = running.tasks.join_next(), if may_reply => {
                running.reply(conn, done)?;
                // Coalesce replies that are ready into one write.
                yield_now().await;
                while has_room(conn) && let Some(done) = running.tasks.try_join_next() {
                    running.reply(conn, done)?;
                }
            }
            frame = conn.reader.next() => {
                let Some(frame) = frame? else { return Ok(()) };
                silent_at = Instant::now() + idle;
                running.take(conn, frame, calls_max, &begin)?;
            }
            () = sleep_until(silent_at) => {
                return Err(std::io::Error::from(std::io::ErrorKind::TimedOut).into());
            }
        }
    }
}

impl Running {
    fn take<W>(
        &mut self,
        conn: &mut Conn,
        frame: Frame,
        calls_max: usize,
        begin: &impl Fn(Tag, Bytes) -> Result<W, FrameError>,
    ) -> Result<(), FrameError>
    where
        W: Future<Output = Result<Bytes, FrameError>> + Send + 'static,
    {
        if frame.tag == Tag::Ping {
            return conn.writer.push_with(Tag::Pong, |_| Ok(()));
        }
        let (number, body) = take_number(frame.tag, frame.body)?;
        if frame.tag == Tag::Cancel {
            if let Some(task) = self.by_number.remove(&number) {
                task.abort();
            }
            return Ok(());
        }
        if self.tasks.len() >= calls_max {
            let reason = b"too many calls from this member are in progress";
            return conn.writer.push_call(Tag::NotTaken, number, &[], reason);
        }
        let work = begin(frame.tag, body)?;
        let task = self.tasks.spawn(async move { (number, work.await) });
        self.by_number.insert(number, task);
        Ok(())
    }

    fn reply(
        &mut self,
        conn: &mut Conn,
        done: Result<(u64, Result<Bytes, FrameError>), JoinError>,
    ) -> Result<(), FrameError> {
        match done {
            // A call can be cancelled after its reply is ready.
            Ok((number, _)) if self.by_number.remove(&number).is_none() => Ok(()),
            Ok((number, body)) => conn.writer.push_call(Tag::Reply, number, &[], &body?),
            Err(ended) if ended.is_cancelled() => Ok(()),
            // The outcome is unknown, and closing the connection reports that to the caller.
            Err(ended) => Err(std::io::Error::other(ended).into()),
        }
    }
}
