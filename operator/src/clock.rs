//! The operator's wall clock.

use jiff::Timestamp;

pub fn now() -> Timestamp {
    Timestamp::try_from(host::wall_time()).expect("the system clock is before the year 9999")
}
