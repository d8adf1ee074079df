//! Recipes on records, to copy from: one a file, with a function `show` that plays it on a store. Start
//! `taskstore dev`, then `cargo run -p taskstore-api --example recipes`.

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
    Ok(show_all(&TaskStoreClient::connect(&endpoints)?).await?)
}

/// Plays each recipe in a namespace of its own.
pub async fn show_all(client: &TaskStoreClient) -> Result<(), CallError> {
    let run = std::process::id();
    let records = |recipe: &str| {
        println!("{recipe}");
        Records::new(client.clone(), format!("{recipe}-{run}"))
    };
    election::show(records("election")).await?;
    lock::show(records("lock")).await?;
    semaphore::show(records("semaphore")).await?;
    alias::show(records("alias")).await?;
    session::show(records("session")).await?;
    insert_once::show(records("insert-once")).await?;
    sequence::show(records("sequence")).await?;
    window_limit::show(records("window-limit")).await?;
    last_n::show(records("last-n")).await?;
    index::show(records("index")).await?;
    registry::show(records("registry")).await
}
