//! The command line of `taskstore`. The operator relies on the arguments of `member`, so they are stable.

/// Stands in for the standard macro in all commands, which would end with a crash report when nobody reads.
macro_rules! println {
    ($($words:tt)*) => { $crate::cli::output::line(format_args!($($words)*)) };
}

/// Stands in for the standard macro. Prints what is for people and no part of the output.
macro_rules! eprintln {
    ($($words:tt)*) => { $crate::cli::output::note(format_args!($($words)*)) };
}

pub mod apply;
pub mod backup;
pub mod bench;
mod bytes;
mod columns;
pub mod dev;
pub mod drill;
mod duration;
mod fields;
pub mod lock;
pub mod member;
mod print;
pub mod queue;
pub mod record;
pub mod restore;
pub mod schedule;
mod setting;
mod shown;
pub mod store;
pub mod task;
pub mod workers;

use std::net::IpAddr;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Parser, Subcommand};

use self::connection::ClientArgs;
use ::member::config::Ports;
use limits::LOG_BUDGET_BYTES;
use raft::config::Timings;

/// A replicated store for tasks.
#[derive(Debug, Parser)]
#[command(name = "taskstore", version, about, after_help = FIRST_STEPS)]
#[command(mut_subcommands = with_plain_options)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
}

const EXIT_CODES: &str = "Exit codes: 0 done, 1 refused or failed, 2 wrong arguments";
const EXIT_CODES_OF_RECORDS: &str = "\
Exit codes: 0 done, 1 no such record or a condition was not met, 2 failed or wrong arguments";

const FIRST_STEPS: &str = "\
First steps:
  taskstore dev                                   runs a store, until Ctrl-C
  taskstore task create mail --payload hello      in another terminal
  taskstore task list mail";

/// Lets the value of each option begin with a dash, as in `--payload -5`, and shows no empty defaults.
fn with_plain_options(command: clap::Command) -> clap::Command {
    let command = command.mut_args(|arg| {
        let has_value = arg.get_action().takes_values() && !arg.is_positional();
        let is_empty = arg.get_default_values() == [""];
        let arg = match has_value {
            true => arg.allow_hyphen_values(true),
            false => arg,
        };
        match is_empty {
            true => arg.hide_default_value(true),
            false => arg,
        }
    });
    command.mut_subcommands(with_plain_options)
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Runs a store of one durable member on this machine, without TLS.
    Dev(DevArgs),
    /// Creates, claims, settles and shows tasks.
    #[command(after_help = EXIT_CODES)]
    Task(ClientArgs<task::Action>),
    /// Sets rules of queues, pauses them and shows them.
    #[command(after_help = EXIT_CODES)]
    Queue(ClientArgs<queue::Action>),
    /// Shows which worker has which task.
    #[command(after_help = EXIT_CODES)]
    Workers(workers::WorkersArgs),
    /// Makes the queues and schedules of a store what a file says.
    #[command(after_help = EXIT_CODES)]
    Apply(apply::ApplyArgs),
    /// Gets, puts, lists, deletes and watches records.
    #[command(after_help = EXIT_CODES_OF_RECORDS)]
    Record(ClientArgs<record::Action>),
    /// Sets, shows and deletes schedules, by which the store creates tasks itself.
    #[command(after_help = EXIT_CODES)]
    Schedule(ClientArgs<schedule::Action>),
    /// Runs a command while it holds a lock in the store.
    Lock(lock::LockArgs),
    /// Lists, inspects, verifies, exports and deletes backups in object storage, and orders new ones.
    Backup(backup::BackupArgs),
    /// Fills a new store on this machine from a backup in object storage; `taskstore dev` runs it.
    Restore(restore::RestoreArgs),
    /// Measures a store of three members on this machine, or an existing one.
    Bench(bench::BenchArgs),
    /// Runs one member of a cluster. The operator starts these.
    Member(MemberArgs),
    /// Restores from a bucket without leaving a store behind, and reports the result. The operator starts
    /// these.
    Drill(drill::DrillArgs),
}

/// Runs the command that the arguments name. Prints errors to stderr.
pub fn main() -> ExitCode {
    let command = Cli::parse().command;
    output::while_read(|| run(command))
}

