//! Recipes for key-value records, one per file, each with a `demo` function that runs it against a store. Start
//! `taskstore dev`, then `cargo run -p taskstore-client --example recipes`.

mod alias;
mod election;
mod index;
mod insert_once;
mod last_n;
mod lock;
mod registry;
mod semaphore;
mod sequence;
mod session;
mod window_limit;

use taskstore_api::{CallError, Endpoints, Records, TaskStoreClient, Trust};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let address = std::env::args().nth(1);
    let endpoints = Endpoints {
        addresses: vec![address.unwrap_or_else(|| "localhost:7400".into())],
        trust: Trust::Plain,
    };
    Ok(run_all(&TaskStoreClient::connect(&endpoints)?).await?)
}

/// Runs each recipe in its own namespace.
pub async fn run_all(client: &TaskStoreClient) -> Result<(), CallError> {
    let run = std::process::id();
    let records = |recipe: &str| {
        println!("{recipe}");
        Records::new(client.clone(), format!("{recipe}-{run}"))
    };
    election::demo(records("election")).await?;
    lock::demo(records("lock")).await?;
    semaphore::demo(records("semaphore")).await?;
    alias::demo(records("alias")).await?;
    session::demo(records("session")).await?;
    insert_once::demo(records("insert-once")).await?;
    sequence::demo(records("sequence")).await?;
    window_limit::demo(records("window-limit")).await?;
    last_n::demo(records("last-n")).await?;
    index::demo(records("index")).await?;
    registry::demo(records("registry")).await
}
