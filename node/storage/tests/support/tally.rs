//! Counts test cases by their outcome.

use std::collections::BTreeMap;

#[derive(Default)]
pub struct Tally {
    pub trials: usize,
    pub silent: usize,
    pub rows: BTreeMap<String, usize>,
    pub wrong: Vec<String>,
}

impl Tally {
    /// Counts a case that ended in `row`. `is_silent` marks undetected damage, and `wrong` describes an unexpected
    /// outcome.
    pub fn note(&mut self, row: &str, is_silent: bool, wrong: Option<String>) {
        self.trials += 1;
        self.silent += usize::from(is_silent);
        *self.rows.entry(row.into()).or_default() += 1;
        self.wrong.extend(wrong.filter(|_| self.wrong.len() < 10));
    }

    pub fn add(&mut self, other: Tally) {
        self.trials += other.trials;
        self.silent += other.silent;
        for (row, count) in other.rows {
            *self.rows.entry(row).or_default() += count;
        }
        self.wrong.extend(other.wrong);
    }

    /// Panics if any case had an unexpected outcome.
    pub fn check(&self) {
        assert!(self.wrong.is_empty(), "{:#?}", self.wrong);
        assert_eq!(self.silent, 0);
    }
}
