//! The arguments of `taskstore member`. The operator passes them, so they must stay stable.

pub mod memory;
pub mod restore;

use std::net::IpAddr;
use std::path::PathBuf;

use clap::builder::TypedValueParser;
use clap::{ArgGroup, Args};

use limits::LOG_BUDGET_BYTES;
use member::config::Config;
use member::target::Target;
use raft::config::Timings;
use settings::entry_name::EntryName;
use state::model::Level;
use storage::identity::Identity;
use storage::types::MemberId;
use taskstore_wire::ports::Ports;

#[derive(Debug, Clone, Args)]
#[command(group = ArgGroup::new("new_incarnation").args(["rewrite_from", "rewrite_any", "restore"]).multiple(true))]
#[command(group = ArgGroup::new("rewrite").args(["rewrite_from", "rewrite_any"]))]
pub struct MemberArgs {
    /// Directory of the member's volume.
    #[arg(long)]
    pub data_dir: PathBuf,
    /// Directory with the PEM files ca.crt, peer.crt and peer.key (peer and admin ports), and client.crt and client.key
    /// (client port). Reloaded on change.
    #[arg(long)]
    pub tls_dir: PathBuf,
    /// PEM file with the CAs that sign client certificates. Enables mutual TLS. Reloaded on change.
    #[arg(long)]
    pub clients_ca_file: Option<PathBuf>,
    /// Directory with static tokens, one file per token name. May be missing. Reloaded on change.
    #[arg(long)]
    pub tokens_dir: Option<PathBuf>,
    /// Kubernetes Secret with the default token. The error for a missing token names it.
    #[arg(long, env = "TASKSTORE_TOKEN_SECRET", value_name = "NAMESPACE/NAME")]
    pub token_secret: Option<String>,
    /// Serve no client while the store has no access rules.
    #[arg(long, env = "TASKSTORE_REQUIRE_RULES")]
    pub require_rules: bool,
    /// UID of the TaskStoreCluster that bootstrapped the cluster.
    #[arg(long)]
    pub cluster_id: String,
    /// The cluster's epoch, which increases with every restore and recovery.
    #[arg(long)]
    pub incarnation: u16,
    /// Raft member id: incarnation * 2^32 + member number.
    #[arg(long)]
    pub member_id: u64,
    /// UID of the PVC. A member id is permanently bound to one volume.
    #[arg(long)]
    pub volume_uid: String,
    /// Address that peers dial: a stable DNS name, with `:port` if the peer port is not 7402.
    #[arg(long)]
    pub name: String,
    /// Open the volume read-only and report its contents, without voting or serving.
    #[arg(long)]
    pub inspect: bool,
    /// Take over the volume of this member of an earlier incarnation and become the only voter. Treats the whole log as
    /// committed, then reports like --inspect. Safe to repeat after an interruption.
    #[arg(long, value_name = "MEMBER_ID", conflicts_with = "inspect")]
    pub rewrite_from: Option<u64>,
    /// Like --rewrite-from, for any member of an earlier incarnation of any cluster. Use it when the PVC was recreated,
    /// for example from a volume snapshot.
    #[arg(long, conflicts_with_all = ["inspect", "rewrite_from"])]
    pub rewrite_any: bool,
    /// Make the rewrite drop this log entry and all later ones, even if they were acknowledged. Use it for an entry that
    /// crashes every member.
    #[arg(
        long,
        value_name = "CLUSTER_ID/INCARNATION/INDEX",
        requires = "rewrite"
    )]
    pub stop_before: Option<EntryName>,
    /// Restore the blank volume from the bucket and target in this JSON object and become the only voter, then report
    /// like --inspect. Safe to repeat after an interruption.
    #[arg(long, value_name = "JSON", conflicts_with_all = ["inspect", "rewrite_from", "rewrite_any"])]
    pub restore: Option<restore::RestoreSpec>,
    /// Deny all clients of the restored store until access rules are set.
    #[arg(long, requires = "restore")]
    pub restore_closed: bool,
    /// Let a standby take over from the restored or rewritten store, through the bucket in this JSON object.
    #[arg(long, value_name = "JSON", requires = "new_incarnation")]
    pub allow_takeover: Option<restore::DestinationSpec>,
    /// Disk space in bytes to reserve for the log when the volume is formatted. The log grows with a large store.
    #[arg(long, default_value_t = LOG_BUDGET_BYTES)]
    pub log_budget_bytes: u64,
    /// Leader heartbeat interval.
    #[arg(long, default_value_t = Timings::default().heartbeat_ms)]
    pub heartbeat_ms: u64,
    /// Minimum election timeout. The timeout is randomized between the minimum and the maximum.
    #[arg(long, default_value_t = Timings::default().election_ms_min)]
    pub election_ms_min: u64,
    /// Maximum election timeout.
    #[arg(long, default_value_t = Timings::default().election_ms_max)]
    pub election_ms_max: u64,
    /// Directory with one subdirectory per set of backup credentials, and one file per value. Read for each backup.
    #[arg(long)]
    pub backup_credentials_dir: Option<PathBuf>,
    /// How long to keep serving after SIGTERM and leadership transfer, while clients are still routed here. A second
    /// SIGTERM ends the delay.
    #[arg(long, default_value_t = 0)]
    pub shutdown_delay_ms: u64,
    /// How much longer to keep serving while members that are not stopping need this one for a quorum.
    #[arg(long, env = "TASKSTORE_QUORUM_WAIT_MS", default_value_t = 0)]
    pub quorum_wait_ms: u32,
    /// File with the size of the volume in bytes, which limits the storage budget on a larger file system.
    #[arg(long, env = "TASKSTORE_VOLUME_SIZE_FILE")]
    pub volume_size_file: Option<PathBuf>,
    /// File that names the log entry being replayed, in case it crashes the member. Written only if it exists.
    #[arg(long, default_value = "/dev/termination-log")]
    pub termination_log: PathBuf,
    #[command(flatten)]
    pub memory: memory::MemoryLimit,
    #[command(flatten)]
    pub level: LevelLimit,
    #[command(flatten)]
    pub listen: Listen,
}

