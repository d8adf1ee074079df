//! Converts requests about existing tasks to service requests. Size limits are already checked; this checks names, ids
//! and constraints between fields.

use taskstore_wire::v1;

use super::{local_read, or_default, or_new_id, page_size, page_token, queue_name, records};
use crate::error::ApiResult;
use limits::*;
use service::request::{ListQueues, LocalRequest, Request, Samples};
use state::commands::{Claim, Command, Extend, HeldLease, Lease, Settle, SettleAction};
use state::model::{Token, failure};
use state::query::{QueueCursor, QueueFilter};
use state::validate::{Fields, REQUEST, each, shortened};

pub fn claim(request: v1::ClaimRequest) -> ApiResult<Request> {
    let namespace = REQUEST.name("namespace", &request.namespace)?;
    let claim = Claim {
        namespace,
        queues: each("queues", &request.queues, |at, queue| at.name("", queue))?,
        max_tasks: or_default(request.max_tasks, 1),
        max_bytes: or_default(request.max_bytes, CLAIM_BYTES_MAX),
        lease_ms: request.lease_ms,
        claim_id: or_new_id(request.claim_id),
        worker: request.worker,
    };
    let wait_ms = request.wait_ms;
    Ok(Request::Claim { claim, wait_ms })
}

pub fn extend(at: Fields, request: v1::ExtendRequest) -> ApiResult<Command> {
    let lease_ms = request.lease_ms;
    match records::held(at, request.lease)? {
        (namespace, HeldLease::Task { id, token }) => {
            let lease = Lease {
                namespace,
                id,
                token,
            };
            let extend = Extend { lease, lease_ms };
            Ok(match request.progress.is_empty() {
                true => Command::Extend(extend),
                false => Command::Report(extend, request.progress),
            })
        }
        _ if !request.progress.is_empty() => {
            let constraint = "must be empty for a record lease";
            Err(at.invalid("progress", constraint).into())
        }
        (namespace, held) => Ok(records::extend(namespace, held, lease_ms)),
    }
}

/// The leader reports the outcome of a record lease's extension only for `WriteEach`.
pub fn one_change(command: Command) -> Request {
    match command {
        Command::Write(_) => Request::WriteEach(vec![command]),
        command => Request::Write(command),
    }
}

pub fn settle(at: Fields, settle: v1::Settle) -> ApiResult<Settle> {
    use v1::settle::Action;
    match settle.action {
        Some(Action::Complete(request)) => complete(at, request),
        Some(Action::Fail(request)) => fail(at, request),
        Some(Action::Release(request)) => release(at, request),
        Some(Action::Extend(_)) | None => {
            let constraint = "must be complete, fail, release or extend";
            Err(at.invalid("action", constraint).into())
        }
    }
}

pub fn complete(at: Fields, request: v1::CompleteRequest) -> ApiResult<Settle> {
    let lease = lease(at, request.lease)?;
    let result = request.result;
    Ok(Settle {
        lease,
        action: SettleAction::Complete { result },
    })
}

pub fn fail(at: Fields, request: v1::FailRequest) -> ApiResult<Settle> {
    let lease = lease(at, request.lease)?;
    let error = request.error.trim_start_matches(failure::MARK);
    let action = SettleAction::Fail {
        error: shortened(error.to_owned(), ERROR_BYTES_MAX),
        retry_after_ms: request.retry_after_ms,
        discard: request.discard,
    };
    Ok(Settle { lease, action })
}

pub fn release(at: Fields, request: v1::ReleaseRequest) -> ApiResult<Settle> {
    Ok(Settle {
        lease: lease(at, request.lease)?,
        action: match request.delay_ms {
            _ if request.unhandled && request.pause_group => {
                return Err(at
                    .invalid("unhandled", "cannot be combined with pause_group")
                    .into());
            }
            delay_ms if request.unhandled => SettleAction::Unhandled { delay_ms },
            0 => SettleAction::Release,
            delay_ms if request.pause_group => SettleAction::PauseGroup { delay_ms },
            delay_ms => SettleAction::ReleaseLater { delay_ms },
        },
    })
}

pub fn release_any(at: Fields, request: v1::ReleaseRequest) -> ApiResult<Command> {
    match records::held(at, request.lease.clone())? {
        (namespace, HeldLease::Record { key, token }) => {
            Ok(records::release(namespace, key, token))
        }
        _ => Ok(Command::Settle(vec![release(at, request)?])),
    }
}

pub fn settle_batch(request: v1::SettleBatchRequest) -> ApiResult<Request> {
    use v1::settle::Action;
    let changes = each("settles", request.settles, |at, item| match item.action {
        Some(Action::Extend(request)) => extend(at, request),
        Some(Action::Release(request)) => release_any(at, request),
        _ => Ok(Command::Settle(vec![settle(at, item)?])),
    })?;
    let settles = changes.iter().filter_map(|change| match change {
        Command::Settle(settles) => Some(settles),
        _ => None,
    });
    let bytes = settles
        .clone()
        .flatten()
        .map(|settle| settle.action.bytes());
    REQUEST.fits("settles", bytes.sum(), BATCH_BYTES_MAX)?;
    if settles.clone().count() < changes.len() {
        return Ok(Request::WriteEach(changes));
    }
    let settles = settles.flatten().cloned().collect();
    Ok(Request::Write(Command::Settle(settles)))
}

