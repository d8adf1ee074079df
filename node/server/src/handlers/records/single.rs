//! The calls about one record, which has a path of its own in HTTP.

use taskstore_api::v1;

use super::{outcome, record, records, whole};
use crate::error::{ApiResult, Case, Problem};
use crate::handlers::operations::{Asked, Reply};
use crate::handlers::responses;
use crate::handlers::{read, tasks};
use service::request::{Request, Response};
use state::id::{Key, Token};
use state::record::command::{Condition, Effect, Held};
use state::record::effects::{Acquire, Delete, Put};
use state::validate::REQUEST;

/// A record as its caller knows it.
struct Known {
    key: Key,
    /// The token of the caller's lease, or 0.
    lease_token: u64,
}

/// The fields that all writes of one record have.
struct Single {
    namespace: String,
    request_id: String,
    lease_token: u64,
    if_revision: Option<u64>,
    wait_ms: u64,
}

impl Single {
    fn ask(self, key: Key, effect: Effect) -> ApiResult<(Request, Known)> {
        let namespace = REQUEST.name("namespace", &self.namespace)?;
        let revision = self.if_revision.map(|revision| Condition::Record {
            key: key.clone(),
            revision,
        });
        let held = (self.lease_token != 0).then(|| {
            Condition::Lease(Held::Record {
                key: key.clone(),
                token: Token(self.lease_token),
            })
        });
        let conditions = revision.into_iter().chain(held).collect();
        let write = Request::WriteRecords {
            write: whole(namespace, self.request_id, conditions, vec![effect]),
            wait_ms: self.wait_ms,
        };
        let known = Known {
            key,
            lease_token: self.lease_token,
        };
        Ok((write, known))
    }
}

fn key(key: &str) -> ApiResult<Key> {
    Ok(REQUEST.key("key", key)?)
}

pub fn get(request: v1::GetRecordRequest) -> Asked<impl Reply<v1::Record>> {
    let key = key(&request.key)?;
    let get = Request::GetRecords {
        namespace: REQUEST.name("namespace", &request.namespace)?,
        keys: vec![key.clone()],
    };
    Ok((read(get, request.min_revision, 0), move |response| {
        let found = records(response)?.records.pop();
        found.map(record).ok_or_else(|| {
            Problem::new(Case::RecordNotFound, format!("there is no record {key}"))
                .fact("key", &key)
        })
    }))
}

pub fn put(request: v1::PutRecordRequest) -> Asked<impl Reply<v1::RecordWritten>> {
    let put = v1::Put {
        key: request.key,
        value: request.value,
        ttl_ms: request.ttl_ms,
    };
    let put = Put::read(REQUEST, put)?;
    let single = Single {
        namespace: request.namespace,
        request_id: request.request_id,
        lease_token: request.lease_token,
        if_revision: request.if_revision,
        wait_ms: 0,
    };
    single.ask(put.key.clone(), Effect::Put(put)).map(written)
}

pub fn delete(request: v1::DeleteRecordRequest) -> Asked<impl Reply<v1::RecordWritten>> {
    let key = key(&request.key)?;
    let effect = Effect::Delete(Delete { key: key.clone() });
    let single = Single {
        namespace: request.namespace,
        request_id: request.request_id,
        lease_token: request.lease_token,
        if_revision: request.if_revision,
        wait_ms: 0,
    };
    single.ask(key, effect).map(written)
}

pub fn acquire(request: v1::AcquireRecordRequest) -> Asked<impl Reply<v1::RecordAcquired>> {
    let acquire = v1::Acquire {
        key: request.key,
        holder: request.holder,
        lease_ms: request.lease_ms,
        drop: request.drop,
    };
    let acquire = Acquire::read(REQUEST, acquire)?;
    let asked_ms = acquire.lease_ms;
    let single = Single {
        namespace: request.namespace,
        request_id: request.request_id,
        lease_token: 0,
        if_revision: None,
        wait_ms: request.wait_ms,
    };
    let (write, known) = single.ask(acquire.key.clone(), Effect::Acquire(acquire))?;
    Ok((write, move |response: Response| {
        let lease_ms = match &response {
            Response::Acquired { lease_ms, .. } => *lease_ms,
            // Below feature level 3 a leader does not tell other members what is left of the lease.
            _ => asked_ms,
        };
        Ok(v1::RecordAcquired {
            lease_token: done(response, &known)?,
            lease_ms,
        })
    }))
}

pub fn release(request: v1::ReleaseRecordRequest) -> Asked<impl Reply<v1::RecordWritten>> {
    let lease = v1::Lease {
        namespace: request.namespace,
        key: key(&request.key)?.to_string(),
        lease_token: request.lease_token,
        ..Default::default()
    };
    let (lease, delay_ms) = (Some(lease), 0);
    let release = tasks::release_any(REQUEST, v1::ReleaseRequest { lease, delay_ms })?;
    Ok((tasks::one_change(release), |response| {
        let revision = responses::settle(response)?.revision;
        Ok(v1::RecordWritten { revision })
    }))
}

/// Returns the revision of the write, or what stood in its way.
fn done(response: Response, known: &Known) -> ApiResult<u64> {
    let written = outcome(response)?.map_err(|refused| Problem::from(refused.why))?;
    if written.done {
        return Ok(written.revision);
    }
    let key = &known.key;
    let found = written.found.into_iter().next().map(record);
    let (case, detail) = match &found {
        Some(found) if ![0, known.lease_token].contains(&found.lease_token) => (
            Case::LeaseHeld,
            format!("record {key} is leased for another {} ms", found.lease_ms),
        ),
        Some(found) => (
            Case::RevisionMismatch,
            format!("record {key} has revision {}", found.revision),
        ),
        None => (Case::RevisionMismatch, format!("there is no record {key}")),
    };
    Err(Problem {
        record: found.map(Box::new),
        ..Problem::new(case, detail).fact("key", key)
    })
}

fn written((write, known): (Request, Known)) -> (Request, impl Reply<v1::RecordWritten>) {
    (write, move |response| {
        let revision = done(response, &known)?;
        Ok(v1::RecordWritten { revision })
    })
}
