//! Computes `status.replayCrash`: the log entry that members die on.
//!
//! Any kill during a replay names some entry, so only a second crash on the same one counts. A pod shows only its last
//! crash, so status remembers the first.

use crds::status::ReplayCrash;
use settings::entry_name::EntryName;

use crate::world::{Crash, Observed, Phase, Pod};

pub fn next(recorded: Option<&ReplayCrash>, observed: &Observed) -> Option<ReplayCrash> {
    // A pod keeps showing its last crash after its member has caught up.
    let is_behind =
        |pod: &&Pod| !pod.ready && observed.phase_of(pod.member) != Some(Phase::Serving);
    let pods = observed.pods.values().filter(is_behind);
    let crashes = Vec::from_iter(pods.flat_map(|pod| &pod.crashes));
    let describe = |crash: &&Crash| {
        let entry = crash.entry.to_string();
        let first = recorded.filter(|known| known.entry == entry);
        let container = first.map_or(&crash.container, |it| &it.container).clone();
        let is_another = |it: &&Crash| it.entry == crash.entry && it.container != container;
        ReplayCrash {
            repeated: first.is_some_and(|it| it.repeated) || crashes.iter().any(is_another),
            entry,
            container,
        }
    };
    // A member that was killed by chance dies before it reaches the entry that crashes the others.
    let order = |it: &ReplayCrash| (it.repeated, it.entry.parse::<EntryName>().ok());
    crashes.iter().map(describe).max_by_key(order)
}
