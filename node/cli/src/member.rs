//! `taskstore member`: starts a member from its arguments, and handles signals.

use std::io::IsTerminal;
use std::num::NonZero;
use std::process::ExitCode;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::EnvFilter;

use app::Shutdown;
use app::args::{MemberArgs, config};
use member::config::Config;
use member::process::{disable_huge_pages, raise_open_files};

/// Limit for a graceful shutdown, excluding the shutdown delay. Exiting after it is safe, because a member tolerates a
/// kill at any time.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(9);
/// How long blocking work, such as writing a snapshot, may delay the exit.
const BLOCKING_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs a member of a cluster until SIGTERM.
pub fn run(args: MemberArgs) -> anyhow::Result<ExitCode> {
    serve(config(args)?, log_filter()?)
}

/// Includes the audit log, whatever `RUST_LOG` says.
pub fn log_filter() -> anyhow::Result<EnvFilter> {
    let filter = EnvFilter::try_from_default_env()
        .unwrap_or_else(|_| format!("info,{}", raft::QUIET).into());
    Ok(filter.add_directive(format!("{}=info", server::audit::TARGET).parse()?))
}

pub fn log_to_stderr(filter: EnvFilter) {
    let logs = tracing_subscriber::fmt()
        // Reporting a failed write panics if stderr is closed or full.
        .log_internal_errors(false)
        .with_env_filter(filter)
        .with_writer(std::io::stderr);
    let format = std::env::var("TASKSTORE_LOG_FORMAT").unwrap_or_default();
    match format.as_str() {
        "json" => logs.json().init(),
        _ => logs.with_ansi(std::io::stderr().is_terminal()).init(),
    }
    if !["", "text", "json"].contains(&format.as_str()) {
        tracing::error!("ignoring TASKSTORE_LOG_FORMAT: it must be text or json");
    }
}

pub fn serve(config: Config, log: EnvFilter) -> anyhow::Result<ExitCode> {
    log_to_stderr(log);
    raise_open_files();
    disable_huge_pages();
    let delay = Duration::from_millis(config.shutdown_delay_ms + config.quorum_wait_ms);
    block_on(async {
        let shutdown = Shutdown::default();
        let mut terminate = signal(SignalKind::terminate())?;
        let mut interrupt = signal(SignalKind::interrupt())?;
        let tokens = shutdown.clone();
        tokio::spawn(async move {
            let stages = [
                (tokens.requested, SHUTDOWN_TIMEOUT + delay),
                (tokens.immediate, SHUTDOWN_TIMEOUT),
            ];
            for (token, timeout) in stages {
                tokio::select! {
                    _ = terminate.recv() => {}
                    _ = interrupt.recv() => {}
                }
                tracing::info!("stopping");
                token.cancel();
                std::thread::spawn(move || {
                    std::thread::sleep(timeout);
                    tracing::error!("shutdown timed out; exiting");
                    std::process::exit(1);
                });
            }
        });
        app::run(config, shutdown).await?;
        Ok(ExitCode::SUCCESS)
    })
}

pub fn block_on(
    command: impl Future<Output = anyhow::Result<ExitCode>>,
) -> anyhow::Result<ExitCode> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let cpus = std::thread::available_parallelism().map_or(1, NonZero::get);
    if cpus == 2 && std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
        // Two workers would mostly wake each other, and the log's threads need a CPU too.
        builder.worker_threads(1);
    }
    let runtime = builder.enable_all().build()?;
    let result = runtime.block_on(command);
    runtime.shutdown_timeout(BLOCKING_TIMEOUT);
    result
}
