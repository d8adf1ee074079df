//! Handlers for key-value records: get, list, watch and transactions.

pub mod single;

use std::borrow::Cow;

use taskstore_wire::v1;

use crate::error::{ApiResult, Problem};
use crate::handlers::operations::{MapResponse, Prepared};
use crate::handlers::responses::expect_response;
use crate::handlers::{
    RequestContext, create, local_read, or_new_id, page_size, page_token, tasks,
};
use crate::protocol;
use limits::*;
use service::request::{ChangesAfter, ListRecords, LocalRequest, Records, Request, Response};
use state::commands::{
    Command, Condition, Effect, ExtendLease, HeldLease, Outcome, Release, ReportProgress, Settle,
    SettleTask, Write, WriteResult,
};
use state::format::encode_into;
use state::model::{CreateEffect, Details, Key, Name, Token, WritePart, WriteRejection};
use state::query::Record;
use state::validate::{Fields, Invalid, REQUEST, each};

pub fn get(request: v1::GetRecordsRequest) -> Prepared<impl MapResponse<v1::GetRecordsResponse>> {
    let namespace = REQUEST.name("namespace", &request.namespace)?;
    let keys = each("keys", &request.keys, |at, key| at.key("", key))?;
    let get = Request::GetRecords { namespace, keys };
    Ok((local_read(get, request.min_revision, 0), |response| {
        let found = records(response)?;
        Ok(v1::GetRecordsResponse {
            records: found.records.into_iter().map(record).collect(),
            revision: found.revision,
            member_unhealthy: found.is_member_unhealthy,
        })
    }))
}

pub fn list(
    request: v1::ListRecordsRequest,
) -> Prepared<impl MapResponse<v1::ListRecordsResponse>> {
    let page_size = page_size(request.page_size);
    let mut list = ListRecords {
        namespace: REQUEST.name("namespace", &request.namespace)?,
        prefix: request.prefix,
        descending: request.descending,
        page_size,
        after: None,
    };
    if !request.page_token.is_empty() {
        list.after = Some(page_token::decode_records(&request.page_token, &list)?);
    }
    let query = local_read(Request::ListRecords(list.clone()), request.min_revision, 0);
    Ok((query, move |response| {
        let page = records(response)?;
        let last = page.records.last().filter(|_| page.more);
        let next_page_token = last.map(|last| page_token::encode_records(&last.key, &list));
        Ok(v1::ListRecordsResponse {
            next_page_token: next_page_token.unwrap_or_default(),
            records: page.records.into_iter().map(record).collect(),
            revision: page.revision,
            member_unhealthy: page.is_member_unhealthy,
        })
    }))
}

pub fn changes(request: v1::ChangesRequest) -> Prepared<impl MapResponse<v1::ChangesResponse>> {
    let after_key = match request.after_key.as_str() {
        "" => None,
        key => Some(REQUEST.key("after_key", key)?),
    };
    let query = ChangesAfter {
        namespace: REQUEST.name("namespace", &request.namespace)?,
        prefix: request.prefix,
        after_revision: request.after_revision,
        after_key,
    };
    let (wait_ms, by) = (request.wait_ms, None);
    let changes = LocalRequest::Changes { query, wait_ms, by };
    Ok((Request::Local(changes), |response| {
        let found = expect_response!(response, Response::Changes(found) => found)?;
        let changes = found.changes.into_iter().map(|change| v1::Change {
            record: Some(record(change.record)),
            removed: change.removed,
        });
        Ok(v1::ChangesResponse {
            changes: changes.collect(),
            revision: found.revision,
            more: found.more,
            last_key: found
                .last_key
                .map_or_else(String::new, |key| key.to_string()),
        })
    }))
}

pub fn write(request: v1::WriteRequest, context: RequestContext) -> ApiResult<Request> {
    let namespace = REQUEST.name("namespace", &request.namespace)?;
    let parts = request.conditions.len() + request.effects.len();
    REQUEST.items("effects", parts, WRITE_PARTS_MAX)?;
    let conditions = each("conditions", request.conditions, |at, condition| {
        self::condition(at, condition, &namespace)
    })?;
    let effects = each("effects", request.effects, |at, effect| {
        self::effect(at, effect, &namespace, context)
    })?;
    super::fan_out::check(&effects)?;
    let bytes = effects.iter().map(|effect| effect.rule().bytes()).sum();
    REQUEST.fits("effects", bytes, WRITE_BYTES_MAX)?;
    Ok(Request::WriteRecords {
        write: transaction(namespace, request.request_id, conditions, effects),
        wait_ms: request.wait_ms,
    })
}

