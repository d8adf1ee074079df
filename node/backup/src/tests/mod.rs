//! Tests of what backups must survive and what they must reject.

mod cloud;
mod crashes;
mod damage;
mod encrypted;
pub mod entries;
pub mod faults;
mod gaps;
mod golden;
mod interrupted;
mod log;
mod permissions;
mod predecessors;
mod recoverable;
mod reservations;
mod responses;
pub mod rig;
mod round_trip;
mod services;
