//! Members that talk over the loopback.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use openraft::alias::SnapshotOf;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::certs::{Authority, Issued};
use crate::network::NetworkFactory;
use crate::transport::inbox::SnapshotSink;
use crate::transport::peers::Peers;
use crate::transport::server::{Forwarded, PeerServer, RaftHandler, Stopped};
use crate::transport::snapshot::{SnapshotData, SnapshotMeta, SnapshotSource};
use crate::transport::tls::TlsStore;
use crate::transport::wire::{DiskReport, MemberReport, Progress};
use crate::transport::{LocalMember, Options};
use storage::types::{Entry, EntryBytes, LogId, MemberId, MemberName, TypeConfig, Vote};

pub const CLUSTER: &str = "0c9d5e6e-1111-4222-8333-444455556666";
pub const SOON: Duration = Duration::from_secs(20);

pub fn id(n: u64) -> MemberId {
    MemberId((1 << 32) | n)
}

pub fn me(n: u64, name: &MemberName) -> LocalMember {
    LocalMember {
        cluster_id: CLUSTER.into(),
        incarnation: 1,
        member_id: id(n),
        name: name.clone(),
    }
}

/// Options with frequent pings, so that tests do not wait for long timeouts.
pub fn options() -> Options {
    Options {
        keep_alive: Duration::from_millis(50),
        ..Options::default()
    }
}

pub fn store(issued: &Issued) -> (TempDir, Arc<TlsStore>) {
    let dir = tempfile::tempdir().unwrap();
    issued.write_to(dir.path()).unwrap();
    let store = TlsStore::load(dir.path()).unwrap();
    (dir, Arc::new(store))
}

pub struct Member {
    pub name: MemberName,
    pub peers: Arc<Peers>,
    pub raft: Arc<ScriptedRaft>,
    pub service: Arc<ScriptedService>,
    pub stop: CancellationToken,
    _certificates: TempDir,
}

impl Member {
    pub async fn start(authority: &Authority, n: u64) -> Member {
        Member::start_with(authority, n, options()).await
    }

    pub async fn start_with(authority: &Authority, n: u64, options: Options) -> Member {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        Member::start_on(listener, authority, n, options)
    }

    pub fn start_on(
        listener: TcpListener,
        authority: &Authority,
        n: u64,
        options: Options,
    ) -> Member {
        let name = MemberName(listener.local_addr().unwrap().to_string());
        let (certificates, tls) = store(&authority.member(id(n)).unwrap());
        let peers = Peers::new(me(n, &name), tls, options);
        let (raft, service, stop) = (Arc::default(), Arc::default(), CancellationToken::new());
        let server = PeerServer {
            peers: Arc::clone(&peers),
            raft: Arc::clone(&raft),
            forwarded: Arc::clone(&service),
        };
        tokio::spawn(server.serve(listener, stop.clone()));
        Member {
            name,
            peers,
            raft,
            service,
            stop,
            _certificates: certificates,
        }
    }

