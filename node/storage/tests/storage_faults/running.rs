//! Damage while a member runs: to the snapshots that it keeps, to those that it sends, and to those that
//! arrive.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use openraft::storage::{RaftLogStorage, RaftStateMachine};
use taskstore_storage::codec::log_id;
use taskstore_storage::log::disk::SystemDisk;
use taskstore_storage::machine::{Machine, with_meta};
use taskstore_storage::snapshot::{SnapshotHandle, SnapshotReceiver};
use tempfile::TempDir;

use crate::case::{self, Row, name};
use crate::damage::{DAMAGES, Damage};
use crate::faults::scratch;
use crate::fixture::{
    self, END, Files, Fixture, Kind, LATER, SENT, SENT_END, TERM, grow, identity, identity_path,
    leader, snapshot_path,
};
use crate::snapshots::{FileStates, Snapshot, kept, row};
use crate::tally::Tally;
use crate::volume::Opened;

const CHUNK_BYTES: usize = 5_000;

pub async fn trials(fixtures: &[Fixture], rng: &mut fastrand::Rng) -> Tally {
    let mut tally = Tally::default();
    let of_kind = |kind| fixtures.iter().find(|fixture| fixture.kind == kind);
    let lagging = of_kind(Kind::PurgedBehindOlder).expect("all kinds are there");
    for fixture in fixtures {
        match fixture.kind {
            Kind::TwoSnapshots | Kind::PurgedBehindOlder | Kind::PurgedBehindNewest => {
                for damage in DAMAGES.into_iter().flat_map(|damage| [damage; 4]) {
                    kept_ones(&mut tally, fixture, damage, rng).await;
                }
            }
            // This fixture knows the states of a follower before and after the install of a leader's snapshot.
            Kind::Installing => {
                for _ in 0..20 {
                    sent(&mut tally, (lagging, fixture), rng).await;
                    arriving(&mut tally, (lagging, fixture), rng).await;
                    arrived(&mut tally, (lagging, fixture), rng).await;
                }
            }
            _ => {}
        }
        stamp(&mut tally, fixture).await;
    }
    tally
}

async fn running(files: &Files) -> (TempDir, Opened<SystemDisk>) {
    let root = fixture::written(files);
    let mut member = fixture::open(root.path()).await.unwrap().unwrap();
    assert!(member.replay().await);
    (root, member)
}

/// Ends the member and returns its files.
fn ended(root: &TempDir, member: Opened<SystemDisk>) -> Files {
    member.log.close();
    drop(member);
    fixture::read(root.path())
}

/// Damages the file in place, because the member may have it open.
fn hit(
    damage: Damage,
    root: &Path,
    path: &Path,
    fixture: &Fixture,
    rng: &mut fastrand::Rng,
) -> bool {
    let mut files = fixture::read(root);
    let is_hit = damage.hit(path, &mut files, fixture, rng);
    match files.get(path) {
        Some(bytes) => fs::write(root.join(path), bytes).unwrap(),
        None if is_hit => fs::remove_file(root.join(path)).unwrap(),
        None => {}
    }
    is_hit
}

/// Damages snapshots that a running member keeps. The member works on, with or without another snapshot, and
/// starts again.
async fn kept_ones(tally: &mut Tally, fixture: &Fixture, damage: Damage, rng: &mut fastrand::Rng) {
    let [newest, older] = kept(fixture.kind).map(|index| snapshot_path(index.unwrap()));
    for hits in [[true, false], [false, true], [true, true]] {
        for cuts in [false, true] {
            let (root, mut member) = running(&fixture.files).await;
            let mut state = |is_hit: bool, path: &PathBuf| match is_hit
                && hit(damage, root.path(), path, fixture, rng)
            {
                true if damage == Damage::Gone => Snapshot::Gone,
                true => Snapshot::Bad,
                false => Snapshot::Whole,
            };
            let states = FileStates {
                newest: state(hits[0], &newest),
                older: state(hits[1], &older),
                ..FileStates::default()
            };
            if cuts && states.newest == Snapshot::Bad {
                // The cut would read payloads from the damaged snapshot, and end the process. The next start would then
                // be the same as in the test without a cut.
                continue;
            }
            grow(&mut member, END + 1..=LATER).await;
            let mut expected = row(fixture.kind, states);
            if let Row::Starts { end, .. } = &mut expected {
                *end = Some(LATER);
            }
            if cuts {
                assert_eq!(member.cut().await, Some(log_id(TERM, LATER)));
                let behind = member.store.snapshots().positions()[1];
                member.log.purge(log_id(TERM, behind.index)).await.unwrap();
                expected = Row::Starts {
                    base: Some(LATER),
                    end: Some(LATER),
                };
            }
            let files = ended(&root, member);
            let what = name(&[&"running", &damage, &states, &cuts]);
            case::run(tally, fixture, &files, expected, &what).await;
        }
    }
}

/// Sends the snapshot from the receiver's position up to `upto`.
fn send(sent: &SnapshotHandle, receiver: &mut SnapshotReceiver, upto: u64) -> io::Result<()> {
    while receiver.received() < upto {
        let (at, left) = (receiver.received(), upto - receiver.received());
        let chunk = sent.read_at(at, CHUNK_BYTES.min(left as usize))?;
        receiver.write(at, &chunk)?;
    }
    Ok(())
}

fn begin(sent: &SnapshotHandle, member: &Opened<SystemDisk>) -> SnapshotReceiver {
    SnapshotReceiver::begin(member.store.snapshots(), &sent.id, sent.bytes).unwrap()
}

