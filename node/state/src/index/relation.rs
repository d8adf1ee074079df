//! Finds the tasks that belong to another task, such as its children, and those of one class without a scan.

use std::collections::BTreeSet;
use std::iter;
use std::marker::PhantomData;

use crate::format::visit;
use crate::model::Seq;

/// The class is stored below these bits of the owner, so that an entry takes no more than two numbers.
const CLASS_BITS: u32 = 2;

pub(crate) trait Class: Copy + 'static {
    const LAST: Self;

    /// Counts from 0 to that of `LAST`.
    fn number(self) -> u64;
}

/// A child, as its parent sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Child {
    /// It has not completed, or is a cleanup step that passes on such a child of its own.
    Open,
    Done,
}

/// What a step still needs from the children that it shares with another step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Need {
    Results,
    /// It is a completed cleanup step, and counts for its parent as they would.
    Outcome,
    Nothing,
}

/// A step, as its workflow sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Liveness {
    Unfinished,
    /// It can be redriven.
    DeadLetter,
    Ended,
}

impl Liveness {
    pub const LIVE: [Liveness; 2] = [Liveness::Unfinished, Liveness::DeadLetter];
}

impl Class for Liveness {
    const LAST: Liveness = Liveness::Ended;

    fn number(self) -> u64 {
        self as u64
    }
}

impl Class for Child {
    const LAST: Child = Child::Done;

    fn number(self) -> u64 {
        self as u64
    }
}

impl Class for Need {
    const LAST: Need = Need::Nothing;

    fn number(self) -> u64 {
        self as u64
    }
}

/// Each member is in one class of its owner. The owner may have been deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Relation<C>(BTreeSet<(u64, Seq)>, PhantomData<C>);

impl<C: Class> Relation<C> {
    /// Adds a member, or changes its class.
    pub fn set(&mut self, owner: Seq, member: Seq, class: C) {
        let entry = (key(owner, class.number()), member);
        if !self.0.contains(&entry) {
            self.remove(owner, member);
            self.0.insert(entry);
        }
    }

    pub fn remove(&mut self, owner: Seq, member: Seq) {
        for class in 0..=C::LAST.number() {
            self.0.remove(&(key(owner, class), member));
        }
    }

    /// In creation order.
    pub fn of_class(&self, owner: Seq, class: C) -> impl Iterator<Item = Seq> {
        self.range(key(owner, class.number()), Seq::MIN)
    }

    pub fn has(&self, owner: Seq, class: C) -> bool {
        self.of_class(owner, class).next().is_some()
    }

    /// The members of all classes that come after `after`, in creation order.
    pub fn after(&self, owner: Seq, after: Seq) -> impl Iterator<Item = Seq> {
        let next = move |last: &Seq| {
            let classes = 0..=C::LAST.number();
            let firsts = classes.filter_map(|class| self.range(key(owner, class), *last).next());
            firsts.min()
        };
        iter::successors(next(&after), next)
    }

    fn range(&self, key: u64, after: Seq) -> impl Iterator<Item = Seq> {
        let first = Seq(after.0.saturating_add(1));
        let entries = self.0.range((key, first)..=(key, Seq::MAX));
        entries.inspect(|_| visit()).map(|(_, member)| *member)
    }
}

impl<C> Default for Relation<C> {
    fn default() -> Relation<C> {
        Relation(BTreeSet::new(), PhantomData)
    }
}

fn key(owner: Seq, class: u64) -> u64 {
    owner.0 << CLASS_BITS | class
}
