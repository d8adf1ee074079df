//! Brings a store up for the first time: determines its identity, then bootstraps it or adopts existing volumes.

pub mod adoption;
pub mod bootstrap;
pub mod founders;
pub mod from_pvcs;
pub mod identity;
mod leftovers;
mod restored_pods;
mod start;

/// An incarnation is the cluster's epoch. Each restore or recovery starts a higher one.
pub const FIRST_INCARNATION: u16 = 1;
