//! A member's configuration and its validation.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use taskstore_proto::v1;

use crate::target::Target;
use backup::bucket::credentials::Credentials;
use backup::bucket::destination::Destination;
use backup::restore::RestoreSource;
use limits::{LOG_BUDGET_BYTES_MIN, SHUTDOWN_DELAY_MS_MAX};
use raft::config::Timings;
use settings::entry_name::EntryName;
use state::model::{AccessRow, Level, Namespaces, Quotas};
use storage::identity::Identity;
use storage::types::{MemberId, MemberName};
use taskstore_wire::ports::Ports;

/// The cluster id of every store that `taskstore dev` created before it chose random ones.
pub const SHARED_CLUSTER_ID: &str = "dev";

/// A restore into a blank volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoreRequest {
    pub from: Destination,
    pub credentials: Credentials,
    pub wanted: RestoreSource,
    /// Whether to reserve the incarnation in the bucket, so that no other restore can take it. Unnecessary for a store
    /// that is restored only for inspection.
    pub claims_incarnation: bool,
    /// Whether the restored store denies all requests until it is given access rules.
    pub is_closed: bool,
    /// Whether this is a standby, which follows the latest incarnation of the wanted store until it is promoted.
    pub follows: bool,
    /// What a standby takes over.
    pub namespaces: Namespaces,
    /// Where the restored store looks for a successor, if it allows takeover from its start.
    pub allow_takeover: Option<v1::BackupDestination>,
}