/// Receives the whole snapshot, or the rest of it.
fn receive(sent: &SnapshotHandle, member: &Opened<SystemDisk>) -> io::Result<SnapshotHandle> {
    let mut receiver = begin(sent, member);
    send(sent, &mut receiver, sent.bytes)?;
    receiver.finish(member.store.snapshots())
}

async fn install(member: &Opened<SystemDisk>, arrived: SnapshotHandle) -> io::Result<()> {
    let with_meta = with_meta(arrived).unwrap();
    let mut machine = Machine::new(member.store.clone());
    machine
        .install_snapshot(&with_meta.meta, with_meta.snapshot)
        .await
}

/// Records whether a bad snapshot was rejected before it changed anything.
fn rejected(tally: &mut Tally, is_rejected: bool, what: &str) {
    let wrong = (!is_rejected).then(|| format!("{what} was taken"));
    tally.note("rejected", !is_rejected, wrong);
}

/// Returns the expected outcome if no snapshot was installed.
fn unmoved() -> Row {
    row(Kind::PurgedBehindOlder, FileStates::default())
}

fn installed(index: u64) -> Row {
    Row::Starts {
        base: Some(index),
        end: Some(index),
    }
}

/// Damages the leader's snapshot on its disk before it is sent. The follower must reject it, and accept the leader's
/// next snapshot.
async fn sent(
    tally: &mut Tally,
    (lagging, fixture): (&Fixture, &Fixture),
    rng: &mut fastrand::Rng,
) {
    let (root, member) = running(&lagging.files).await;
    let leaders = scratch();
    let mut leader = leader(leaders.path(), &identity()).await;
    let bad = leader.store.snapshots().newest().unwrap();
    let damage = [Damage::Flip, Damage::ZeroedPage, Damage::Truncated][rng.usize(0..3)];
    hit(damage, leaders.path(), &snapshot_path(SENT), fixture, rng);
    let is_taken = receive(&bad, &member).is_ok();
    let files = ended(&root, member);
    let what = name(&[&"sent", &damage, &is_taken]);
    case::run(tally, fixture, &files, unmoved(), &what).await;
    rejected(tally, !is_taken, &what);

    grow(&mut leader, SENT + 1..=SENT_END).await;
    leader.cut().await.unwrap();
    let good = leader.store.snapshots().newest().unwrap();
    let (root, member) = running(&files).await;
    let arrived = receive(&good, &member).unwrap();
    install(&member, arrived).await.unwrap();
    let mut fixture = fixture.clone();
    fixture
        .ends
        .insert(SENT_END, (good.header.state_hash, good.id.clone()));
    let files = ended(&root, member);
    case::run(tally, &fixture, &files, installed(SENT_END), "sent again").await;
}

/// Damages a snapshot that has partly arrived, while the follower is down.
async fn arriving(
    tally: &mut Tally,
    (lagging, fixture): (&Fixture, &Fixture),
    rng: &mut fastrand::Rng,
) {
    let (root, member) = running(&lagging.files).await;
    let leaders = scratch();
    let leader = leader(leaders.path(), &identity()).await;
    let sent = leader.store.snapshots().newest().unwrap();
    send(&sent, &mut begin(&sent, &member), rng.u64(1..sent.bytes)).unwrap();
    let mut files = ended(&root, member);
    let half = PathBuf::from(format!("store-1/snapshots/receive-{}.tmp", sent.id));
    let damages = DAMAGES.into_iter().filter(|it| *it != Damage::Foreign);
    let damage = rng.choice(Vec::from_iter(damages)).unwrap();
    damage.hit(&half, &mut files, fixture, rng);
    let what = name(&[&"arriving", &damage]);
    case::run(tally, fixture, &files, unmoved(), &what).await;

    let (root, member) = running(&files).await;
    // Data that differs from the leader's is only detected at the end of the transfer, which is then repeated.
    let arrived = receive(&sent, &member).or_else(|_| receive(&sent, &member));
    let arrived = arrived.expect("a good transfer is taken");
    install(&member, arrived).await.unwrap();
    let files = ended(&root, member);
    case::run(tally, fixture, &files, installed(SENT), &what).await;
}

/// Damages a snapshot that has arrived and was verified, before it is installed.
async fn arrived(
    tally: &mut Tally,
    (lagging, fixture): (&Fixture, &Fixture),
    rng: &mut fastrand::Rng,
) {
    let (root, member) = running(&lagging.files).await;
    let leaders = scratch();
    let leader = leader(leaders.path(), &identity()).await;
    let sent = leader.store.snapshots().newest().unwrap();
    let arrived = receive(&sent, &member).unwrap();
    let path = PathBuf::from("store-1/snapshots/arrived-0.tmp");
    let damage = [Damage::Flip, Damage::ZeroedPage, Damage::Truncated][rng.usize(0..3)];
    assert!(hit(damage, root.path(), &path, fixture, rng));
    let what = name(&[&"arrived", &damage]);
    let is_installed = install(&member, arrived).await.is_ok();
    let files = ended(&root, member);
    case::run(tally, fixture, &files, unmoved(), &what).await;
    rejected(tally, !is_installed, &what);
}

/// Empties the identity file of a running member. The member's next change of its stamp writes the file anew.
/// Without such a change the next start finds the damage.
async fn stamp(tally: &mut Tally, fixture: &Fixture) {
    for is_written in [false, true] {
        let root = fixture::written(&fixture.files);
        let member = fixture::open(root.path()).await.unwrap().unwrap();
        fs::write(root.path().join(identity_path()), b"").unwrap();
        if is_written {
            member.home.mark_removed().unwrap();
        }
        let expected = match is_written {
            true => Row::Removed,
            false => Row::Damaged("the identity file"),
        };
        let files = ended(&root, member);
        case::run(tally, fixture, &files, expected, "the stamp is lost").await;
    }
}
