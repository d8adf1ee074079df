//! `taskstore work`: a worker for any language, which runs a command or sends a POST for each task.
//!
//! The Rust client's worker claims, renews and settles. It cancels an attempt by dropping the handler's future.

mod args;
mod children;
mod command;
mod gateway;
pub mod guard;
mod handler;
mod http;
mod metadata;
mod reply;
mod signals;
mod wait;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use taskstore_api::{Router, TaskStoreClient, Worker, v1};
use tokio_util::sync::CancellationToken;
use tonic::Code;
use tracing_subscriber::EnvFilter;

pub use self::args::WorkArgs;
use self::handler::{App, Handler};
use self::signals::StopSignals;
use settings::duration;

/// Short, so that a wrong endpoint shows in the log at once.
const CHECK_DEADLINE: Duration = Duration::from_secs(1);

pub async fn run(args: WorkArgs) -> anyhow::Result<ExitCode> {
    super::member::log_to_stderr(
        EnvFilter::try_from_default_env().unwrap_or_else(|_| "info".into()),
    );
    let signals = StopSignals::listen()?;
    let app = match &args.url {
        Some(url) => App::Http(Box::new(http::Endpoint::new(url, &args)?)),
        None => App::Command(command::CommandLine::new(&args.command)?),
    };
    let handler = Arc::new(Handler::new(app, &args));
    let stopping = CancellationToken::new();
    let code = tokio::select! {
        biased;
        () = second_signal(signals, &stopping) => ExitCode::FAILURE,
        served = serve(&args, &handler, &stopping) => served.map(|()| ExitCode::SUCCESS)?,
    };
    handler.idle().await;
    Ok(code)
}

/// Cancels `stopping` at the first signal.
async fn second_signal(mut signals: StopSignals, stopping: &CancellationToken) {
    signals.first().await;
    stopping.cancel();
    tracing::info!("draining; a second signal exits now");
    signals.second().await;
    tracing::info!("exiting");
}

/// Claims tasks whenever the app is up.
async fn serve(
    args: &WorkArgs,
    handler: &Arc<Handler>,
    stopping: &CancellationToken,
) -> anyhow::Result<()> {
    let worker = worker(args)?;
    stopping
        .run_until_cancelled(check_names(&worker))
        .await
        .transpose()?;
    while stopping
        .run_until_cancelled(handler.app_up())
        .await
        .is_some()
    {
        tracing::info!(queues = ?worker.queues, "waiting for tasks");
        let router = worker.queues.iter().fold(Router::new(), |router, queue| {
            let handler = handler.clone();
            router.route_raw(queue, "", move |context| handler.clone().attempt(context))
        });
        let stop = async {
            stopping.run_until_cancelled(handler.app_down()).await;
        };
        let (_, work) = worker.clone().dispatch(router, stop, args.grace);
        work.await;
    }
    Ok(())
}

fn worker(args: &WorkArgs) -> anyhow::Result<Worker> {
    let (count, max) = (args.queues.len(), v1::bounds::CLAIM_QUEUES_MAX);
    ensure!(
        count <= max,
        "a worker can have at most {max} queues, got {count}"
    );
    for (at, queue) in args.queues.iter().enumerate() {
        ensure!(
            !args.queues[..at].contains(queue),
            "queue {queue:?} is given twice"
        );
    }
    // Unlike the other commands, a worker waits for a store that is down.
    let mut client = TaskStoreClient::connect(&args.connection.endpoints()?)?;
    if let Some(file) = &args.connection.token_file {
        client = client.with_token_file(file);
    }
    Ok(Worker {
        queues: args.queues.clone(),
        parallel: args.concurrency as usize,
        lease_ms: args.lease.map_or(0, duration::ms),
        ..Worker::new(client, &args.namespace)
    })
}

/// Lets the store validate the names, because the worker would retry an invalid claim forever.
async fn check_names(worker: &Worker) -> anyhow::Result<()> {
    let client = worker.client.clone().with_deadline(CHECK_DEADLINE);
    for queue in &worker.queues {
        let request = v1::GetQueueRequest {
            namespace: worker.namespace.clone(),
            queue: queue.clone(),
        };
        while let Err(error) = client.call(request.clone()).await {
            match error.code {
                Code::InvalidArgument => return Err(error.into()),
                Code::Unavailable => tracing::warn!(%error, "waiting for the store"),
                // A worker needs no permission to read its queues.
                _ => return Ok(()),
            }
            tokio::time::sleep(CHECK_DEADLINE).await;
        }
    }
    Ok(())
}
