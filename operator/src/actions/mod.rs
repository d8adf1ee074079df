//! Everything the operator can do. Each kind of action has a file with its data, its words and why it is safe.

mod backups;
mod certificates;
mod members;
mod objects;
mod pods;
mod row;
mod volumes;

use std::fmt;

use crds::MemberId;

use crate::world::Start;

pub use backups::BackupAction;
pub use certificates::CertificateAction;
pub use members::MemberAction;
pub use objects::{Fixture, ObjectAction, Owned};
pub use pods::{Cost, PodAction, PodEnd};
pub use row::Row;
pub use volumes::VolumeAction;

macro_rules! actions {
    ($($kind:ident($of:ident))*) => {
        #[derive(Clone, Debug, PartialEq)]
        pub enum Action {
            $($kind($of),)*
        }

        $(impl From<$of> for Action {
            fn from(action: $of) -> Self {
                Self::$kind(action)
            }
        })*

        impl Action {
            /// Returns what is to be known of this action.
            pub fn row(&self) -> Row {
                match self {
                    $(Self::$kind(action) => action.row(),)*
                }
            }
        }
    };
}

actions! {
    Certificate(CertificateAction)
    Object(ObjectAction)
    Volume(VolumeAction)
    Pod(PodAction)
    Member(MemberAction)
    Backup(BackupAction)
}

impl Action {
    /// Returns whose volume a new incarnation gets, and the member that starts it. No pod of an earlier incarnation may
    /// be left then, except those that the user has accepted; `apply` lists them uncached.
    pub fn succession(&self) -> Option<(MemberId, MemberId)> {
        match self {
            Self::Volume(VolumeAction::Hand(volume, to)) => Some((volume.member, *to)),
            Self::Volume(VolumeAction::Retire(_, Some(new))) => Some((*new, *new)),
            Self::Pod(PodAction::Create { member, start, .. }) => match start {
                Start::Rewrite { from } => Some((*from, *member)),
                Start::RewriteAny => Some((*member, *member)),
                Start::Serve | Start::Inspect | Start::Restore => None,
            },
            _ => None,
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.row().words)
    }
}
