//! The `taskstore-relay` command line, and the timing of the relay loop.

use std::io::{self, IsTerminal, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use clap::{Args, Parser};
use prometheus_client::metrics::counter::Counter;
use settings::duration;
use state::model::Name;
use taskstore_api::TaskStoreClient;
use taskstore_connection::Connection;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tracing::{info, warn};
use tracing_subscriber::EnvFilter;

use crate::health::{self, Health, STATEMENT_TIMEOUT};
use crate::pace::Pace;
use crate::postgres::{self, Database, PostgresOutbox, Table, UrlError, url};
use crate::relay::{Relay, Step};
use crate::store::RemoteStore;

const TIMEOUT_MIN: Duration = Duration::from_secs(5);
/// Long enough to scan the table after a restore.
const TIMEOUT_MAX: Duration = Duration::from_secs(300);
/// After a conflict, a relay leaves the table to the winner for this long.
const CONFLICT_DELAY: Duration = Duration::from_secs(1);
const BACKOFF_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(5);
const KEEP_DAYS_MAX: u64 = 3_650;

/// Transactional outbox: creates one task for each committed row of a PostgreSQL table.
#[derive(Parser)]
#[command(name = "taskstore-relay", version)]
enum Command {
    /// Print the SQL that creates or upgrades the outbox table. It is safe to run again.
    Schema(TableArg),
    /// Send rows to the store until stopped. Any number of replicas may run.
    Run(Box<RunArgs>),
    /// Send the rows again whose tasks were lost in a restore of the store.
    Resend(DatabaseArgs),
}

#[derive(Args)]
struct TableArg {
    /// Outbox table, as TABLE or SCHEMA.TABLE.
    #[arg(long, default_value = "taskstore_outbox")]
    table: Table,
}

#[derive(Args)]
struct DatabaseArgs {
    /// File with the postgresql:// URL of the primary. Reread for each connection.
    #[arg(long, value_name = "FILE", env = "TASKSTORE_DATABASE_URL_FILE")]
    database_url_file: PathBuf,
    #[command(flatten)]
    table: TableArg,
}

impl DatabaseArgs {
    /// Checks the URL, and returns its file and the table.
    fn resolve(self) -> Result<(PathBuf, Table), UrlError> {
        let (url, _) = url::read(&self.database_url_file)?;
        let table = self.table.table.with_default_schema(url.schema);
        Ok((self.database_url_file, table))
    }
}

#[derive(Args)]
struct RunArgs {
    /// Name of the outbox in the store: the same for all relays of a table, and different for every table.
    #[arg(long, value_parser = Name::parse)]
    name: Name,
    #[command(flatten)]
    database: DatabaseArgs,
    /// Store namespace of the queues.
    #[arg(long, short, default_value = "default", env = "TASKSTORE_NAMESPACE", value_parser = Name::parse)]
    namespace: Name,
    /// Retention of sent rows. Only retained rows can be resent after a restore of the store.
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = parse_keep)]
    keep: Duration,
    /// Minimum time between polls while there is nothing to send.
    #[arg(long, value_name = "DURATION", default_value = "100ms", value_parser = parse_poll_interval)]
    poll_interval: Duration,
    /// Address to listen on [default: all]
    #[arg(long)]
    listen_ip: Option<IpAddr>,
    /// Port for /live and /metrics.
    #[arg(long, default_value_t = 7404)]
    health_port: u16,
    #[command(flatten, next_help_heading = "Store connection options")]
    connection: Connection,
}

fn parse_poll_interval(text: &str) -> Result<Duration, &'static str> {
    let range = Duration::from_millis(10)..=Duration::from_hours(1);
    let interval = duration::parse(text)
        .ok()
        .filter(|interval| range.contains(interval));
    interval.ok_or("must be a duration from 10ms to 1h")
}

fn parse_keep(text: &str) -> Result<Duration, String> {
    let max = Duration::from_hours(KEEP_DAYS_MAX * 24);
    let keep = duration::parse(text).ok().filter(|keep| *keep <= max);
    keep.ok_or_else(|| format!("must be a duration such as 1h or 7d, at most {KEEP_DAYS_MAX}d"))
}

