//! Actions on stateless objects: Services, the ServiceAccount, owner references and the PDB.

use crds::names;

use super::info::ActionInfo;
use crate::described_enum::described_enum;
use crate::world::Owner;

/// A stateless object that every cluster has exactly one of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Singleton {
    ServiceAccount,
    PeerService,
    ClientService,
}

impl Singleton {
    pub fn name(self, cluster: &str) -> String {
        match self {
            Self::ServiceAccount => names::service_account(cluster),
            Self::PeerService => names::peer_service(cluster),
            Self::ClientService => names::client_service(cluster),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owned {
    Volume,
    Pod,
    Singleton(Singleton),
}

const CREATED: &str = "creating an existing object has no effect";
const PATCHED: &str = "the patch is conditional on the resourceVersion";

described_enum! {
    #[derive(Clone, Debug, PartialEq)]
    ObjectAction, info(names) -> ActionInfo {
        Create(singleton: Singleton) =>
            ActionInfo::new("CreateFixture", format!("create {singleton:?}"), CREATED).heals().optional().log_only();

        Repair { singleton: Singleton, version: String } =>
            ActionInfo::new("RepairFixture", format!("repair {singleton:?}"), PATCHED).heals().optional();

        SetOwner { kind: Owned, name: String, version: String, owner: Owner } => {
            let owner = if *owner == Owner::Ours { "Cluster" } else { "Nobody" };
            ActionInfo::new("SetOwner", format!("set owner of {name} to {owner}"), PATCHED).optional().log_only()
        };

        PublishUnready { is_on: bool, version: String } => {
            let message = match is_on {
                true => "send clients to all members, because no member's app is Ready",
                false => "send clients only to Ready members again",
            };
            ActionInfo::new("PublishUnready", message, PATCHED).optional()
        };

        CreateBudget { min_available: u32 } =>
            ActionInfo::new("CreateBudget", format!("create PDB minAvailable={min_available}"), CREATED).log_only();

        /// Happens with every pod change, so it produces no Event.
        SetBudget { min_available: u32, version: String } =>
            ActionInfo::new("SetBudget", format!("set PDB minAvailable={min_available}"),
                "the update is conditional on the resourceVersion, and no operation has started since it was planned").no_event();

        DeleteBudget { uid: String } => ActionInfo::new("DeleteBudget", "delete PDB",
            "a single voter has no quorum to protect; deleted by UID").log_only();
    }
}