#[derive(Debug, Clone, Args)]
pub struct LevelLimit {
    /// Do not raise the store's feature level above this at startup, so that an upgrade can be reverted. At least 10.
    #[arg(long, env = "TASKSTORE_FEATURE_LEVEL", value_name = "LEVEL")]
    #[arg(value_parser = clap::value_parser!(u32).map(Level).try_map(member::level::served))]
    pub feature_level: Option<Level>,
}

/// Port 0 means any free port.
#[derive(Debug, Clone, Args)]
pub struct Listen {
    /// Address to listen on.
    #[arg(long, default_value = "::")]
    pub listen_ip: IpAddr,
    /// Client port (gRPC and HTTP).
    #[arg(long, default_value_t = Ports::default().client)]
    pub client_port: u16,
    /// Admin port, for the operator.
    #[arg(long, default_value_t = Ports::default().admin)]
    pub admin_port: u16,
    /// Peer port, for Raft.
    #[arg(long, default_value_t = Ports::default().peer)]
    pub peer_port: u16,
    /// Port for /live, /ready and /metrics.
    #[arg(long, default_value_t = Ports::default().health)]
    pub health_port: u16,
}

pub fn config(args: MemberArgs) -> anyhow::Result<Config> {
    let identity = Identity {
        cluster_id: args.cluster_id,
        incarnation: args.incarnation,
        member_id: MemberId(args.member_id),
        volume_uid: args.volume_uid,
    };
    let mut config = Config::new(args.data_dir, identity, args.name, args.tls_dir);
    config.clients_ca_file = args.clients_ca_file;
    config.tokens_dir = args.tokens_dir;
    config.token_secret = args.token_secret;
    config.requires_rules = args.require_rules;
    config.listen = args.listen.listen_ip;
    config.internal = args.listen.listen_ip;
    config.ports = Ports {
        client: args.listen.client_port,
        admin: args.listen.admin_port,
        peer: args.listen.peer_port,
        health: args.listen.health_port,
    };
    config.log_budget_bytes = args.log_budget_bytes;
    config.memory_limit_bytes = args.memory.memory_limit;
    config.feature_level = args.level.feature_level;
    config.backup_credentials_dir = args.backup_credentials_dir;
    config.shutdown_delay_ms = args.shutdown_delay_ms;
    config.quorum_wait_ms = args.quorum_wait_ms.into();
    config.volume_size_file = args.volume_size_file;
    config.inspect = args.inspect;
    config.rewrite_from = args.rewrite_from.map(MemberId);
    config.rewrite_any = args.rewrite_any;
    config.stop_before = args.stop_before;
    config.termination_log = Some(args.termination_log);
    let dir = config.backup_credentials_dir.as_deref();
    let request = args.restore.map(|request| request.validate(dir));
    config.restore = request.transpose()?;
    config.allow_takeover = args.allow_takeover.map(|spec| spec.0);
    if let Some(destination) = &config.allow_takeover {
        Target::of(destination.clone(), dir)?;
    }
    if let Some(request) = &mut config.restore {
        request.is_closed = args.restore_closed;
        request.allow_takeover = config.allow_takeover.take();
    }
    config.raft = Timings {
        heartbeat_ms: args.heartbeat_ms,
        election_ms_min: args.election_ms_min,
        election_ms_max: args.election_ms_max,
    };
    Ok(config)
}
