//! No member finds an intact volume damaged, whenever it has crashed.

use super::{Invariant, Violation};
use crate::kubernetes::api::{items, text};
use crate::store::Store;

pub fn check(store: &Store) -> Result<(), Violation> {
    let (object, volumes) = (store.object(), store.kubernetes.volumes.borrow());
    for member in items(&object["status"]["members"]) {
        let volume = volumes.get(text(member, "/pvcUid")).map(|it| it.1.state());
        if member["health"] == "Damaged" && volume.is_some_and(|it| !it.may_be_damaged) {
            return Err(Invariant::NoCrash.broken(format!("{} is damaged", member["pod"])));
        }
    }
    Ok(())
}