fn run(command: Command) -> ExitCode {
    let done = match command {
        Command::Member(args) => member::run(args),
        Command::Dev(args) => dev::run(args),
        Command::Task(args) => member::block_on(args.run(task::execute)),
        Command::Queue(args) => member::block_on(args.run(queue::execute)),
        Command::Workers(args) => member::block_on(workers::run(args)),
        Command::Apply(args) => member::block_on(apply::run(args)),
        Command::Record(args) => member::block_on(record::run(args)),
        Command::Schedule(args) => member::block_on(args.run(schedule::execute)),
        Command::Lock(args) => member::block_on(lock::run(args)),
        Command::Backup(args) => member::block_on(backup::run(args)),
        Command::Drill(args) => member::block_on(drill::run(args)),
        Command::Restore(args) => member::block_on(restore::run(args)),
        Command::Bench(args) => member::block_on(bench::run(args)),
    };
    done.unwrap_or_else(|error| {
        eprintln!("taskstore: {error:#}");
        ExitCode::FAILURE
    })
}

#[derive(Debug, Clone, Args)]
pub struct MemberArgs {
    /// The member's volume.
    #[arg(long)]
    pub data_dir: PathBuf,
    /// Folder with ca.crt, peer.crt and peer.key (for peers and admin), and client.crt and client.key (for
    /// clients), in PEM. The files are read again when they change.
    #[arg(long)]
    pub tls_dir: PathBuf,
    /// File with CA certificates, in PEM. Only clients with a certificate that one of these has signed are
    /// served. The file is read again when it changes.
    #[arg(long)]
    pub clients_ca_file: Option<PathBuf>,
    /// Folder with the tokens of callers: a file for each, under its name. The folder may be missing, and is read again
    /// when it changes.
    #[arg(long)]
    pub tokens_dir: Option<PathBuf>,
    /// The UID of the TaskStoreCluster that bootstrapped the cluster.
    #[arg(long)]
    pub cluster_id: String,
    #[arg(long)]
    pub incarnation: u16,
    /// incarnation * 2^32 + the member's number.
    #[arg(long)]
    pub member_id: u64,
    /// The UID of the PersistentVolumeClaim. A member id is bound to one volume for life.
    #[arg(long)]
    pub volume_uid: String,
    /// The address that peers dial: a stable DNS name, followed by `:port` if the peer port is not 7402.
    #[arg(long)]
    pub name: String,
    /// Opens the volume read-only and reports what is on it. The member neither votes nor serves.
    #[arg(long)]
    pub inspect: bool,
    /// Gives the volume of this former member, of an earlier incarnation, to the member that the other
    /// arguments name. The new member becomes the only voter. Everything in the log counts as committed. The
    /// member neither votes nor serves, and the volume is reported as by --inspect. May be repeated, also
    /// after an interruption.
    #[arg(long, value_name = "MEMBER_ID", conflicts_with = "inspect")]
    pub rewrite_from: Option<u64>,
    /// Like --rewrite-from, for a volume that came back under another claim: from a snapshot, for example.
    /// Takes the volume of any former member of an earlier incarnation, in whichever cluster it was.
    #[arg(long, conflicts_with_all = ["inspect", "rewrite_from"])]
    pub rewrite_any: bool,
    /// Fills the blank volume from a bucket, for the member that the other arguments name. The JSON object
    /// names the bucket and what to restore. The member becomes the only voter. It neither votes nor serves,
    /// and the volume is reported as by --inspect. May be repeated, also after an interruption.
    #[arg(long, value_name = "JSON", conflicts_with_all = ["inspect", "rewrite_from", "rewrite_any"])]
    pub restore: Option<restore::RestoreSpec>,
    /// The restored store lets nobody in until it is told who may do what.
    #[arg(long, requires = "restore")]
    pub restore_closed: bool,
    /// Disk space that is reserved for the log when the volume is formatted, in bytes.
    #[arg(long, default_value_t = LOG_BUDGET_BYTES)]
    pub log_budget_bytes: u64,
    /// Time between two heartbeats of the leader.
    #[arg(long, default_value_t = Timings::default().heartbeat_ms)]
    pub heartbeat_ms: u64,
    /// Shortest time without a heartbeat after which a voter asks for an election. The time is chosen at
    /// random between this and --election-ms-max.
    #[arg(long, default_value_t = Timings::default().election_ms_min)]
    pub election_ms_min: u64,
    #[arg(long, default_value_t = Timings::default().election_ms_max)]
    pub election_ms_max: u64,
    /// Folder with one folder for each set of credentials that backups may use, with one file for each value.
    /// The folder is read for each backup.
    #[arg(long)]
    pub backup_credentials_dir: Option<PathBuf>,
    /// How long the member still serves clients after SIGTERM, when it is no longer ready and has handed over
    /// leadership. The delay should cover the time in which clients are still sent here. A second SIGTERM ends
    /// the delay.
    #[arg(long, default_value_t = 0)]
    pub shutdown_delay_ms: u64,
    #[command(flatten)]
    pub listen: Listen,
}

