//! Reads key-value records, within the limits of one response.

use crate::request::{Error, ListRecords, Records};
use limits::WRITE_BYTES_MAX;
use state::State;
use state::model::{Caller, Key, Name};
use state::query::Record;
use storage::shared_state::SharedState;

pub async fn list_records(state: &SharedState, list: &ListRecords, by: Option<&Caller>) -> Records {
    let scan = |after: Option<&Key>| {
        state.read(|state| {
            let (records, last) = state.records(
                by,
                &list.namespace,
                &list.prefix,
                after,
                list.descending,
                list.page_size as usize,
                WRITE_BYTES_MAX,
            );
            (records, last, state.revision())
        })
    };
    next_page(list.after.as_ref(), scan).await
}

/// Fails if the records exceed the response size limit.
pub fn get_records(state: &State, namespace: &Name, keys: &[Key]) -> Result<Records, Error> {
    let (mut records, mut bytes) = (Vec::with_capacity(keys.len()), 0);
    // Each value is a copy, so the limit must apply before the next one is read.
    for record in keys.iter().filter_map(|key| state.record(namespace, key)) {
        bytes += record.value.len();
        if bytes > WRITE_BYTES_MAX {
            let bound =
                format!("{WRITE_BYTES_MAX} bytes of values per response; request fewer keys");
            return Err(Error::TooLarge { bound });
        }
        records.push(record);
    }
    Ok(Records {
        records,
        more: false,
        revision: state.revision(),
        is_member_unhealthy: false,
    })
}

/// One scan: its records, the key to resume after if there may be more, and its revision.
type Scan = (Vec<Record>, Option<Key>, u64);

/// Returns the next non-empty page. Each `scan` is bounded and apply continues between scans, because millions of
/// records may have expired without being removed yet.
async fn next_page(after: Option<&Key>, scan: impl Fn(Option<&Key>) -> Scan) -> Records {
    // Return the first revision, so that a watch from it misses no change made between scans.
    let (mut records, mut last, revision) = scan(after);
    while let (true, Some(after)) = (records.is_empty(), &last) {
        tokio::task::yield_now().await;
        (records, last, _) = scan(Some(after));
    }
    Records {
        records,
        more: last.is_some(),
        revision,
        is_member_unhealthy: false,
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use limits::LIST_SCAN_ROWS_MAX;
    use state::commands::Effect;
    use state::model::Limits;
    use state::testing::records::{put, put_for};
    use state::testing::{World, name};

    #[tokio::test]
    async fn a_page_is_empty_only_if_no_record_remains() {
        let mut world = World::with(Limits {
            tick_items_max: 1,
            ..Limits::default()
        });
        world.done(vec![put("a", ""), put("z", "")]);
        let ended: Vec<Effect> = (0..2 * LIST_SCAN_ROWS_MAX)
            .map(|ticket| put_for(&format!("b{ticket}"), "", 1_000))
            .collect();
        for ended in ended.chunks(1_000) {
            world.done(ended.to_vec());
        }
        world.wall_time_ms += 1_000;
        world.tick();
        let scans = Cell::new(0);
        let scan = |after: Option<&Key>| {
            scans.set(scans.get() + 1);
            let state = &world.state;
            let (records, last) = state.records(None, &name("ns"), "", after, false, 9, 1 << 20);
            (records, last, scans.get())
        };
        let (mut listed, mut after, mut more) = (Vec::new(), None, true);
        while more {
            let page = next_page(after.as_ref(), scan).await;
            assert!(!page.records.is_empty());
            assert_eq!(page.revision, listed.len() as u64 + 1, "of the first look");
            after = page.records.last().map(|last| last.key.clone());
            listed.extend(page.records.into_iter().map(|one| one.key.to_string()));
            more = page.more;
        }
        assert_eq!(listed, ["a", "z"]);
        assert_eq!(scans.get(), 3, "one found a, one nothing, one z");
    }
}