    pub fn factory(&self) -> NetworkFactory<Bytes> {
        NetworkFactory::new(Arc::clone(&self.peers))
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

/// Replies as the test directs. Appends wait while the gate has no permits.
pub struct ScriptedRaft {
    pub appended: Mutex<Vec<AppendEntriesRequest<TypeConfig>>>,
    pub append_arrived: Notify,
    /// The requests without entries that have arrived.
    pub commits: AtomicUsize,
    pub gate: Semaphore,
    pub conflicts_at: Mutex<Option<u64>>,
    pub is_full: AtomicBool,
    /// The vote of a later leader. Appends under a lower vote are rejected.
    pub follows: Mutex<Option<Vote>>,
    pub grants: Mutex<bool>,
    pub transfers: Mutex<Vec<MemberId>>,
    pub sink: Arc<MemorySink>,
    pub installed: Mutex<Vec<(Vote, SnapshotMeta, Bytes)>>,
}

impl Default for ScriptedRaft {
    fn default() -> ScriptedRaft {
        ScriptedRaft {
            appended: Mutex::default(),
            append_arrived: Notify::new(),
            commits: AtomicUsize::default(),
            gate: Semaphore::new(Semaphore::MAX_PERMITS),
            conflicts_at: Mutex::default(),
            is_full: AtomicBool::default(),
            follows: Mutex::default(),
            grants: Mutex::default(),
            transfers: Mutex::default(),
            sink: Arc::default(),
            installed: Mutex::default(),
        }
    }
}

impl ScriptedRaft {
    pub fn shut(&self) {
        self.gate.forget_permits(Semaphore::MAX_PERMITS);
    }

    pub async fn appends(&self, count: usize) {
        self.arrived(|| self.appended.lock().unwrap().len() >= count)
            .await;
    }

    /// Waits until `have` returns true. It is checked after each request.
    pub async fn arrived(&self, have: impl Fn() -> bool) {
        loop {
            let arrived = self.append_arrived.notified();
            if have() {
                return;
            }
            tokio::time::timeout(SOON, arrived)
                .await
                .expect("appends arrive");
        }
    }
}

impl RaftHandler for ScriptedRaft {
    type Sink = MemorySink;

    fn report(&self) -> MemberReport {
        MemberReport {
            ready: true,
            version: "test".into(),
            ..MemberReport::default()
        }
    }

    fn progress(&self) -> Progress {
        Progress {
            applied_index: 7,
            disk: DiskReport::Fast,
        }
    }

    fn own_vote(&self) -> Vote {
        let follows = *self.follows.lock().unwrap();
        follows.unwrap_or(Vote::new(0, MemberId(0)))
    }

    fn sink(&self) -> &Arc<MemorySink> {
        &self.sink
    }

    fn has_room(&self, _bytes: usize) -> bool {
        !self.is_full.load(Ordering::SeqCst)
    }

    async fn append(
        &self,
        request: AppendEntriesRequest<TypeConfig>,
    ) -> Result<AppendResult<TypeConfig>, Stopped> {
        let follows = *self.follows.lock().unwrap();
        if let Some(follows) = follows.filter(|follows| request.vote < *follows) {
            return Ok(Err(AppendError::HigherVote(follows)));
        }
        let (prev, last) = (request.prev_log_id, request.last_log_id());
        if request.entries.is_empty() {
            self.commits.fetch_add(1, Ordering::SeqCst);
            self.append_arrived.notify_waiters();
            return Ok(Ok(last));
        }
        let first = request.entries[0].log_id.index;
        self.appended.lock().unwrap().push(request);
        self.append_arrived.notify_waiters();
        self.gate
            .acquire()
            .await
            .map_err(|e| Stopped(e.to_string()))?
            .forget();
        if *self.conflicts_at.lock().unwrap() == Some(first) {
            let log_id = prev.unwrap();
            return Ok(Err(AppendError::Conflict { log_id, hint: None }));
        }
        Ok(Ok(last))
    }

    async fn vote(
        &self,
        request: VoteRequest<TypeConfig>,
    ) -> Result<VoteResponse<TypeConfig>, Stopped> {
        Ok(VoteResponse::new(
            request.vote,
            request.last_log_id,
            *self.grants.lock().unwrap(),
        ))
    }

    async fn pre_vote(
        &self,
        request: VoteRequest<TypeConfig>,
    ) -> Result<VoteResponse<TypeConfig>, Stopped> {
        Ok(VoteResponse::new(
            request.vote,
            None,
            *self.grants.lock().unwrap(),
        ))
    }

    async fn transfer_leader(
        &self,
        request: TransferLeaderRequest<TypeConfig>,
    ) -> Result<TransferLeaderResponse<TypeConfig>, Stopped> {
        self.transfers.lock().unwrap().push(*request.to_node_id());
        Ok(Ok(()))
    }

    async fn install(
        &self,
        vote: Vote,
        meta: SnapshotMeta,
        data: Bytes,
    ) -> Result<SnapshotResponse<TypeConfig>, Stopped> {
        self.installed.lock().unwrap().push((vote, meta, data));
        Ok(SnapshotResponse::new(vote))
    }
}

/// Keeps the received bytes of each snapshot by its id, so that a broken transfer can continue.
#[derive(Default)]
pub struct MemorySink {
    parts: Mutex<BTreeMap<String, Vec<u8>>>,
    /// Bytes of each chunk that was written.
    pub chunks: Mutex<Vec<usize>>,
    /// How long a chunk takes to write.
    pub slow: Mutex<Duration>,
    /// The chunk, counted from 1, that fails.
    pub fails_at: AtomicUsize,
    /// `finish` waits while the test holds it.
    pub finishing: tokio::sync::Mutex<()>,
    /// What `work_done` returns, and how often it was called.
    pub work: watch::Sender<(u64, usize)>,
}

impl SnapshotSink for MemorySink {
    type Transfer = (String, u64);
    type Data = Bytes;

    fn begin(&self, id: &str, bytes: u64) -> io::Result<((String, u64), u64)> {
        let offset = self
            .parts
            .lock()
            .unwrap()
            .entry(id.to_owned())
            .or_default()
            .len();
        Ok(((id.to_owned(), bytes), offset as u64))
    }

    fn begin_delta(&self) -> ((String, u64), u64) {
        unreachable!("`Bytes` has no deltas")
    }

    fn write(&self, transfer: &mut (String, u64), offset: u64, chunk: &[u8]) -> io::Result<()> {
        std::thread::sleep(*self.slow.lock().unwrap());
        let mut chunks = self.chunks.lock().unwrap();
        if self.fails_at.load(Ordering::SeqCst) == chunks.len() + 1 {
            self.fails_at.store(0, Ordering::SeqCst);
            return Err(io::Error::other("the disk is full"));
        }
        let mut parts = self.parts.lock().unwrap();
        let part = parts.get_mut(&transfer.0).unwrap();
        assert_eq!(part.len() as u64, offset);
        part.extend_from_slice(chunk);
        chunks.push(chunk.len());
        Ok(())
    }

    fn finish(&self, transfer: (String, u64)) -> io::Result<Bytes> {
        drop(self.finishing.blocking_lock());
        let part = self.parts.lock().unwrap().remove(&transfer.0).unwrap();
        assert_eq!(part.len() as u64, transfer.1);
        Ok(part.into())
    }

    fn work_done(&self) -> u64 {
        self.work.send_modify(|(_, calls)| *calls += 1);
        self.work.borrow().0
    }
}

/// A snapshot in memory.
impl SnapshotData for Bytes {
    fn has_deltas(&self) -> bool {
        false
    }

    fn into_source(self, _: Option<u64>) -> io::Result<SnapshotSource> {
        Ok(SnapshotSource {
            id: blake3::hash(&self).to_hex().to_string(),
            bytes: self.len() as u64,
            read_at: Box::new(move |offset| {
                let rest = &self[offset as usize..];
                Ok(rest[..limits::SNAPSHOT_CHUNK_BYTES.min(rest.len())].to_vec())
            }),
        })
    }
}

/// Echoes requests. The request `park` waits until it is dropped or the gate opens.
pub struct ScriptedService {
    pub gate: Semaphore,
    pub parked: AtomicUsize,
    pub changed: Notify,
}

impl Default for ScriptedService {
    fn default() -> ScriptedService {
        ScriptedService {
            gate: Semaphore::new(0),
            parked: AtomicUsize::new(0),
            changed: Notify::new(),
        }
    }
}

impl ScriptedService {
    pub async fn parked(&self, count: usize) {
        loop {
            let changed = self.changed.notified();
            if self.parked.load(Ordering::SeqCst) == count {
                return;
            }
            tokio::time::timeout(SOON, changed)
                .await
                .expect("requests are parked or dropped");
        }
    }
}

struct Parked<'a>(&'a ScriptedService);

impl Drop for Parked<'_> {
    fn drop(&mut self) {
        self.0.parked.fetch_sub(1, Ordering::SeqCst);
        self.0.changed.notify_waiters();
    }
}

