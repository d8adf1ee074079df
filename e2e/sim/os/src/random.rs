//! Ids from the generator of the current thread, which the simulation has seeded.

use std::time::UNIX_EPOCH;

use uuid::{Builder, Uuid};

pub fn random_uuid() -> Uuid {
    Builder::from_random_bytes(fastrand::u128(..).to_le_bytes()).into_uuid()
}

pub fn time_ordered_uuid() -> Uuid {
    let since_epoch = crate::wall_time().duration_since(UNIX_EPOCH);
    let unix_ms = since_epoch.unwrap_or_default().as_millis() as u64;
    let random = std::array::from_fn(|_| fastrand::u8(..));
    Builder::from_unix_timestamp_millis(unix_ms, &random).into_uuid()
}