fn transaction(
    namespace: Name,
    request_id: String,
    conditions: Vec<Condition>,
    effects: Vec<Effect>,
) -> Write {
    Write {
        namespace,
        request_id: or_new_id(request_id),
        body_hash: body_hash(&conditions, &effects),
        conditions,
        effects,
        waits: false,
    }
}

/// Hashes a transaction's content, to detect a reused request id. New tasks are hashed by their typed fields
/// in the level 4 format, because a retry may have another trace, encoding or arrival time.
/// The hash is stored, so it must not change.
fn body_hash(conditions: &[Condition], effects: &[Effect]) -> [u8; 16] {
    let (mut typed, mut details) = (Vec::new(), Vec::new());
    for (index, effect) in effects.iter().enumerate() {
        let Effect::CreateTask(create) = effect else {
            typed.push(Cow::Borrowed(effect));
            continue;
        };
        let (mut as_sent, options) = (create.clone(), &create.new.options);
        if options.delay_ms != 0 {
            as_sent.new.task.not_before_ms = options.delay_ms;
        }
        typed.push(Cow::Owned(as_sent.into_legacy()));
        let typed_fields = options.details.as_deref().map(Details::encode_typed);
        if let Some(fields) = typed_fields.filter(|fields| !fields.is_empty()) {
            details.push((index, fields));
        }
    }
    let mut encoded = Vec::new();
    encode_into(&(conditions, typed), &mut encoded);
    for of_one in details {
        encode_into(&of_one, &mut encoded);
    }
    let hash = blake3::hash(&encoded);
    *hash.as_bytes().first_chunk().expect("32 bytes")
}

fn empty_oneof(at: Fields, message: &str) -> Invalid {
    let fields = protocol::message(message).fields.iter();
    let names: Vec<&str> = fields.map(|field| field.name).collect();
    at.invalid("", format!("must have one of {}", names.join(", ")))
}

fn condition(at: Fields, condition: v1::Condition, namespace: &Name) -> ApiResult<Condition> {
    use v1::condition::Condition as Proto;
    match condition.condition {
        Some(Proto::Record(record)) => Ok(Condition::Record {
            key: at.key("key", &record.key)?,
            revision: record.revision,
        }),
        Some(Proto::Lease(lease)) => Ok(Condition::Lease(held_in(at, Some(lease), namespace)?)),
        None => Err(empty_oneof(at, "Condition").into()),
    }
}

fn effect(
    at: Fields,
    effect: v1::Effect,
    namespace: &Name,
    context: RequestContext,
) -> ApiResult<Effect> {
    use v1::effect::Effect as Proto;
    match effect.effect {
        Some(Proto::Create(create)) => {
            let task = create
                .task
                .filter(|task| !task.id.is_empty())
                .ok_or_else(|| at.invalid("id", "is required"))?;
            let new = create::new_task(at, task, context)?;
            let queue = at.name("queue", &create.queue)?;
            Ok(Effect::CreateTask(CreateEffect { queue, new }))
        }
        Some(Proto::Settle(settle)) => self::settle(at, settle, namespace),
        Some(on_record) => Ok(Effect::on_record(at, on_record)?),
        None => Err(empty_oneof(at, "Effect").into()),
    }
}

fn settle(at: Fields, mut settle: v1::Settle, namespace: &Name) -> ApiResult<Effect> {
    use v1::settle::Action;
    let lease = match &mut settle.action {
        Some(Action::Complete(request)) => &mut request.lease,
        Some(Action::Fail(request)) => &mut request.lease,
        Some(Action::Release(request)) => {
            let held = held_in(at, request.lease.clone(), namespace)?;
            if let HeldLease::Record { key, token } = held {
                return Ok(Effect::Release(Release { key, token }));
            }
            &mut request.lease
        }
        Some(Action::Extend(request)) => {
            let held = held_in(at, request.lease.take(), namespace)?;
            let (lease_ms, progress) = (request.lease_ms, std::mem::take(&mut request.progress));
            return match held {
                held if progress.is_empty() => Ok(Effect::Extend(ExtendLease { held, lease_ms })),
                HeldLease::Task { id, token } => Ok(Effect::Progress(ReportProgress {
                    id,
                    token,
                    lease_ms,
                    progress,
                })),
                HeldLease::Record { .. } => Err(at
                    .invalid("progress", "must be empty for a record lease")
                    .into()),
            };
        }
        None => &mut None,
    };
    in_namespace(at, lease, namespace)?;
    let Settle { lease, action } = tasks::settle(at, settle)?;
    Ok(Effect::Settle(SettleTask {
        id: lease.id,
        token: lease.token,
        action,
    }))
}