#[tokio::main(flavor = "current_thread")]
pub async fn main() -> ExitCode {
    let result = match Command::parse() {
        Command::Schema(args) => {
            write!(io::stdout(), "{}", args.table.migration()).map_err(Into::into)
        }
        Command::Run(args) => run(*args).await,
        Command::Resend(args) => resend(args).await,
    };
    let Err(error) = result else {
        return ExitCode::SUCCESS;
    };
    eprintln!("error: {error:#}");
    ExitCode::FAILURE
}

async fn resend(args: DatabaseArgs) -> anyhow::Result<()> {
    let (url_file, table) = args.resolve()?;
    let mut database = Database::new(url_file, TIMEOUT_MAX..=TIMEOUT_MAX);
    let rows = postgres::resend(&mut database, &table).await?;
    Ok(writeln!(io::stdout(), "rows to resend: {rows}")?)
}

/// Fails only on invalid settings. The store and the database may be down.
async fn run(args: RunArgs) -> anyhow::Result<()> {
    tracing_subscriber::fmt()
        // Reporting a failed write panics if stderr is closed or full.
        .log_internal_errors(false)
        .with_env_filter(EnvFilter::try_from_default_env().unwrap_or_else(|_| "info".into()))
        .with_ansi(io::stderr().is_terminal())
        .with_writer(io::stderr)
        .init();
    let (url_file, table) = args.database.resolve()?;
    let database = Database::new(url_file.clone(), TIMEOUT_MIN..=TIMEOUT_MAX);
    let outbox = PostgresOutbox::new(database, table.clone(), args.keep);
    let mut client = TaskStoreClient::connect(&args.connection.endpoints()?)?;
    if let Some(file) = args.connection.token_file {
        client = client.with_token_file(file);
    }
    let store = RemoteStore::new(client, &args.namespace, &args.name);
    let sent = Counter::default();
    let router = health::router(Health {
        name: args.name,
        database: Database::new(url_file, STATEMENT_TIMEOUT..=STATEMENT_TIMEOUT).into(),
        table,
        sent: sent.clone(),
    });
    let listener = listen(args.listen_ip, args.health_port).await;
    let listener =
        listener.with_context(|| format!("cannot listen on port {}", args.health_port))?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    info!(health = %listener.local_addr()?, "relay started");
    // A step can be abandoned at any point, so there is nothing to drain.
    tokio::select! {
        () = repeat(Relay::new(outbox, store), args.poll_interval, sent) => {}
        served = axum::serve(listener, router) => served?,
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    Ok(())
}

async fn listen(ip: Option<IpAddr>, port: u16) -> io::Result<TcpListener> {
    match TcpListener::bind((ip.unwrap_or(Ipv6Addr::UNSPECIFIED.into()), port)).await {
        // The host may lack IPv6.
        Err(_) if ip.is_none() => TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await,
        bound => bound,
    }
}

async fn repeat(
    mut relay: Relay<PostgresOutbox, RemoteStore>,
    poll_interval: Duration,
    sent: Counter,
) {
    let (mut backoff, mut pace) = (BACKOFF_MIN, Pace::default());
    loop {
        let start = Instant::now();
        let step = relay.step(start).await;
        backoff = match step {
            Ok(_) => BACKOFF_MIN,
            Err(_) => (backoff * 2).min(BACKOFF_MAX),
        };
        let delay = match step {
            Ok(Step::Sent(rows)) => {
                sent.inc_by(rows as u64);
                continue;
            }
            Ok(Step::Idle) => pace.after(start.elapsed()).max(poll_interval),
            Ok(Step::Conflict) => CONFLICT_DELAY,
            Err(error) => {
                warn!("{:#}", anyhow!(error));
                backoff.mul_f64(0.5 + fastrand::f64() / 2.0)
            }
        };
        tokio::time::sleep(delay).await;
    }
}
