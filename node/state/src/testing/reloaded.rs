//! Compares a state with its reloaded copy, which is what a member has after a restart. No hash covers the indexes, so
//! a stale one would make members diverge later.

use hashbrown::HashTable;

use crate::State;
use crate::data::Loader;
use crate::format::{RecordOrder, SortedRecords};
use crate::index::recent_writes::RecentWrites;
use crate::index::{Account, Accounts, RecordIndex, TaskIdIndex, TaskIndex};
use crate::model::{RecordRow, Token};
use crate::queue::QueueIndex;

/// Compares two structs. Every field must be listed, so a new one does not compile until it is.
macro_rules! compare {
    ($kind:ident, $running:expr, $reloaded:expr;
     equal: $($equal:ident)*;
     by: $($field:ident => $compare:expr),*;
     skipped: $($skipped:ident)*) => {
        let $kind { $($equal: _,)* $($field: _,)* $($skipped: _,)* } = $running;
        $(assert_eq!($running.$equal, $reloaded.$equal, stringify!($kind.$equal));)*
        $($compare(&$running.$field, &$reloaded.$field);)*
    };
}

/// Round-trips the state through its snapshot encoding.
pub fn reload(state: &State) -> State {
    let tables = state.tables();
    let mut loader = Loader::new(tables.meta.clone(), state.limits);
    for row in tables.rows() {
        let bytes = postcard::to_vec(&row).expect("plain values");
        let row = postcard::from_bytes(&bytes).expect("a row");
        loader.row(row).expect("in order");
    }
    // This compares the incremental hash with one of all rows.
    loader.finish(tables.hash()).expect("the same hash")
}

/// Returns the copy. The state must be between two entries.
pub fn assert_equals_reloaded(state: &State) -> State {
    let reloaded = reload(state);
    // The hash covers `tables`. The next entry overwrites `steps_moved` and `scratch`, and no command reads the others.
    compare!(State, state, reloaded;
        equal: schedule_index limits overfull due_steps cascade;
        by: index => tasks, record_index => records, new_token => is_unset;
        skipped: tables steps_moved scratch effects newly_finished evictions worker_names);
    for row in state.tables.tasks.values() {
        let namespace = state.index.queues[row.queue].namespace;
        let found = state.index.task(&state.tables.tasks, namespace, &row.id);
        assert_eq!(found.map(|it| it.seq), Some(row.seq), "the id {}", row.id);
    }
    assert_eq!(state.next_deadlines(), reloaded.next_deadlines());
    reloaded
}

fn is_unset(token: &Token, _: &Token) {
    assert_eq!(*token, Token::default());
}

fn tasks(running: &TaskIndex, reloaded: &TaskIndex) {
    // `ready_queues` only wakes the leader's waiting claims.
    compare!(TaskIndex, running, reloaded;
        equal: namespaces queue_ids namespace_allocator queue_allocator empty due delays expirations leases
            workflows legacy listed errors_bytes details_bytes finished retained_until ended_with_payload kept_payloads ended_payload_bytes
            claims suspects keys rate_limited group_windows group_pauses default_settings payload_bytes result_bytes;
        by: queues => queues, ids => ids, accounts => accounts;
        skipped: ready_queues);
}

fn queues(running: &[QueueIndex], reloaded: &[QueueIndex]) {
    assert_eq!(running.len(), reloaded.len(), "the number of queues");
    for (running, reloaded) in running.iter().zip(reloaded) {
        // `times` feeds metrics, and `texts` only saves memory.
        compare!(QueueIndex, running, reloaded;
            equal: namespace settings available groups rate_limited_until_ms tasks finished retained_until counts
                payload_bytes unfinished_bytes history_bytes long_errors error_histories;
            by: ;
            skipped: times texts);
    }
}

impl<S> TaskIdIndex<S> {
    pub fn len(&self) -> usize {
        let TaskIdIndex { shards, hasher: _ } = self;
        shards.iter().map(HashTable::len).sum()
    }
}

/// Each state has its own hasher, so the caller looks up every id instead.
fn ids(running: &TaskIdIndex, reloaded: &TaskIdIndex) {
    assert_eq!(running.len(), reloaded.len(), "the number of ids");
}

fn accounts(running: &Accounts, reloaded: &Accounts) {
    let used = |running: &[Account], reloaded: &[Account]| {
        let [running, reloaded] = [running, reloaded].map(|all| {
            let all = all.iter().cloned().enumerate();
            Vec::from_iter(all.filter(|(_, it)| it != Account::EMPTY))
        });
        assert_eq!(running, reloaded, "the accounts of namespaces");
    };
    compare!(Accounts, running, reloaded; equal: shared total; by: namespaces => used; skipped: );
}

fn records(running: &RecordIndex, reloaded: &RecordIndex) {
    // `changed` only wakes watchers.
    compare!(RecordIndex, running, reloaded;
        equal: bytes tombstone_bytes;
        by: changes => sorted, tombstones => sorted, expirations => sorted, leases => sorted, recent_writes => writes;
        skipped: changed);
}

fn sorted<O: RecordOrder>(running: &SortedRecords<O>, reloaded: &SortedRecords<O>) {
    let [running, reloaded]: [Vec<&RecordRow>; 2] =
        [running, reloaded].map(|rows| rows.iter().map(|row| &**row).collect());
    assert_eq!(running, reloaded, "{}", std::any::type_name::<O>());
}

fn writes(running: &RecentWrites, reloaded: &RecentWrites) {
    compare!(RecentWrites, running, reloaded; equal: bytes; by: ; skipped: positions expired);
    // Positions count from the first row that the process has seen.
    let [running, reloaded] = [running, reloaded].map(|writes| {
        let positions = writes.positions.iter();
        Vec::from_iter(positions.map(|(id, position)| (*id, position - writes.expired)))
    });
    assert_eq!(running, reloaded, "the positions of recent transactions");
}