pub fn check_leases(request: v1::CheckLeasesRequest) -> ApiResult<Request> {
    Ok(Request::Local(LocalRequest::CheckLeases {
        namespace: REQUEST.name("namespace", &request.namespace)?,
        leases: each("leases", &request.leases, |at, lease| {
            at.task_id("id", &lease.id)
                .map(|id| (id, Token(lease.lease_token)))
        })?,
        by: None,
    }))
}

pub fn one_settle(settle: Settle) -> Request {
    Request::Write(Command::Settle(vec![settle]))
}

pub fn lease(at: Fields, lease: Option<v1::Lease>) -> ApiResult<Lease> {
    let lease = lease.ok_or_else(|| at.invalid("lease", "is required"))?;
    if !lease.key.is_empty() {
        return Err(at
            .invalid("key", "must be empty: this operation takes a task lease")
            .into());
    }
    if lease.lease_token == 0 {
        let constraint = "must be the lease token of a claim";
        return Err(at.invalid("lease_token", constraint).into());
    }
    Ok(Lease {
        namespace: at.name("namespace", &lease.namespace)?,
        id: at.task_id("id", &lease.id)?,
        token: Token(lease.lease_token),
    })
}

pub fn get(request: v1::GetRequest) -> ApiResult<Request> {
    let get = Request::Get {
        namespace: REQUEST.name("namespace", &request.namespace)?,
        id: REQUEST.task_id("id", &request.id)?,
        with_payload: view(request.view)? == v1::View::Full,
    };
    Ok(local_read(get, request.min_revision, request.wait_ms))
}

pub fn queue_stats(request: v1::QueueStatsRequest) -> ApiResult<Request> {
    let (namespace, queue) = queue_name(&request.namespace, &request.queue)?;
    let stats = Request::QueueStats { namespace, queue };
    Ok(local_read(stats, request.min_revision, 0))
}

/// `None` means all namespaces.
pub fn any_namespace(namespace: &str) -> ApiResult<Option<state::model::Name>> {
    match namespace {
        "" => Ok(None),
        namespace => Ok(Some(REQUEST.name("namespace", namespace)?)),
    }
}

pub fn list_queues(request: v1::ListQueuesRequest) -> ApiResult<ListQueues> {
    let filter = QueueFilter {
        namespace: any_namespace(&request.namespace)?,
        prefix: request.prefix,
    };
    let from = match request.page_token.as_str() {
        "" => QueueCursor::default(),
        token => page_token::decode_queues(token, &filter)?,
    };
    let (samples, page_size_max) = match (request.day, request.recent) {
        (true, _) => (Samples::Day, limits::QUEUES_MEASURED_MAX as u32),
        (false, true) => (Samples::Recent, u32::MAX),
        (false, false) => (Samples::None, u32::MAX),
    };
    Ok(ListQueues {
        filter,
        from,
        page_size: page_size(request.page_size).min(page_size_max),
        samples,
    })
}

pub fn view(view: i32) -> ApiResult<v1::View> {
    match v1::View::try_from(view) {
        Ok(v1::View::Unspecified) => Ok(v1::View::Basic),
        Ok(view) => Ok(view),
        Err(_) => {
            let constraint = format!("must be BASIC or FULL, got {view}");
            Err(REQUEST.invalid("view", constraint).into())
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use state::commands::Entry;
    use storage::codec::{entry_bytes, log_id};
    use storage::types;

    #[test]
    fn the_largest_batch_of_settles_fits_into_an_entry() {
        let settles = (0..BATCH_ITEMS_MAX).map(|n| v1::Settle {
            action: Some(v1::settle::Action::Fail(v1::FailRequest {
                lease: Some(v1::Lease {
                    namespace: "n".repeat(NAME_CHARS_MAX),
                    id: format!("{n:0width$}", width = TASK_ID_BYTES_MAX),
                    lease_token: u64::MAX,
                    ..Default::default()
                }),
                error: "e".repeat(BATCH_BYTES_MAX / BATCH_ITEMS_MAX),
                retry_after_ms: Some(NOT_BEFORE_AHEAD_MS_MAX),
                discard: true,
            })),
        });
        let settles = settles.collect();
        fits(settle_batch(v1::SettleBatchRequest { settles }).unwrap());
    }

    pub fn fits(request: Request) {
        let Request::Write(command) = request else {
            panic!("a batch is a write");
        };
        let command = command.encode();
        assert!(command.len() <= COMMAND_BYTES_MAX, "{}", command.len());
        let whole = Entry::assemble(u64::MAX, u64::MAX, &[command]);
        let entry = types::Entry {
            log_id: log_id(u64::MAX, u64::MAX),
            payload: openraft::EntryPayload::Normal(types::EntryBytes(whole.into())),
        };
        assert!(entry_bytes(&entry) <= ENTRY_BYTES_MAX);
    }
}
