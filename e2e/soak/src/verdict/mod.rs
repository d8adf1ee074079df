//! The verdicts, as pure functions of what the run has observed.

pub mod growth;
pub mod hashes;
pub mod ledger;

pub use load::violation::Violation;

/// Compares a total in the store with the number of acknowledged writes that it counts.
pub fn check_total(what: &str, stored: u64, acknowledged: u64) -> Result<(), Violation> {
    let facts = || format!("{what} is {stored} after {acknowledged} acknowledged writes");
    match stored.cmp(&acknowledged) {
        std::cmp::Ordering::Less => Err(Violation::LostWrite(facts())),
        std::cmp::Ordering::Equal => Ok(()),
        std::cmp::Ordering::Greater => Err(Violation::AppliedTwice(facts())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_total_must_equal_the_acknowledged_writes() {
        let check = |stored: u64| check_total("n", stored, 5);
        assert_eq!(check(5), Ok(()));
        assert!(matches!(check(4), Err(Violation::LostWrite(_))));
        assert!(matches!(check(6), Err(Violation::AppliedTwice(_))));
    }
}
