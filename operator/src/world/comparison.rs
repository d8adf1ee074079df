//! Compares the members' state hashes at equal log indexes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crds::MemberId;

/// A member's state hashes, by log index.
pub type Hashes = BTreeMap<u64, String>;
type Group = BTreeSet<MemberId>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Verdict {
    /// No two members have a hash at the same index, or a mismatch was seen only once.
    #[default]
    Unknown,
    /// These members are equal. Nothing is known about the others.
    Equal(Group),
    Diverged(Mismatch),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mismatch {
    pub index: u64,
    pub last_equal_index: Option<u64>,
    /// The members that have a hash at `index`, grouped by it, in the order of their IDs.
    pub sides: Vec<Group>,
}

impl Mismatch {
    /// Whether the group has members of several sides.
    fn is_spanned_by(&self, group: &Group) -> bool {
        let sides = self.sides.iter();
        sides.filter(|side| !side.is_disjoint(group)).count() > 1
    }

    /// Whether two members differ in both mismatches.
    fn repeats(&self, earlier: &Mismatch) -> bool {
        let members = Vec::from_iter(self.sides.iter().flatten());
        let pairs = members.iter();
        let mut pairs = pairs.flat_map(|a| members.iter().map(|b| Group::from([**a, **b])));
        pairs.any(|pair| self.is_spanned_by(&pair) && earlier.is_spanned_by(&pair))
    }
}

/// The results of successive comparisons of one store.
#[derive(Clone, Debug, Default)]
pub struct Comparison {
    pub verdict: Verdict,
    /// The last mismatch, until its sides compare equal. A member that is unreachable in between does not reset it.
    suspected: Option<Mismatch>,
    /// Outlasts the hashes of members that restart.
    last_equal: Option<(u64, Group)>,
}

impl Comparison {
    /// Compares hashes that were read at about the same time. Returns the members that could be compared.
    pub fn add(&mut self, hashes: &BTreeMap<MemberId, Hashes>) -> Group {
        let by_index = groups(hashes);
        let (equal, different): (Vec<_>, Vec<_>) =
            by_index.iter().partition(|(_, groups)| groups.len() == 1);
        let equal = equal.into_iter().map(|(index, it)| (*index, &it[0]));
        let size = |groups: &[Group]| groups.iter().map(Group::len).sum::<usize>();
        // Any index counts, because later hashes can agree again once retention has removed the difference.
        let widest = different.iter();
        match widest.max_by_key(|(index, groups)| (size(groups), Reverse(**index))) {
            Some((index, sides)) => {
                let mut found = Mismatch {
                    index: **index,
                    last_equal_index: None,
                    sides: (*sides).clone(),
                };
                let remembered = self.last_equal.iter().map(|(index, it)| (*index, it));
                let earlier = equal.chain(remembered);
                let earlier =
                    earlier.filter(|(at, it)| at < different[0].0 && found.is_spanned_by(it));
                found.last_equal_index = earlier.map(|(index, _)| index).max();
                self.differ(found);
            }
            None => match equal.max_by_key(|(index, group)| (group.len(), *index)) {
                Some((index, group)) => {
                    self.suspected.take_if(|it| it.is_spanned_by(group));
                    self.last_equal = Some((index, group.clone()));
                    self.verdict = Verdict::Equal(group.clone());
                }
                None => self.verdict = Verdict::Unknown,
            },
        }
        by_index.into_values().flatten().flatten().collect()
    }

    fn differ(&mut self, found: Mismatch) {
        let earlier = self.suspected.take().filter(|it| found.repeats(it));
        let is_repeated = earlier.is_some();
        // Old hashes expire, which must not change the verdict.
        let found = earlier
            .filter(|it| it.sides == found.sides)
            .unwrap_or(found);
        self.verdict = match is_repeated {
            true => Verdict::Diverged(found.clone()),
            false => Verdict::Unknown,
        };
        self.suspected = Some(found);
    }
}

/// Groups the members by their hash, at each index that several of them have. Incarnations reuse indexes, so only
/// the members of the latest one count.
fn groups(hashes: &BTreeMap<MemberId, Hashes>) -> BTreeMap<u64, Vec<Group>> {
    let latest = hashes.keys().map(|member| member.incarnation()).max();
    let mut by_index = BTreeMap::<u64, BTreeMap<&String, Group>>::new();
    for (member, own) in hashes
        .iter()
        .filter(|it| Some(it.0.incarnation()) == latest)
    {
        for (index, hash) in own {
            let by_hash = by_index.entry(*index).or_default();
            by_hash.entry(hash).or_default().insert(*member);
        }
    }
    by_index.retain(|_, by_hash| by_hash.values().flatten().count() > 1);
    let sorted =
        |by_hash: BTreeMap<_, _>| Vec::from_iter(BTreeSet::from_iter(by_hash.into_values()));
    let all = by_index.into_iter();
    all.map(|(index, by_hash)| (index, sorted(by_hash)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a round such as `10a 20b | 10a`: the hashes of members 1 and 2, each an index and a letter.
    fn round(text: &str) -> BTreeMap<MemberId, Hashes> {
        let hash = |word: &str| {
            let (index, letter) = word.split_at(word.len() - 1);
            (index.parse().unwrap(), letter.to_owned())
        };
        let members = text.split('|');
        let members = members.map(|own| own.split_whitespace().map(hash).collect());
        (1..).map(|it| MemberId::new(1, it)).zip(members).collect()
    }

    fn describe(verdict: &Verdict) -> String {
        let list =
            |group: &Group| String::from_iter(group.iter().map(|it| it.number().to_string()));
        match verdict {
            Verdict::Unknown => "unknown".into(),
            Verdict::Equal(group) => format!("equal {}", list(group)),
            Verdict::Diverged(it) => {
                let sides = Vec::from_iter(it.sides.iter().map(list)).join("|");
                format!("{sides} at {} after {:?}", it.index, it.last_equal_index)
            }
        }
    }

    #[test]
    fn the_verdict_follows_the_rounds() {
        let split = "10a 20b | 10a 20b | 10a 20x";
        let cases: [&[(&str, &str)]; 10] = [
            // Only equal indexes are compared.
            &[
                ("10a | 11b | 12c", "unknown"),
                ("20a | 21a | 22a", "unknown"),
            ],
            &[
                ("10a 15b | 10a 16c | 17d", "equal 12"),
                ("10a | |", "unknown"),
            ],
            &[(split, "unknown"), (split, "12|3 at 20 after Some(10)")],
            // One mismatch is not enough.
            &[
                (split, "unknown"),
                ("30c | 30c | 30c", "equal 123"),
                (split, "unknown"),
            ],
            // Nor are two between different members.
            &[("10a | 10x |", "unknown"), ("| 20b | 20x", "unknown")],
            &[
                (split, "unknown"),
                ("20b | 20b |", "equal 12"),
                (split, "12|3 at 20 after Some(10)"),
            ],
            // The difference is gone at 30.
            &[
                (split, "unknown"),
                ("20b 30c | 20b 30c | 20x 30c", "12|3 at 20 after Some(10)"),
            ],
            // Member 3 has restarted, and lost its hash at 10.
            &[
                ("10a | 10a | 10a", "equal 123"),
                ("10a 20b | 10a 20b | 20x", "unknown"),
                ("30c | 30c | 30y", "12|3 at 20 after Some(10)"),
                ("40d | 40d | 40z", "12|3 at 20 after Some(10)"),
            ],
            // The index with the most members names the sides.
            &[
                ("20b | | 20x", "unknown"),
                ("20b 30c | 30y | 20x 30y", "1|23 at 30 after None"),
            ],
            &[
                ("20a | 20b | 20c", "unknown"),
                ("20a | 20b | 20c", "1|2|3 at 20 after None"),
            ],
        ];
        for rounds in cases {
            let mut comparison = Comparison::default();
            for (hashes, expected) in rounds {
                comparison.add(&round(hashes));
                assert_eq!(describe(&comparison.verdict), *expected, "{rounds:?}");
            }
        }
    }

    #[test]
    fn only_members_of_one_incarnation_with_a_common_index_are_compared() {
        let mut hashes = round("10a | 10a | 11b");
        let first_two = Group::from([1, 2].map(|it| MemberId::new(1, it)));
        assert_eq!(Comparison::default().add(&hashes), first_two);
        hashes.insert(MemberId::new(2, 4), [(10, "x".into())].into());
        assert_eq!(Comparison::default().add(&hashes), Group::new());
    }
}
