//! Reserves memory for a forwarded request and its response. The member that forwards has applied its clients' shares.

use std::sync::Arc;

use bytes::Bytes;

use crate::pool::{
    CALL_BYTES, Exhausted, Permit, Pool, Priority, REQUEST_COPIES, SMALL_RESPONSE_BYTES,
};
use crate::request::{Error, Request, Response};
use limits::RECORD_OVERHEAD_BYTES;
use state::commands::{Command, Effect, Outcome};
use state::query::Record;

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

    /// Encodes a response, and holds memory for it until it is sent. Only that of a read or of a conflict can be
    /// rejected, because they have changed nothing.
    pub fn respond(
        self,
        pool: &Arc<Pool>,
        response: Result<Response, Error>,
        encode: impl FnOnce(Result<Response, Error>) -> Bytes,
    ) -> Result<Bytes, Exhausted> {
        // Until it is encoded, a conflict shares its values with the state. One entry may have gigabytes of them.
        let conflict_bytes = response.as_ref().map_or(0, conflict_bytes);
        if conflict_bytes > SMALL_RESPONSE_BYTES {
            let permit = pool.reserve(None, conflict_bytes, Priority::Normal)?;
            return Ok(permit.attach(encode(response)));
        }
        let response = encode(response);
        let permit = match response.len() {
            ..=SMALL_RESPONSE_BYTES => return Ok(response),
            bytes if self.is_read => pool.reserve(None, bytes, Priority::Normal)?,
            bytes => pool.permit(None).force(bytes),
        };
        Ok(permit.attach(response))
    }
}

/// The approximate size of the records that have blocked a transaction.
fn conflict_bytes(response: &Response) -> usize {
    let bytes = |it: &Record| {
        RECORD_OVERHEAD_BYTES + it.key.as_str().len() + it.value.len() + it.holder.len()
    };
    match response {
        Response::Outcome(Outcome::Written(Ok(written))) if !written.done => {
            written.found.iter().map(bytes).sum()
        }
        _ => 0,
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
