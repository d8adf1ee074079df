//! The cluster's committed history: its entries, and the state hash after each. It is produced by the state machine
//! alone, without a leader.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::storage::RaftStateMachine;

use state::commands;
use state::commands::{Claimed, Command, Effect, Lease, Outcome, Settle};
use state::legacy::LegacyCreate;
use state::model::{
    CreateEffect, CreateTasks, Level, Limits, LogPosition, NewTask, TaskOptions, UniqueKey,
    payload_hash,
};
use state::testing::records::{add, put, write};
use state::testing::{World, claim_of, complete, discard, fail, id, name, task};
use storage::codec::log_id;
use storage::identity::Lineage;
use storage::machine::Machine;
use storage::shared_state::SharedState;
use storage::snapshot::SnapshotHandle;
use storage::types::{Entry, EntryBytes, LogId, MemberId, MemberName, Membership};

pub const ENTRIES: u64 = 160;
/// Index of the first entry of term 2.
pub const SECOND_TERM: u64 = 60;
/// Index of the entry that raises the feature level to 2. From then on, discarded tasks keep their payloads.
const SECOND_LEVEL: u64 = 40;
/// Index of the entry from which on members write checkpoints.
pub const CHECKPOINT_LEVEL: u64 = 64;
pub const MEMBER: MemberId = MemberId::new(1, 1);

pub struct History {
    pub entries: Vec<Entry>,
    hashes: Vec<u128>,
}

fn commands(index: u64, claimed: &mut Vec<Claimed>) -> Vec<Command> {
    let new = |n: u64| {
        let payload = Bytes::from(vec![n as u8; (n * 37 % 700) as usize]);
        NewTask {
            payload_hash: payload_hash(&payload),
            payload,
            ..task(&format!("t{n}"))
        }
    };
    let (namespace, queue) = (name("ns"), name("q"));
    match index % 4 {
        0 if index == SECOND_LEVEL => vec![Command::SetLevel(Level(2))],
        0 if index == CHECKPOINT_LEVEL => vec![Command::SetLevel(Level(7))],
        0 if index > SECOND_LEVEL => {
            let create = Effect::Create(CreateEffect {
                queue,
                new: (new(2 * index), TaskOptions::default()).into(),
            });
            let effects = vec![add("n", 1), put(&format!("k{}", index % 5), "v"), create];
            let write = write(&format!("w{index}"), vec![], effects);
            vec![Command::Write(write)]
        }
        0 => vec![Command::Tick],
        1 if index > SECOND_LEVEL && index % 8 == 5 => {
            let unique = UniqueKey {
                key: format!("k{index}"),
                running: true,
                replace: false,
            };
            vec![Command::CreateUnique(CreateTasks {
                namespace,
                queue,
                tasks: vec![
                    (new(2 * index), Some(unique).into()).into(),
                    (new(2 * index + 1), TaskOptions::default()).into(),
                ],
            })]
        }
        1 => vec![Command::Create(LegacyCreate {
            namespace,
            queue,
            tasks: vec![new(2 * index), new(2 * index + 1)],
        })],
        2 => vec![Command::Claim(claim_of(&["q"], &format!("c{index}"), 2))],
        _ => {
            let settled = claimed.drain(..claimed.len().min(1)).map(|one| Settle {
                lease: Lease {
                    namespace: name("ns"),
                    id: id(&one.task.id.to_string()),
                    token: one.token,
                },
                action: match index % 16 {
                    3 => fail(),
                    11 => discard(),
                    _ => complete(),
                },
            });
            vec![Command::Settle(settled.collect())]
        }
    }
}

impl History {
    pub fn new() -> History {
        let mut world = World::before_first_entry(Limits::default());
        let names = BTreeMap::from([(MEMBER, MemberName("m-1".into()))]);
        let alone = Membership::new(vec![BTreeSet::from([MEMBER])], names).unwrap();
        world.state.note_members([MEMBER.0]);
        let first = Entry {
            log_id: log_id(1, 0),
            payload: EntryPayload::Membership(alone),
        };
        let mut history = History {
            entries: vec![first],
            hashes: vec![world.state.hash()],
        };
        let mut claimed = Vec::new();
        for index in 1..ENTRIES {
            let commands = commands(index, &mut claimed);
            let entry = commands::Entry {
                lease_time_ms: world.lease_time_ms,
                wall_time_ms: world.wall_time_ms,
                commands: commands.clone(),
            };
            for outcome in world.apply(commands) {
                if let Outcome::Claimed(more) = outcome {
                    claimed.extend(more);
                }
            }
            world.lease_time_ms += 100;
            world.wall_time_ms += 100;
            let bytes = postcard::to_vec(&entry).unwrap();
            history.entries.push(Entry {
                log_id: log_id(if index < SECOND_TERM { 1 } else { 2 }, index),
                payload: EntryPayload::Normal(EntryBytes(bytes.into())),
            });
            history.hashes.push(world.state.hash());
        }
        assert!(claimed.len() < 100, "most of what is claimed is settled");
        history
    }

