//! Member numbers are given through the log, so one number is never given twice (I4).

use serde::{Deserialize, Serialize};

use crate::model::{LimitKind, Rejection, Reservation};
use crate::store::State;
use limits::{RESERVATION_MEMBERS_MAX, RESERVATIONS_MAX};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ReserveMembers {
    /// The same operation gets the same numbers.
    pub operation_id: String,
    pub count: u32,
    /// Numbers given are above this one: the highest in any membership the leader has applied.
    pub above: u64,
}

impl State {
    /// Every id of a configuration counts as given: founders were never reserved, and a member that was
    /// removed is in no later configuration.
    pub fn note_members(&mut self, ids: impl IntoIterator<Item = u64>) {
        let given = &mut self.tables.meta.members_reserved_to;
        *given = ids.into_iter().fold(*given, u64::max);
    }

    /// Gives numbers to new members. The same operation gets the same numbers.
    pub(crate) fn reserve_members(
        &mut self,
        reserve: ReserveMembers,
    ) -> Result<Vec<u64>, Rejection> {
        let meta = &self.tables.meta;
        let mut earlier = meta.reservations.iter();
        if let Some(earlier) = earlier.find(|one| one.operation_id == reserve.operation_id) {
            return Ok(earlier.members.clone());
        }
        if reserve.count > RESERVATION_MEMBERS_MAX {
            let most = RESERVATION_MEMBERS_MAX.into();
            return Err(self.at_limit(LimitKind::MembersReserved, most));
        }
        let above = meta.members_reserved_to.max(reserve.above);
        let Some(reserved_to) = above.checked_add(u64::from(reserve.count)) else {
            return Err(self.at_limit(LimitKind::MemberNumber, u64::MAX));
        };
        let members: Vec<u64> = (above + 1..=reserved_to).collect();
        let meta = &mut self.tables.meta;
        meta.members_reserved_to = reserved_to;
        if meta.reservations.len() == RESERVATIONS_MAX {
            meta.reservations.remove(0);
        }
        meta.reservations.push(Reservation {
            operation_id: reserve.operation_id,
            members: members.clone(),
        });
        Ok(members)
    }
}
