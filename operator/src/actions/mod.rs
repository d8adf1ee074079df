//! Everything the operator can do, in one file per kind of object. Each action comes with its description and the
//! reason it is safe.

mod app_pods;
mod backups;
mod certificates;
mod info;
mod members;
mod objects;
mod pods;
mod volumes;

use crate::world::Names;

pub use app_pods::AppPodsAction;
pub use backups::BackupAction;
pub use certificates::CertificateAction;
pub use info::{ActionInfo, Recheck};
pub use members::MemberAction;
pub use objects::{ObjectAction, Owned, Singleton};
pub use pods::{DeleteReason, Impact, PodAction};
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
            pub fn info(&self, names: Names<'_>) -> ActionInfo {
                match self {
                    $(Self::$kind(action) => action.info(names),)*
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
    AppPods(AppPodsAction)
}