impl Forwarded for ScriptedService {
    async fn handle(&self, from: MemberId, request: Bytes, _deadline: Instant) -> Bytes {
        if request == "park" {
            self.parked.fetch_add(1, Ordering::SeqCst);
            self.changed.notify_waiters();
            let _parked = Parked(self);
            let _permit = self.gate.acquire().await;
        }
        format!(
            "{} from {}",
            String::from_utf8_lossy(&request),
            from.number()
        )
        .into()
    }
}

pub fn vote(term: u64, n: u64) -> Vote {
    Vote::new_committed(term, id(n))
}

pub fn log_id(term: u64, index: u64) -> LogId {
    crate::transport::wire::LogId { term, index }.into()
}

pub fn append(index: u64, payload: &Bytes) -> AppendEntriesRequest<TypeConfig> {
    let entry = Entry {
        log_id: log_id(1, index),
        payload: openraft::EntryPayload::Normal(EntryBytes(payload.clone())),
    };
    AppendEntriesRequest {
        vote: vote(1, 1),
        prev_log_id: index.checked_sub(1).map(|before| log_id(1, before)),
        entries: vec![entry],
        leader_commit: None,
    }
}

pub fn snapshot_of(data: &Bytes) -> SnapshotOf<TypeConfig, Bytes> {
    let meta = SnapshotMeta {
        last_log_id: Some(log_id(1, 100)),
        last_membership: Default::default(),
    };
    openraft::Snapshot {
        meta,
        snapshot: data.clone(),
    }
}

pub async fn pair() -> (Member, Member) {
    let authority = Authority::new(CLUSTER).unwrap();
    (
        Member::start(&authority, 1).await,
        Member::start(&authority, 2).await,
    )
}