    /// Replaces the payload of the entry's first task with another one of the same length.
    pub fn exchange_payload(&mut self, index: usize) {
        let EntryPayload::Normal(bytes) = &mut self.entries[index].payload else {
            panic!("entry {index} has no commands");
        };
        let mut entry: commands::Entry = postcard::from_bytes(&bytes.0).unwrap();
        let Some(Command::Create(create)) = entry.commands.first_mut() else {
            panic!("entry {index} creates nothing");
        };
        let payload = &mut create.tasks[0].payload;
        *payload = vec![0; payload.len()].into();
        bytes.0 = postcard::to_vec(&entry).unwrap().into();
    }

    pub fn slice(&self, indexes: std::ops::Range<u64>) -> Vec<Entry> {
        self.entries[indexes.start as usize..indexes.end as usize].to_vec()
    }

    pub fn id(&self, index: u64) -> LogId {
        self.entries[index as usize].log_id
    }

    pub fn is_agreed(&self, log_id: LogId) -> bool {
        let entry = self.entries.get(log_id.index as usize);
        entry.is_some_and(|entry| entry.log_id == log_id)
    }

    /// Returns the hash of the state after this entry. Entries that were never agreed on change nothing.
    pub fn hash(&self, last: Option<LogId>) -> u128 {
        match last {
            None => World::before_first_entry(Limits::default()).state.hash(),
            Some(last) if self.is_agreed(last) => self.hashes[last.index as usize],
            Some(_) => self.hashes[SECOND_TERM as usize - 1],
        }
    }

    /// Returns the hash of the state with which a later incarnation begins, after all entries up to `last` were
    /// applied.
    pub fn hash_rewritten(&self, last: LogId, member_id: MemberId) -> u128 {
        let mut world = World::before_first_entry(Limits::default());
        world.state.note_members([MEMBER.0]);
        for entry in &self.entries[..=last.index as usize] {
            if let (EntryPayload::Normal(bytes), true) = (&entry.payload, entry.log_id <= last) {
                let commands = postcard::from_bytes(&bytes.0).unwrap();
                let at = LogPosition::new(1, entry.log_id.index);
                world.state.apply(at, commands, &mut Vec::new()).unwrap();
            }
        }
        let incarnation = member_id.incarnation() as u16;
        world
            .state
            .rewrite(LogPosition::new(incarnation, last.index), member_id.0);
        world.state.hash()
    }

    /// Returns entries that the leader of term 1 wrote but could not commit.
    pub fn stray(&self, count: u64) -> Vec<Entry> {
        let blank = |index| Entry {
            log_id: log_id(1, index),
            payload: EntryPayload::Blank,
        };
        (SECOND_TERM..SECOND_TERM + count).map(blank).collect()
    }

    /// Returns a snapshot of another member, up to and including this entry.
    pub async fn snapshot(&self, directory: &Path, index: u64) -> SnapshotHandle {
        let identity = Lineage {
            cluster_id: "c".into(),
            incarnation: 1,
        };
        let store = SharedState::open(directory, identity, None, Limits::default()).unwrap();
        apply(&mut Machine::new(store.clone()), self.slice(0..index + 1)).await;
        cut(&store).await.expect("something new")
    }
}

pub async fn apply(machine: &mut Machine, entries: Vec<Entry>) {
    let entries = entries.into_iter().map(|entry| Ok((entry, None)));
    machine.apply(futures::stream::iter(entries)).await.unwrap();
}

async fn cut(store: &Arc<SharedState>) -> Option<SnapshotHandle> {
    store
        .take_snapshot(|_| std::future::ready(Ok(())))
        .await
        .unwrap()
}
