//! Allocates member ids through the log, so that no id is ever reused (I4).

use serde::{Deserialize, Serialize};

use crate::data::State;
use crate::model::{LimitKind, Rejection, Reservation};
use limits::{RESERVATION_MEMBERS_MAX, RESERVATIONS_MAX};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ReserveMembers {
    /// Makes the reservation idempotent.
    pub operation_id: String,
    pub count: u32,
    /// New ids are above this: the highest id in any membership that the leader has applied.
    pub above: u64,
}

impl State {
    /// Marks the ids of a Raft configuration as allocated. Founding members were never reserved, and removed members
    /// appear in no later configuration.
    pub fn note_members(&mut self, ids: impl IntoIterator<Item = u64>) {
        let given = &mut self.tables.meta.members_reserved_to;
        *given = ids.into_iter().fold(*given, u64::max);
    }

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
            let max = RESERVATION_MEMBERS_MAX.into();
            return Err(self.at_limit(LimitKind::MembersReserved, max));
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