/// A lease in a transaction may omit its namespace.
fn in_namespace(at: Fields, lease: &mut Option<v1::Lease>, namespace: &Name) -> ApiResult<()> {
    match lease {
        Some(lease) if lease.namespace.is_empty() => {
            lease.namespace = namespace.as_str().to_owned();
            Ok(())
        }
        Some(lease) if lease.namespace != namespace.as_str() => {
            let constraint = "must match the namespace of the transaction";
            Err(at.invalid("namespace", constraint).into())
        }
        _ => Ok(()),
    }
}

fn held_in(at: Fields, mut lease: Option<v1::Lease>, namespace: &Name) -> ApiResult<HeldLease> {
    in_namespace(at, &mut lease, namespace)?;
    held(at, lease).map(|(_, held)| held)
}

/// Validates a task lease or record lease, and returns it with its namespace.
pub fn held(at: Fields, lease: Option<v1::Lease>) -> ApiResult<(Name, HeldLease)> {
    let Some(on_record) = lease.as_ref().filter(|lease| !lease.key.is_empty()) else {
        let lease = tasks::lease(at, lease)?;
        let (id, token) = (lease.id, lease.token);
        return Ok((lease.namespace, HeldLease::Task { id, token }));
    };
    if !on_record.id.is_empty() {
        return Err(at.invalid("key", "cannot be combined with id").into());
    }
    if on_record.lease_token == 0 {
        return Err(at.invalid("lease_token", "is required").into());
    }
    let namespace = at.name("namespace", &on_record.namespace)?;
    let key = at.key("key", &on_record.key)?;
    let token = Token(on_record.lease_token);
    Ok((namespace, HeldLease::Record { key, token }))
}

pub fn extend(namespace: Name, held: HeldLease, lease_ms: u64) -> Command {
    let effect = Effect::Extend(ExtendLease { held, lease_ms });
    let write = transaction(namespace, String::new(), Vec::new(), vec![effect]);
    Command::Write(write)
}

/// Releases a record lease. The request id is derived from the lease, which makes the release idempotent.
pub fn release(namespace: Name, key: Key, token: Token) -> Command {
    let of_key = blake3::hash(key.as_str().as_bytes()).to_hex();
    let request_id = format!("release-{}-{}", token.0, &of_key[..32]);
    let effect = Effect::Release(Release { key, token });
    Command::Write(transaction(namespace, request_id, Vec::new(), vec![effect]))
}

fn records(response: Response) -> ApiResult<Records> {
    expect_response!(response, Response::Records(records) => records)
}

fn outcome(response: Response) -> ApiResult<Result<WriteResult, WriteRejection>> {
    expect_response!(response,
        Response::Outcome(Outcome::Written(written)) => written,
        Response::Acquired { written, .. } => Ok(written),
    )
}

pub fn written(response: Response) -> ApiResult<v1::WriteResponse> {
    let written = outcome(response)?.map_err(|failed| {
        let mut problem = Problem::from(failed.rejection);
        let at = match failed.at {
            None => return problem,
            Some(WritePart::Condition(index)) => format!("conditions[{index}]"),
            Some(WritePart::Effect(index)) => format!("effects[{index}]"),
        };
        problem.detail = format!("{at}: {}", problem.detail);
        problem.with("field", at)
    })?;
    Ok(v1::WriteResponse {
        done: written.done,
        revision: written.revision,
        added: written.added,
        found: written.found.into_iter().map(record).collect(),
    })
}

fn record(record: Record) -> v1::Record {
    v1::Record {
        key: record.key.to_string(),
        value: record.value,
        revision: record.revision,
        expires_ms: record.expires_ms,
        holder: record.holder,
        lease_token: record.lease_token,
        lease_ms: record.lease_ms,
    }
}