impl RestoreRequest {
    /// Gives the state what the new store must have before it serves.
    pub fn configure(&self, state: &mut state::State) {
        if self.is_closed {
            state.deny_all();
        }
        if let Some(destination) = &self.allow_takeover {
            state.allow_takeover(destination.clone());
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    pub data_dir: PathBuf,
    /// The identity of this member. The stamp on the volume must agree with it.
    pub member: Identity,
    /// The stable DNS name, with `:port` if the peer port is not the usual one.
    pub name: MemberName,
    /// Contains ca.crt, peer.crt, peer.key, client.crt and client.key, which are reloaded when they change.
    pub tls_dir: PathBuf,
    /// Whether the client port uses TLS. `taskstore dev` turns it off and serves plain HTTP.
    pub client_tls: bool,
    /// Public names by which browsers may reach the client port if it has no TLS.
    pub hosts: Vec<String>,
    /// The CAs for client certificates. Without it, clients need no certificate. Reloaded when it changes.
    pub clients_ca_file: Option<PathBuf>,
    /// Static tokens, one file per token name. Reloaded when they change.
    pub tokens_dir: Option<PathBuf>,
    /// The Kubernetes Secret with the default token, as `NAMESPACE/NAME`.
    pub token_secret: Option<String>,
    /// Whether to serve no client while the store has no access rules.
    pub requires_rules: bool,
    /// The initial access rules of a standalone store.
    pub access: Option<AccessRow>,
    /// The address of the client and health ports.
    pub listen: IpAddr,
    /// A second address of the same two ports. The address is skipped if the machine does not have it.
    pub also_listen: Option<IpAddr>,
    /// Set once the client port is bound, for a caller that asked for port 0.
    pub client_address: Arc<OnceLock<SocketAddr>>,
    /// The address of the admin and peer ports. It differs from `listen` only for `taskstore dev`.
    pub internal: IpAddr,
    pub ports: Ports,
    pub raft: Timings,
    /// Disk space reserved for the log.
    pub log_budget_bytes: u64,
    /// Overrides the cgroup's memory limit. 0 means no limit.
    pub memory_limit_bytes: Option<u64>,
    /// A file with the size of the volume in bytes, for a volume that shares a larger file system. It may change.
    pub volume_size_file: Option<PathBuf>,
    /// The highest level that the store raises itself to.
    pub feature_level: Option<Level>,
    /// Contains one subdirectory for each set of credentials that a backup may name.
    pub backup_credentials_dir: Option<PathBuf>,
    /// Whether to open the volume read-only, report on it and serve nothing else.
    pub inspect: bool,
    /// The id of the member that the volume belongs to. The volume is rewritten for this member, which has a
    /// later incarnation, and then reported on as with `inspect`.
    pub rewrite_from: Option<MemberId>,
    /// Like `rewrite_from`, whichever member, cluster and PVC the volume belonged to.
    pub rewrite_any: bool,
    /// The rewrite drops this entry and all later ones.
    pub stop_before: Option<EntryName>,
    /// Where the rewritten store looks for a successor, if it allows takeover from its start.
    pub allow_takeover: Option<v1::BackupDestination>,
    /// The restore that fills a blank volume, for the only voter of a later incarnation. The member then
    /// reports on the volume as with `inspect`.
    pub restore: Option<RestoreRequest>,
    /// Whether to format a blank volume and initialize a single-member cluster without the operator.
    pub standalone: bool,
    /// The quotas of a standalone store, which replace those that it has.
    pub standalone_quotas: Option<Quotas>,
    /// Where a standalone store ships its log, if it allows takeover.
    pub standalone_takeover: Option<Target>,
    /// Where it shipped when it last allowed takeover. It may still have to ship a seal or the withdrawal there.
    pub former_takeover: Option<Target>,
    /// How long the member keeps serving clients after SIGTERM.
    pub shutdown_delay_ms: u64,
    /// How much longer it keeps serving while members that are not stopping need its vote.
    pub quorum_wait_ms: u64,
    /// The file that names the entry being replayed, if it exists.
    pub termination_log: Option<PathBuf>,
}

impl Config {
    pub fn new(data_dir: PathBuf, member: Identity, name: String, tls_dir: PathBuf) -> Config {
        Config {
            data_dir,
            member,
            name: MemberName(name),
            tls_dir,
            client_tls: true,
            hosts: Vec::new(),
            clients_ca_file: None,
            tokens_dir: None,
            token_secret: None,
            requires_rules: false,
            access: None,
            listen: IpAddr::V6(Ipv6Addr::UNSPECIFIED),
            also_listen: None,
            client_address: Arc::default(),
            internal: IpAddr::V6(Ipv6Addr::UNSPECIFIED),
            ports: Ports::default(),
            raft: Timings::default(),
            log_budget_bytes: 1 << 30,
            memory_limit_bytes: None,
            volume_size_file: None,
            feature_level: None,
            backup_credentials_dir: None,
            inspect: false,
            rewrite_from: None,
            rewrite_any: false,
            stop_before: None,
            allow_takeover: None,
            restore: None,
            standalone: false,
            standalone_quotas: None,
            standalone_takeover: None,
            former_takeover: None,
            shutdown_delay_ms: 0,
            quorum_wait_ms: 0,
            termination_log: None,
        }
    }

    /// The error names the first invalid argument and its limit.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let incarnation = self.member.member_id.incarnation();
        if self.member.incarnation == 0 {
            return Err(ConfigError::Incarnation);
        }
        if incarnation != u32::from(self.member.incarnation) || self.member.member_id.number() == 0
        {
            return Err(ConfigError::MemberId);
        }
        let starts = [
            self.inspect,
            self.rewrite_from.is_some(),
            self.rewrite_any,
            self.restore.is_some(),
        ];
        if starts.into_iter().filter(|is_asked| *is_asked).count() > 1 {
            return Err(ConfigError::ConflictingModes);
        }
        if let Some(request) = &self.restore
            && request.wanted.lineage.incarnation >= self.member.incarnation
        {
            return Err(ConfigError::RestoreIncarnation(self.member.incarnation));
        }
        if let Some(before) = self.rewrite_from
            && (!(1..incarnation).contains(&before.incarnation()) || before.number() == 0)
        {
            return Err(ConfigError::RewriteFrom(incarnation));
        }
        if self.raft.election_ms_min < 2 * self.raft.heartbeat_ms {
            return Err(ConfigError::ElectionMin);
        }
        if self.raft.election_ms_max <= self.raft.election_ms_min {
            return Err(ConfigError::ElectionMax);
        }
        if self.shutdown_delay_ms > SHUTDOWN_DELAY_MS_MAX {
            return Err(ConfigError::ShutdownDelay);
        }
        if self.log_budget_bytes < LOG_BUDGET_BYTES_MIN {
            return Err(ConfigError::LogBudget);
        }
        Ok(())
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("incarnation must be at least 1")]
    Incarnation,
    #[error("member-id must be incarnation * 2^32 + n with n of at least 1")]
    MemberId,
    #[error("inspect, rewrite-from, rewrite-any and restore are mutually exclusive")]
    ConflictingModes,
    #[error(
        "restore must name a lineage with an incarnation below {0}, the incarnation of member-id: fencing tokens \
         must only increase"
    )]
    RestoreIncarnation(u16),
    #[error(
        "rewrite-from must be incarnation * 2^32 + n with an incarnation of at least 1 and below {0}, the \
         incarnation of member-id, and n of at least 1"
    )]
    RewriteFrom(u32),
    #[error("election-ms-min must be at least twice heartbeat-ms")]
    ElectionMin,
    #[error("election-ms-max must be greater than election-ms-min")]
    ElectionMax,
    #[error("shutdown-delay-ms must be at most {SHUTDOWN_DELAY_MS_MAX}")]
    ShutdownDelay,
    #[error("log-budget-bytes must be at least {LOG_BUDGET_BYTES_MIN}")]
    LogBudget,
}
