//! Reserves memory for a forwarded request and its response. The member that forwards has applied its clients' shares.

use std::sync::Arc;

use bytes::Bytes;

use crate::pool::{
    CALL_BYTES, Exhausted, Permit, Pool, Priority, REQUEST_COPIES, SMALL_RESPONSE_BYTES,
};
use crate::request::Request;
use state::commands::{Command, Effect};

pub struct Reservation {
    _request: Permit,
    is_read: bool,
}

impl Reservation {
    pub fn of(
        pool: &Arc<Pool>,
        request: &mut Request,
        bytes: usize,
    ) -> Result<Reservation, Exhausted> {
        // Long polls are limited by their number.
        let waits = request.wait_ms().is_some_and(|wait_ms| *wait_ms > 0);
        let bytes = REQUEST_COPIES * bytes + if waits { 0 } else { CALL_BYTES };
        let request = request.content().0;
        let is_waiting_write = waits && matches!(request, Request::WriteRecords { .. });
        let client = is_waiting_write.then_some(&pool.forwarded_waits);
        Ok(Reservation {
            _request: pool.reserve(client, bytes, priority(request))?,
            is_read: is_read(request),
        })
    }

    /// Holds memory for a response until it is sent. Only that of a read can be rejected.
    pub fn respond(self, pool: &Arc<Pool>, response: Bytes) -> Result<Bytes, Exhausted> {
        let permit = match response.len() {
            ..=SMALL_RESPONSE_BYTES => return Ok(response),
            bytes if self.is_read => pool.reserve(None, bytes, Priority::Normal)?,
            bytes => pool.permit(None).force(bytes),
        };
        Ok(permit.attach(response))
    }
}

fn priority(request: &Request) -> Priority {
    let is_of_worker = |command: &Command| match command.content() {
        Command::Settle(_) | Command::Extend(_) | Command::Report(..) => true,
        Command::Write(write) => {
            let is_extend = |effect: &Effect| matches!(effect, Effect::Extend(_));
            write.effects.iter().all(is_extend)
        }
        _ => false,
    };
    match request {
        Request::Write(command) if is_of_worker(command) => Priority::Worker,
        // Only settles and extends are sent as several commands.
        Request::Claim { .. } | Request::WriteEach(_) => Priority::Worker,
        // A busy member must not look silent to the others.
        Request::GetTime | Request::GetBudgets | Request::ListMembers => Priority::Worker,
        _ => Priority::Normal,
    }
}

fn is_read(request: &Request) -> bool {
    matches!(
        request,
        Request::Get { .. }
            | Request::List(_)
            | Request::GetRecords { .. }
            | Request::ListRecords(_)
            | Request::ListQueues(_)
            | Request::ListSchedules(_)
    )
}
