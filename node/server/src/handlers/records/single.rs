//! Handlers for the HTTP routes of a single record. Each write is a transaction with one effect.

use taskstore_wire::v1;

use super::{outcome, record, records, transaction};
use crate::error::{ApiResult, Problem, Reason};
use crate::handlers::operations::{MapResponse, Prepared};
use crate::handlers::{local_read, responses, tasks};
use service::request::{Request, Response};
use state::commands::{Acquire, Condition, Delete, Effect, HeldLease, Put};
use state::model::{Key, Token};
use state::validate::REQUEST;

struct Target {
    key: Key,
    /// The caller's lease token, or 0.
    lease_token: u64,
}

#[derive(Default)]
struct WriteOptions {
    namespace: String,
    request_id: String,
    lease_token: u64,
    if_revision: Option<u64>,
    wait_ms: u64,
}

impl WriteOptions {
    fn into_request(self, key: Key, effect: Effect) -> ApiResult<(Request, Target)> {
        let namespace = REQUEST.name("namespace", &self.namespace)?;
        let revision = self.if_revision.map(|revision| Condition::Record {
            key: key.clone(),
            revision,
        });
        let held = (self.lease_token != 0).then(|| {
            Condition::Lease(HeldLease::Record {
                key: key.clone(),
                token: Token(self.lease_token),
            })
        });
        let conditions = revision.into_iter().chain(held).collect();
        let write = Request::WriteRecords {
            write: transaction(namespace, self.request_id, conditions, vec![effect]),
            wait_ms: self.wait_ms,
        };
        let target = Target {
            key,
            lease_token: self.lease_token,
        };
        Ok((write, target))
    }
}

pub fn get(request: v1::GetRecordRequest) -> Prepared<impl MapResponse<v1::Record>> {
    let key = REQUEST.key("key", &request.key)?;
    let get = Request::GetRecords {
        namespace: REQUEST.name("namespace", &request.namespace)?,
        keys: vec![key.clone()],
    };
    Ok((local_read(get, request.min_revision, 0), move |response| {
        let found = records(response)?.records.pop();
        found.map(record).ok_or_else(|| {
            Problem::new(Reason::RecordNotFound, format!("there is no record {key}"))
                .with("key", &key)
        })
    }))
}

pub fn put(request: v1::PutRecordRequest) -> Prepared<impl MapResponse<v1::RecordWritten>> {
    let put = v1::Put {
        ttl_ms: request.ttl_ms(),
        key: request.key,
        value: request.value,
    };
    let put = Put::read(REQUEST, put)?;
    let options = WriteOptions {
        namespace: request.namespace,
        request_id: request.request_id,
        lease_token: request.lease_token,
        if_revision: request.if_revision,
        wait_ms: 0,
    };
    options
        .into_request(put.key.clone(), Effect::Put(put))
        .map(written)
}

pub fn delete(request: v1::DeleteRecordRequest) -> Prepared<impl MapResponse<v1::RecordWritten>> {
    let key = REQUEST.key("key", &request.key)?;
    let effect = Effect::Delete(Delete { key: key.clone() });
    let options = WriteOptions {
        namespace: request.namespace,
        request_id: request.request_id,
        lease_token: request.lease_token,
        if_revision: request.if_revision,
        wait_ms: 0,
    };
    options.into_request(key, effect).map(written)
}

pub fn acquire(
    request: v1::AcquireRecordRequest,
) -> Prepared<impl MapResponse<v1::RecordAcquired>> {
    let acquire = v1::Acquire {
        key: request.key,
        holder: request.holder,
        lease_ms: request.lease_ms,
        ephemeral: request.ephemeral,
    };
    let acquire = Acquire::read(REQUEST, acquire)?;
    let options = WriteOptions {
        namespace: request.namespace,
        request_id: request.request_id,
        wait_ms: request.wait_ms,
        ..WriteOptions::default()
    };
    let (write, target) = options.into_request(acquire.key.clone(), Effect::Acquire(acquire))?;
    Ok((write, move |response: Response| {
        let lease_ms = match &response {
            Response::Acquired { lease_ms, .. } => *lease_ms,
            // Any other response is a conflict or a rejection.
            _ => 0,
        };
        Ok(v1::RecordAcquired {
            lease_token: committed_revision(response, &target)?,
            lease_ms,
        })
    }))
}

pub fn release(request: v1::ReleaseRecordRequest) -> Prepared<impl MapResponse<v1::RecordWritten>> {
    let lease = v1::Lease {
        namespace: request.namespace,
        key: REQUEST.key("key", &request.key)?.to_string(),
        lease_token: request.lease_token,
        ..Default::default()
    };
    let (lease, delay_ms) = (Some(lease), 0);
    let release = tasks::release_any(
        REQUEST,
        v1::ReleaseRequest {
            lease,
            delay_ms,
            ..Default::default()
        },
    )?;
    Ok((tasks::one_change(release), |response| {
        let revision = responses::settle(response)?.revision;
        Ok(v1::RecordWritten { revision })
    }))
}

/// Turns a failed precondition into an error.
fn committed_revision(response: Response, target: &Target) -> ApiResult<u64> {
    let written = outcome(response)?.map_err(|failed| Problem::from(failed.rejection))?;
    if written.done {
        return Ok(written.revision);
    }
    let key = &target.key;
    let found = written.found.into_iter().next().map(record);
    let (reason, detail) = match &found {
        Some(found) if ![0, target.lease_token].contains(&found.lease_token) => (
            Reason::LeaseHeld,
            format!("record {key} is leased for another {} ms", found.lease_ms),
        ),
        Some(found) => (
            Reason::RevisionMismatch,
            format!("record {key} has revision {}", found.revision),
        ),
        None => (
            Reason::RevisionMismatch,
            format!("there is no record {key}"),
        ),
    };
    Err(Problem {
        record: found.map(Box::new),
        ..Problem::new(reason, detail).with("key", key)
    })
}

fn written((write, target): (Request, Target)) -> (Request, impl MapResponse<v1::RecordWritten>) {
    (write, move |response| {
        let revision = committed_revision(response, &target)?;
        Ok(v1::RecordWritten { revision })
    })
}
