//! The shared state of a search proxy, as 14 tables built on records and tasks. The proxy's processes use it for
//! routing, rate limiting, idempotency and background jobs.
//!
//! Start `taskstore dev`, then `cargo run -p taskstore-client --example search_proxy`.
#![allow(
    dead_code,
    reason = "main uses only a part; node/tests/members covers the rest"
)]

pub mod aliases;
pub mod error;
pub mod jobs;
pub mod limits;
pub mod sessions;
pub mod shared;
pub mod store;
pub mod table;
pub mod tasks;

use std::time::Duration;

use taskstore_api::{Endpoints, TaskStoreClient, Trust};

use self::aliases::Alias;
use self::jobs::Progress;
use self::store::Store;
use self::tasks::Task;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let address = std::env::args().nth(1);
    let client = TaskStoreClient::connect(&Endpoints {
        addresses: vec![address.unwrap_or_else(|| "localhost:7400".into())],
        trust: Trust::Plain,
    })?;
    let store = Store::new(&client, "search-proxy");
    store.initialize().await?;

    for id in ["task-1", "task-2"] {
        let task = Task::new(id);
        let task = store
            .insert_task_once("key-7", b"a document", &task)
            .await?;
        println!("the request with key-7 created {task}");
    }

    let job = store.enqueue("reindex", "products").await?;
    println!("{job} builds a new index");
    if let Some(job) = store.dequeue("reindex", Duration::from_secs(30)).await? {
        store.report(&job, Progress::At(1_000)).await?;
        let done = Progress::Completed("1,000 documents".into());
        store.report(&job, done).await?;
    }

    if store.aliases().get("products").await?.is_none() {
        let alias = Alias::new("products-v1");
        store.aliases().upsert("products", &alias).await?;
    }
    if let Some(alias) = store.aliases().get("products").await? {
        store.flip(alias, "products-v2").await?;
    }
    let alias = store.aliases().get("products").await?;
    println!("searches go to {:?}", alias.map(|alias| alias.value));
    Ok(())
}
