//! The flags of `taskstore dev`.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::Args;

use crate::backup::LocationArgs;
use app::args::{LevelLimit, memory};
use taskstore_wire::ports::Ports;

#[derive(Debug, Clone, Args)]
pub struct DevArgs {
    /// Data directory, kept between runs.
    #[arg(long, default_value = "taskstore-data")]
    pub data_dir: PathBuf,
    /// For tests: use a free port and a temporary data directory, log only errors, and stop when stdin is closed.
    #[arg(long, conflicts_with_all = ["data_dir", "client_port", "health_port"])]
    pub temporary: bool,
    /// Address to listen on. With the default, the store also listens on ::1. Any address but loopback needs --access or
    /// --open.
    #[arg(long, default_value = "127.0.0.1")]
    pub listen_ip: IpAddr,
    /// Public host name that browsers may use for the web UI, such as tasks.example.com. Repeatable. Not needed for IP
    /// addresses, single-label names or names like box.local.
    #[arg(long, value_name = "NAME")]
    pub host: Vec<String>,
    /// YAML file with access rules (RBAC); see docs/access.md. Without it, authorization is disabled.
    #[arg(long, value_name = "FILE")]
    pub access: Option<PathBuf>,
    /// Give full access to anyone who can reach --listen-ip.
    #[arg(long, conflicts_with = "access")]
    pub open: bool,
    /// YAML file with namespace quotas; see docs/capacity.md. Without it, the store has none.
    #[arg(long, value_name = "FILE")]
    pub quotas: Option<PathBuf>,
    #[command(flatten)]
    pub memory: memory::MemoryLimit,
    #[command(flatten)]
    pub level: LevelLimit,
    /// Client port (gRPC and HTTP).
    #[arg(long, default_value_t = Ports::default().client)]
    pub client_port: u16,
    /// Port for /live, /ready and /metrics.
    #[arg(long, default_value_t = Ports::default().health)]
    pub health_port: u16,
    /// Ship the log to --url, and let a standby take over from this store. Without it, the permission is withdrawn.
    #[arg(long)]
    pub allow_takeover: bool,
    #[command(
        flatten,
        next_help_heading = "Object storage options (with --allow-takeover)"
    )]
    pub location: LocationArgs,
}
