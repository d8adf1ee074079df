//! Actions on stateless objects: Services, the ServiceAccount, owner references and the PDB.

use crds::names;

use super::info::Row;
use crate::described_enum::described_enum;
use crate::world::Owner;

/// A stateless object that every cluster has exactly one of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fixture {
    ServiceAccount,
    PeerService,
    ClientService,
}

impl Fixture {
    pub fn name(self, cluster: &str) -> String {
        match self {
            Self::ServiceAccount => names::service_account(cluster),
            Self::PeerService => names::peer_service(cluster),
            Self::ClientService => names::client_service(cluster),
        }
    }
}

/// An object whose owner reference may have to change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owned {
    Volume,
    Pod,
    Fixture(Fixture),
}

const CREATED: &str = "creating an existing object has no effect";
const PATCHED: &str = "the patch is conditional on the resourceVersion";

described_enum! {
    #[derive(Clone, Debug, PartialEq)]
    ObjectAction, row -> Row {
        Create(fixture: Fixture) =>
            Row::new("CreateFixture", format!("create {fixture:?}"), CREATED).heals().may_wait();

        Repair { fixture: Fixture, version: String } =>
            Row::new("RepairFixture", format!("repair {fixture:?}"), PATCHED).heals().may_wait();

        SetOwner { kind: Owned, name: String, version: String, owner: Owner } => {
            let owner = if *owner == Owner::Ours { "Cluster" } else { "Nobody" };
            Row::new("SetOwner", format!("set owner of {name} to {owner}"), PATCHED).may_wait()
        };

        CreateBudget { min_available: u32 } =>
            Row::new("CreateBudget", format!("create PDB minAvailable={min_available}"), CREATED);

        /// Happens with every pod change, so it produces no Event.
        SetBudget { min_available: u32, version: String } =>
            Row::new("SetBudget", format!("set PDB minAvailable={min_available}"),
                "the update is conditional on the resourceVersion, and no operation has started since it was planned").no_news();

        DeleteBudget { uid: String } => Row::new("DeleteBudget", "delete PDB",
            "a single voter has no quorum to protect; deleted by UID");
    }
}
