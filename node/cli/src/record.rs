//! `taskstore record`: reads, writes and watches key-value records.

mod args;
mod show;

use std::process::ExitCode;

use taskstore_api::v1::effect::Effect;
use taskstore_api::{CallError, Write, v1};

pub use self::args::Action;
use self::args::Put;
use self::show::{line, print_changes, print_written};
use super::connection::{ClientArgs, PAGE_SIZE, Session, print_error};
use super::lock::is_transient;
use super::output;
use super::task::Payload;
use settings::duration::ms;

/// Long-poll timeout of a watch.
const WATCH_MS: u64 = 30_000;
/// Exit codes follow `grep`, so that a script can distinguish a negative result from an error.
const NO_MATCH: u8 = 1;
const FAILED: u8 = 2;

pub async fn run(args: ClientArgs<Action>) -> anyhow::Result<ExitCode> {
    let is_json = args.common.json;
    let done = async {
        let store = args.common.session().await?;
        execute(&store, args.action).await
    };
    let error = match done.await {
        Ok(true) => return Ok(ExitCode::SUCCESS),
        Ok(false) => return Ok(NO_MATCH.into()),
        Err(error) => error,
    };
    match error.downcast_ref::<CallError>() {
        Some(rejection) => print_error(rejection, is_json),
        None => eprintln!("taskstore: {error:#}"),
    }
    Ok(FAILED.into())
}

/// Returns false if the record does not exist or a condition is not met.
async fn execute(store: &Session, action: Action) -> anyhow::Result<bool> {
    match action {
        Action::Get { key } => get(store, key).await,
        Action::Put(put) => self::put(store, put).await,
        Action::Delete { key, only } => {
            let write = only.write(store, &key)?.delete(&key);
            send(store, write, &key, "deleted").await
        }
        Action::List { prefix, descending } => {
            if list(store, &prefix, descending).await?.count == 0 {
                eprintln!("no records in {}/{prefix}", store.namespace);
            }
            Ok(true)
        }
        Action::Watch {
            prefix,
            after_revision,
        } => watch(store, prefix, after_revision).await,
    }
}

async fn get(store: &Session, key: String) -> anyhow::Result<bool> {
    let request = v1::GetRecordsRequest {
        namespace: store.namespace.clone(),
        keys: vec![key.clone()],
        ..Default::default()
    };
    let found = store.client.get_records(request).await?.records.pop();
    match &found {
        Some(record) => store.print(record, |record| output::bytes(&record.value)),
        None => eprintln!("record {}/{key} not found", store.namespace),
    }
    Ok(found.is_some())
}

async fn put(store: &Session, put: Put) -> anyhow::Result<bool> {
    let mut write = put.only.write(store, &put.key)?;
    if put.if_absent {
        write = write.if_absent(&put.key);
    }
    let value = Payload {
        payload: put.value,
        payload_file: put.file,
    };
    let effect = Effect::Put(v1::Put {
        key: put.key.clone(),
        value: value.read()?,
        ttl_ms: put.ttl.map_or(0, |ttl| ms(ttl).max(1)),
    });
    send(store, write.effect(effect), &put.key, "put").await
}

/// `done` is the verb for the output: "put" or "deleted".
async fn send(store: &Session, write: Write, key: &str, done: &str) -> anyhow::Result<bool> {
    let written = write.try_send().await?;
    store.print(&written, |written| print_written(key, done, written));
    Ok(written.done)
}

struct Listed {
    count: usize,
    /// The list may miss changes after this revision.
    revision: u64,
}

/// Prints each page as it arrives.
async fn list(store: &Session, prefix: &str, descending: bool) -> Result<Listed, CallError> {
    let request = v1::ListRecordsRequest {
        namespace: store.namespace.clone(),
        prefix: prefix.to_owned(),
        descending,
        page_size: PAGE_SIZE,
        ..Default::default()
    };
    let (mut count, mut first) = (0, None);
    let read = |page: v1::ListRecordsResponse| {
        first.get_or_insert(page.revision);
        count += page.records.len();
        store.print(&page, |page| {
            let records = page.records.iter();
            records.for_each(|record| println!("{}", line(record)));
        });
    };
    store.client.pages(request, read).await?;
    let revision = first.unwrap_or(0);
    Ok(Listed { count, revision })
}

/// Returns only on an error.
async fn watch(store: &Session, prefix: String, after: Option<u64>) -> anyhow::Result<bool> {
    let mut request = v1::ChangesRequest {
        namespace: store.namespace.clone(),
        prefix,
        wait_ms: WATCH_MS,
        ..Default::default()
    };
    request.after_revision = match after {
        Some(revision) => revision,
        None => list(store, &request.prefix, false).await?.revision,
    };
    loop {
        match store.client.changes(request.clone()).await {
            Ok(response) => {
                if !response.changes.is_empty() {
                    store.print(&response, print_changes);
                }
                request.after_revision = response.revision;
                request.after_key = response.last_key;
            }
            Err(error) if error.reason() == "COMPACTED" => {
                eprintln!("the watch revision was compacted; listing all records again:");
                request.after_revision = list(store, &request.prefix, false).await?.revision;
                request.after_key.clear();
            }
            Err(error) if is_transient(&error) => eprintln!("taskstore: {error}; retrying"),
            Err(error) => return Err(error.into()),
        }
    }
}
