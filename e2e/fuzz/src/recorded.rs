//! Picks varied entries and small states from the recorded logs of the state machine's tests.

use std::collections::{BTreeMap, HashSet};
use std::io;
use std::mem::discriminant;
use std::sync::LazyLock;

use bytes::Bytes;
use openraft::EntryPayload;

use state::State;
use state::commands::{self, Command};
use state::data::PayloadEffect;
use state::format::Row;
use state::model::{Level, Limits, LogPosition, PayloadFacts};
use storage::codec::log_id;
use storage::identity::Lineage;
use storage::snapshot::PayloadSource;
use storage::types::{Entry, EntryBytes, MemberId, MemberName, Membership};

const FIRST_LOG: &[u8] = include_bytes!("../../../node/state/src/tests/recorded/level-1.log");
const LATEST_LOG: &[u8] = include_bytes!("../../../node/state/src/tests/recorded/level-10.log");
/// This many entries leave a state of a few kilobytes.
const ENTRIES_PER_STATE: usize = 40;

fn encoded_entries(log: &[u8]) -> Vec<&[u8]> {
    let log: Vec<(&[u8], u64)> = postcard::from_bytes(log).unwrap();
    log.into_iter().map(|(entry, _hash)| entry).collect()
}

fn decode(entry: &[u8]) -> commands::Entry {
    postcard::from_bytes(entry).unwrap()
}

pub fn lineage() -> Lineage {
    Lineage {
        cluster_id: "c".into(),
        incarnation: 1,
    }
}

/// With few ids, a gap between them is cheap.
pub fn limits() -> Limits {
    Limits {
        queues_max: 100,
        namespaces_max: 100,
        ..Limits::default()
    }
}

pub fn membership() -> Membership {
    let ids = [1, 2, 3].map(|number| MemberId::new(1, number));
    let names = BTreeMap::from(ids.map(|id| (id, MemberName("m".into()))));
    Membership::new(vec![[ids[0]].into(), ids.into()], names).unwrap()
}

/// Short logs that start at index 1. Together they have every recorded kind of command.
pub fn logs() -> impl Iterator<Item = Vec<Entry>> {
    let mut kinds = HashSet::new();
    let mut entries = [FIRST_LOG, LATEST_LOG].map(encoded_entries).concat();
    entries.retain(|entry| {
        let before = kinds.len();
        kinds.extend(decode(entry).commands.iter().map(discriminant));
        kinds.len() > before
    });
    entries.into_iter().map(|commands| {
        let payloads = [
            EntryPayload::Blank,
            EntryPayload::Membership(membership()),
            EntryPayload::Normal(EntryBytes(commands.into())),
        ];
        let entry = |(index, payload)| Entry {
            log_id: log_id(1, index),
            payload,
        };
        (1..).zip(payloads).map(entry).collect()
    })
}

#[derive(Clone, Default)]
pub struct Payloads(BTreeMap<u64, Bytes>);

impl PayloadSource for Payloads {
    fn payload(&mut self, wanted: &PayloadFacts) -> io::Result<Bytes> {
        Ok(self.0[&wanted.seq].clone())
    }
}

/// Each state adds a kind of row or a task phase at its feature level.
pub static STATES: LazyLock<Vec<(State, Payloads)>> = LazyLock::new(|| {
    let mut states = Vec::new();
    for (level, log) in [(Level::FIRST, FIRST_LOG), (Level::FROZEN, LATEST_LOG)] {
        let mut kinds = HashSet::new();
        for entries in Vec::from_iter((1..).zip(encoded_entries(log))).chunks(ENTRIES_PER_STATE) {
            let (state, payloads) = replay(level, entries);
            let before = kinds.len();
            kinds.extend(state.tables().rows().map(|row| match row {
                Row::Task(task) => (None, Some(discriminant(&task.history().phase))),
                row => (Some(postcard::to_vec(&row).unwrap()[0]), None),
            }));
            if kinds.len() > before {
                states.push((state, payloads));
            }
        }
    }
    states
});

/// Entries keep their indexes, because lease tokens derive from them.
fn replay(level: Level, entries: &[(u64, &[u8])]) -> (State, Payloads) {
    let (mut state, mut payloads) = (State::with_limits(limits()), Payloads::default());
    let mut raise = Some(Command::SetLevel(level));
    for (index, entry) in entries {
        let (mut entry, mut effects) = (decode(entry), Vec::new());
        entry.commands.splice(..0, raise.take());
        state
            .apply(LogPosition::new(1, *index), entry, &mut effects)
            .unwrap();
        for effect in effects {
            if let PayloadEffect::Keep { seq, payload } = effect {
                payloads.0.insert(seq, payload);
            }
        }
    }
    (state, payloads)
}
