//! A sparse bitmap of sequence numbers. It is compact for consecutive numbers, which a queue's tasks mostly have.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::iter;

use crate::model::{Direction, Seq};

const BITS: u64 = u64::BITS as u64;

/// Words keyed by `seq / 64`. No word is zero.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SeqSet(BTreeMap<u64, u64>);

impl SeqSet {
    pub fn track(&mut self, direction: Direction, seq: impl Into<u64>) {
        match direction {
            Direction::Add => self.insert(seq.into()),
            Direction::Remove => self.remove(seq.into()),
        }
    }

    pub fn insert(&mut self, seq: u64) {
        *self.0.entry(seq / BITS).or_default() |= 1 << (seq % BITS);
    }

    pub fn remove(&mut self, seq: u64) {
        if let Entry::Occupied(mut word) = self.0.entry(seq / BITS) {
            *word.get_mut() &= !(1 << (seq % BITS));
            if *word.get() == 0 {
                word.remove();
            }
        }
    }

    pub fn contains(&self, seq: u64) -> bool {
        let word = self.0.get(&(seq / BITS));
        word.is_some_and(|word| word & 1 << (seq % BITS) != 0)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The tasks after `seq`, in ascending order.
    pub fn after(&self, seq: u64) -> impl Iterator<Item = Seq> + '_ {
        self.from(seq.saturating_add(1)).map(Seq)
    }

    /// The tasks before `seq`, in descending order.
    pub fn before(&self, seq: u64) -> impl Iterator<Item = Seq> + '_ {
        let below = (1 << (seq % BITS)) - 1;
        let words = self.0.range(..=seq / BITS).rev();
        words.flat_map(move |(at, word)| {
            let mut left = if *at == seq / BITS {
                word & below
            } else {
                *word
            };
            iter::from_fn(move || {
                let bit = left.checked_ilog2()?;
                left ^= 1 << bit;
                Some(Seq(at * BITS + u64::from(bit)))
            })
        })
    }

    /// The numbers from `first` on, in ascending order.
    pub fn from(&self, first: u64) -> impl Iterator<Item = u64> + '_ {
        let below_first = (1 << (first % BITS)) - 1;
        self.0.range(first / BITS..).flat_map(move |(at, word)| {
            let skipped = if *at == first / BITS { below_first } else { 0 };
            let mut left = word & !skipped;
            iter::from_fn(move || {
                let bit = (left != 0).then(|| u64::from(left.trailing_zeros()))?;
                left &= left - 1;
                Some(at * BITS + bit)
            })
        })
    }
}
