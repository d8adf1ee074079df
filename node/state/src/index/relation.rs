//! Finds the tasks that belong to another task, such as its children, and those of one class without a scan.

use std::collections::BTreeSet;
use std::iter;
use std::marker::PhantomData;

use crate::format::visit;
use crate::model::{Direction, Seq};

/// The class is stored below these bits of the owner, so that an entry takes no more than two numbers.
const CLASS_BITS: u32 = 2;

pub(crate) trait Class: Copy + 'static {
    const LAST: Self;

    /// Counts from 0 to that of `LAST`.
    fn number(self) -> u64;
}

/// Implements `Class` for an enum of at most four variants.
macro_rules! class {
    ($last:path, $class:ty) => {
        impl $crate::index::relation::Class for $class {
            const LAST: $class = $last;

            fn number(self) -> u64 {
                self as u64
            }
        }
    };
}
pub(super) use class;

/// Each member is in one class of its owner. The owner may have been deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Relation<C>(BTreeSet<(u64, Seq)>, PhantomData<C>);

impl<C: Class> Relation<C> {
    pub fn track(&mut self, direction: Direction, owner: Seq, member: Seq, class: C) {
        direction.entry(&mut self.0, (key(owner, class.number()), member));
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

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