/// Where a member listens. Port 0 means any free port.
#[derive(Debug, Clone, Args)]
pub struct Listen {
    /// Address to listen on. The default is every address of the machine.
    #[arg(long, default_value = "::")]
    pub listen_ip: IpAddr,
    /// Port for clients, with gRPC and JSON.
    #[arg(long, default_value_t = Ports::default().client)]
    pub client_port: u16,
    /// Port for the operator.
    #[arg(long, default_value_t = Ports::default().admin)]
    pub admin_port: u16,
    /// Port for the other members.
    #[arg(long, default_value_t = Ports::default().peer)]
    pub peer_port: u16,
    /// Port for /live, /ready and /metrics.
    #[arg(long, default_value_t = Ports::default().health)]
    pub health_port: u16,
}

#[derive(Debug, Clone, Args)]
pub struct DevArgs {
    /// Folder for the store's data, which is kept between runs.
    #[arg(long, default_value = "taskstore-data")]
    pub data_dir: PathBuf,
    /// Address to listen on. With the default, the store answers at the address ::1, too.
    #[arg(long, default_value = "127.0.0.1")]
    pub listen_ip: IpAddr,
    /// A public name under which browsers may open the page, such as tasks.example.com. Can be given several times.
    /// Addresses, names without a dot and names like box.local need none.
    #[arg(long, value_name = "NAME")]
    pub host: Vec<String>,
    /// File with rules of who may do what, in YAML; docs/access.md shows one. Without it, whoever reaches the store may do
    /// everything.
    #[arg(long, value_name = "FILE")]
    pub access: Option<PathBuf>,
    /// Port for clients, with gRPC and JSON.
    #[arg(long, default_value_t = Ports::default().client)]
    pub client_port: u16,
    /// Port for /live, /ready and /metrics.
    #[arg(long, default_value_t = Ports::default().health)]
    pub health_port: u16,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn the_operators_arguments_are_understood() {
        let arguments = "taskstore member --data-dir=/data --tls-dir=/tls --cluster-id=c --incarnation=1 \
                         --member-id=4294967297 --volume-uid=v --name=demo-1-1.demo-peers.shop.svc --inspect";
        let cli = Cli::try_parse_from(arguments.split_whitespace()).unwrap();
        let Command::Member(member) = cli.command else {
            panic!("{cli:?}")
        };
        assert_eq!(
            (member.member_id, member.listen.peer_port),
            ((1 << 32) + 1, 7402)
        );
        let times = (
            member.heartbeat_ms,
            member.election_ms_min,
            member.election_ms_max,
        );
        assert_eq!(times, (100, 400, 700));
    }

    #[test]
    fn a_value_may_begin_with_a_dash() {
        let parse = |line: &[&str]| {
            let whole = ["taskstore", "task"].iter().chain(line);
            let Command::Task(task) = Cli::try_parse_from(whole).unwrap().command else {
                panic!("{line:?}")
            };
            format!("{:?}", task.action)
        };
        for value in ["-5", "--- yaml", "--full", "--", "-n"] {
            let created = parse(&["create", "q", "--payload", value, "--id", "a"]);
            assert!(
                created.contains(&format!("payload: Some({value:?})")),
                "{created}"
            );
            let failed = parse(&["fail", "a", "--error", value, "--token", "5"]);
            assert!(
                failed.contains(&format!("\"error\": String({value:?})")),
                "{failed}"
            );
        }
        let line = "taskstore task create q --priority -1".split(' ');
        let refused = Cli::try_parse_from(line).unwrap_err().to_string();
        assert!(
            refused.contains("invalid value '-1' for '--priority"),
            "{refused}"
        );
    }

    #[test]
    fn a_volume_is_rewritten_or_inspected_but_not_both() {
        let arguments = "taskstore member --data-dir=/data --tls-dir=/tls --cluster-id=c --incarnation=2 \
                         --member-id=8589934596 --volume-uid=v --name=m --rewrite-from=4294967297";
        let parse = |more: &str| {
            let arguments = arguments.split_whitespace().chain(more.split_whitespace());
            Cli::try_parse_from(arguments)
        };
        let Ok(Command::Member(member)) = parse("").map(|cli| cli.command) else {
            panic!("it is understood")
        };
        assert_eq!(member.rewrite_from, Some((1 << 32) + 1));
        for more in ["--inspect", "--rewrite-any"] {
            let refused = parse(more).unwrap_err().to_string();
            assert!(refused.contains("cannot be used with"), "{refused}");
        }
    }
}
