//! Selects tasks by state and label, for lists and bulk actions.
//!
//! A selection is encoded as a list of tagged criteria. Up to feature level 4 all criteria are states, tagged with
//! their variant index. A new criterion therefore needs only a tag and a level, not a new request or command.

use std::fmt;

use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::model::{Name, TaskRow, TaskState};

/// Lower tags are reserved for states.
const LABEL: u32 = 64;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<Criterion>", into = "Vec<Criterion>")]
pub struct Selection {
    /// Matches any of these states. Empty matches every state.
    pub states: Vec<TaskState>,
    /// Matches tasks that have all of these labels.
    pub labels: Vec<String>,
}

impl Selection {
    pub fn of_states(states: impl Into<Vec<TaskState>>) -> Selection {
        Selection {
            states: states.into(),
            ..Selection::default()
        }
    }

    pub(crate) fn matches(&self, row: &TaskRow) -> bool {
        (self.states.is_empty() || self.states.contains(&row.state()))
            && row.has_labels(&self.labels)
    }
}

/// The criteria that apply evaluates. Persisted as postcard, so no field can be added.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskFilter {
    pub queue: Name,
    pub selection: Selection,
    /// Empty matches every kind.
    pub kind: String,
    /// 0 also matches unfinished tasks.
    pub finished_from_ms: u64,
    /// 0 means no upper bound.
    pub finished_before_ms: u64,
    /// Where the previous entry stopped.
    pub after_seq: u64,
}

impl TaskFilter {
    pub fn new(queue: Name, selection: Selection) -> TaskFilter {
        TaskFilter {
            queue,
            selection,
            kind: String::new(),
            finished_from_ms: 0,
            finished_before_ms: 0,
            after_seq: 0,
        }
    }

    pub(crate) fn matches(&self, row: &TaskRow) -> bool {
        let finished_ms = row.finished_ms().map_or(0, |finished| finished.0);
        self.selection.matches(row)
            && (self.kind.is_empty() || *self.kind == *row.texts.kind)
            && finished_ms >= self.finished_from_ms
            && (self.finished_before_ms == 0 || finished_ms < self.finished_before_ms)
    }
}

enum Criterion {
    State(TaskState),
    Label(String),
}

impl From<Selection> for Vec<Criterion> {
    fn from(Selection { states, labels }: Selection) -> Vec<Criterion> {
        let labels = labels.into_iter().map(Criterion::Label);
        let states = states.into_iter().map(Criterion::State);
        states.chain(labels).collect()
    }
}

impl From<Vec<Criterion>> for Selection {
    fn from(criteria: Vec<Criterion>) -> Selection {
        let mut selection = Selection::default();
        for criterion in criteria {
            match criterion {
                Criterion::State(state) => selection.states.push(state),
                Criterion::Label(label) => selection.labels.push(label),
            }
        }
        selection
    }
}

impl Serialize for Criterion {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Criterion::State(state) => (*state as u32,).serialize(serializer),
            Criterion::Label(label) => (LABEL, label).serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Criterion {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Criterion, D::Error> {
        deserializer.deserialize_tuple(2, CriterionVisitor)
    }
}

/// Reads a tag, and its value if it has one.
struct CriterionVisitor;

impl<'de> Visitor<'de> for CriterionVisitor {
    type Value = Criterion;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a task filter criterion")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut parts: A) -> Result<Criterion, A::Error> {
        let criterion = match parts.next_element()? {
            Some(LABEL) => parts.next_element()?.map(Criterion::Label),
            tag => tag.and_then(|tag| Some(Criterion::State(*TaskState::ALL.get(tag as usize)?))),
        };
        criterion.ok_or_else(|| de::Error::custom("unknown task filter criterion"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_keep_the_bytes_of_a_plain_list_and_labels_follow_them() {
        let states = Selection::of_states(TaskState::ALL);
        let plain = postcard::to_vec(&states.states).unwrap();
        assert_eq!(postcard::to_vec(&states).unwrap(), plain);
        assert_eq!(postcard::from_bytes(&plain), Ok(states));
        let labelled = Selection {
            states: vec![TaskState::Running],
            labels: vec!["a".into()],
        };
        let bytes = [2, 2, 64, 1, b'a'];
        assert_eq!(postcard::to_vec(&labelled).unwrap(), bytes);
        assert_eq!(postcard::from_bytes(&bytes), Ok(labelled));
        assert!(postcard::from_bytes::<Selection>(&[1, 65]).is_err());
    }
}
