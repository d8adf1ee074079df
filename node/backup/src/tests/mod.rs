//! Tests of what backups must survive and what they must reject.

mod answers;
mod claims;
mod cloud;
mod cut;
mod damage;
mod deaths;
mod encrypted;
pub mod entries;
pub mod faults;
mod golden;
mod log;
pub mod rig;
mod rights;
mod services;
mod whole;
