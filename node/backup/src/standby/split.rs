//! Decides whether a standby may take over the namespaces that it asks for.

use taskstore_proto::v1::StandbyBlocker;

use super::markers::Successors;
use super::status::StandbyError;
use crate::error::Error;
use limits::SPLITS_MAX;
use state::State;
use state::model::Namespaces;

/// Checks a split before its record is created. Those that the primary has not sealed yet count as complete.
pub fn check(
    wanted: &Namespaces,
    state: &State,
    successors: &Successors,
) -> Result<(), StandbyError> {
    if wanted.is_all() {
        return Ok(());
    }
    let mut ownership = state.ownership_or_all();
    for (number, record) in successors.range(ownership.last_record + 1..) {
        ownership.add(*number, record.split());
    }
    let mut patterns = wanted.patterns().iter();
    if let Some(pattern) = patterns.find(|pattern| !ownership.owns_any(pattern)) {
        let reason = match ownership.splits_of(pattern).next() {
            Some(split) => format!("has already moved to the store {}", split.successor),
            None => format!(
                "the primary does not serve: it has {}",
                ownership.namespaces
            ),
        };
        let reason = format!("names {pattern}, which {reason}");
        return Err(rejected(StandbyBlocker::NamespaceMoved, reason));
    }
    if ownership.splits.len() >= SPLITS_MAX {
        let reason = format!("cannot be split off: a store allows {SPLITS_MAX} splits");
        return Err(rejected(StandbyBlocker::TooManySplits, reason));
    }
    for pattern in wanted.patterns() {
        let mut matching = state.namespaces_matching(pattern);
        if !matching.any(|(name, _)| ownership.owns(name)) {
            let problem = format!("none of the primary's namespaces matches {pattern}");
            return Err(StandbyError::Blocked(
                StandbyBlocker::NamespaceNotFound,
                problem,
            ));
        }
    }
    Ok(())
}

/// The only state that the bucket still has is from after the primary began to delete the namespaces.
pub fn deleted(namespaces: &Namespaces) -> StandbyError {
    let reason = format!(
        "{namespaces} cannot be taken over: the primary has deleted data that the standby had not read"
    );
    rejected(StandbyBlocker::NamespaceDeleted, reason)
}

fn rejected(blocker: StandbyBlocker, reason: String) -> StandbyError {
    StandbyError::Final(blocker, Error::invalid("namespaces", reason))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::standby::markers::SuccessorRecord;
    use state::commands::Command;
    use state::testing::records::{put, write};
    use state::testing::{World, name};

    /// Checks a split of a store with the namespaces `eu-1` and `us`, after these earlier ones.
    fn verdict(wanted: &[&str], earlier: &[&str]) -> Option<StandbyBlocker> {
        let mut world = World::new();
        for namespace in ["eu-1", "us"] {
            let mut write = write(namespace, Vec::new(), vec![put("k", "v")]);
            write.namespace = name(namespace);
            world.one(Command::Write(write));
        }
        let successors = (1..).zip(earlier).map(|(number, pattern)| {
            let record = SuccessorRecord {
                successor: format!("store-{number}"),
                drain_ms: 0,
                namespaces: Namespaces::parse(&[pattern]).unwrap(),
            };
            (number, record)
        });
        let wanted = Namespaces::parse(wanted).unwrap();
        let error = check(&wanted, &world.state, &successors.collect()).err()?;
        let (StandbyError::Blocked(blocker, _) | StandbyError::Final(blocker, _)) = error;
        Some(blocker)
    }

    #[test]
    fn every_pattern_must_match_a_namespace_that_has_not_moved() {
        use StandbyBlocker::{NamespaceMoved, NamespaceNotFound};
        assert_eq!(verdict(&["eu-*", "us"], &["eu-2"]), None);
        assert_eq!(verdict(&["eu", "us"], &[]), Some(NamespaceNotFound));
        assert_eq!(verdict(&["eu-*"], &["eu-1"]), Some(NamespaceNotFound));
        assert_eq!(verdict(&["eu-*", "us"], &["e*"]), Some(NamespaceMoved));
    }

    #[test]
    fn the_limit_on_splits_leaves_room_for_a_whole_takeover() {
        let earlier = ["other"; SPLITS_MAX];
        assert_eq!(verdict(&["us"], &earlier[1..]), None);
        let too_many = Some(StandbyBlocker::TooManySplits);
        assert_eq!(verdict(&["us"], &earlier), too_many);
        assert_eq!(verdict(&[], &earlier), None);
    }
}
