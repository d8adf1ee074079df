//! `taskstore dev`: a durable single-member store for development.

mod access;
mod args;
mod copy;
mod quotas;
mod takeover;
mod temporary;

use std::fs::File;
use std::io::Write;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, anyhow, bail};

pub use self::args::DevArgs;
use super::member::{log_filter, serve};
use app::ports::is_in_use;
use app::standby;
use member::config::{Config, SHARED_CLUSTER_ID};
use raft::certs::Authority;
use storage::identity::{Content, Identity, Volume};
use storage::types::MemberId;
use taskstore_wire::ports::Ports;

/// Without this file, the store has `SHARED_CLUSTER_ID`.
const CLUSTER_ID_FILE: &str = "cluster-id";
const FIRST_INCARNATION: u16 = 1;
/// Smaller than in a cluster, because the disk is shared with other work.
const LOG_BUDGET_BYTES: u64 = 256 << 20;

/// Runs the store. The peer and admin ports listen only on loopback, with self-signed certificates.
pub fn run(mut args: DevArgs) -> anyhow::Result<ExitCode> {
    check_exposure(&args)?;
    let _dir = args
        .temporary
        .then(|| temporary::configure(&mut args))
        .transpose()?;
    let store_dir = store_dir(&args.data_dir);
    // A member would wait for a locked volume. Opening it here first fails fast instead.
    let volume = Volume::open(&store_dir)?;
    let home = match volume.content() {
        Ok(Content::Stamped(home)) => Some(home),
        Ok(Content::Blank) if standby::exists(&volume) => bail!(
            "{} is a standby that has not been promoted; finish with `taskstore restore --follow --promote`",
            args.data_dir.display()
        ),
        Ok(Content::Blank) => {
            ensure_cluster_id(&args.data_dir)?;
            None
        }
        // The member reports volume errors itself.
        Err(_) => None,
    };
    let is_copy = copy::accept(&args.data_dir, home.as_ref())?;
    // A restored store has a later incarnation than the first.
    let incarnation = home.map_or(FIRST_INCARNATION, |home| home.stamp().identity.incarnation);
    drop(volume);
    let mut config = config(&args.data_dir, incarnation);
    if !config.tls_dir.exists() {
        write_certificates(&config.member, &config.tls_dir)
            .with_context(|| format!("cannot write {}", config.tls_dir.display()))?;
    }
    if args.temporary {
        config.log_budget_bytes = limits::LOG_BUDGET_BYTES_MIN;
    }
    config.listen = args.listen_ip;
    // Some clients resolve `localhost` only to ::1. An ephemeral port would differ between the addresses.
    let is_local = args.listen_ip == Ipv4Addr::LOCALHOST && args.client_port != 0;
    config.also_listen = is_local.then_some(Ipv6Addr::LOCALHOST.into());
    config.ports = Ports {
        client: args.client_port,
        admin: 0,
        peer: 0,
        health: args.health_port,
    };
    config.internal = IpAddr::from([127, 0, 0, 1]);
    config.client_tls = false;
    config.hosts = args.host.clone();
    config.standalone = true;
    config.memory_limit_bytes = args.memory.memory_limit;
    config.feature_level = args.level.feature_level;
    if let Some(file) = &args.access {
        (config.access, config.tokens_dir) = access::read(file)?;
    }
    let quotas = args.quotas.as_deref().map(quotas::read).transpose()?;
    config.standalone_quotas = Some(quotas.unwrap_or_default());
    takeover::configure(&mut config, &args, is_copy)?;
    let log = match args.temporary {
        true => "error".into(),
        false => log_filter()?,
    };
    let cluster_id = config.member.cluster_id.clone();
    let print_banner = move |args: &DevArgs| {
        // Keep running if stdout is closed.
        let _ = std::io::stdout().write_all(banner(args, &cluster_id, is_copy).as_bytes());
    };
    if args.client_port == 0 {
        let address = config.client_address.clone();
        std::thread::spawn(move || {
            args.client_port = address.wait().port();
            print_banner(&args);
            if args.temporary {
                temporary::stop_when_stdin_closes();
            }
        });
    } else {
        print_banner(&args);
    }
    serve(config, log).map_err(|error| match is_in_use(&error) {
        true => anyhow!(
            "{error:#}\nThe port is in use. Choose another with --client-port or --health-port."
        ),
        false => error,
    })
}

fn check_exposure(args: &DevArgs) -> anyhow::Result<()> {
    let ip = args.listen_ip;
    if !ip.to_canonical().is_loopback() && args.access.is_none() && !args.open {
        bail!(
            "anyone who can reach {ip} would have full access; pass --access with access rules, or --open to allow that"
        );
    }
    Ok(())
}

/// The test fixtures of the clients read the address from the first line.
fn banner(args: &DevArgs, cluster_id: &str, is_copy: bool) -> String {
    let address = SocketAddr::new(args.listen_ip, args.client_port);
    let mut banner = format!(
        "clients: http://{address} (gRPC, HTTP and web UI)\ndata:    {}\n",
        args.data_dir.display()
    );
    if is_copy {
        banner += "         (a copy; if the original was running, it holds the state from when copying began)\n";
    }
    if args.allow_takeover {
        banner += &format!("cluster: {cluster_id}\n");
    }
    banner
}

pub fn store_dir(data_dir: &Path) -> PathBuf {
    data_dir.join("store")
}

/// Gives the store in this directory a random cluster id, unless it has one.
pub fn ensure_cluster_id(data_dir: &Path) -> std::io::Result<()> {
    let path = data_dir.join(CLUSTER_ID_FILE);
    if path.try_exists()? {
        return Ok(());
    }
    write_durably(&path, uuid::Uuid::new_v4().to_string().as_bytes())
}

fn write_durably(path: &Path, content: &[u8]) -> std::io::Result<()> {
    let unfinished = path.with_extension("unfinished");
    let mut file = File::create(&unfinished)?;
    file.write_all(content)?;
    file.sync_all()?;
    std::fs::rename(unfinished, path)?;
    File::open(path.with_file_name("."))?.sync_all()
}

/// Returns the configuration of the store's only member.
pub fn config(data_dir: &Path, incarnation: u16) -> Config {
    let cluster_id = std::fs::read_to_string(data_dir.join(CLUSTER_ID_FILE));
    let identity = Identity {
        cluster_id: cluster_id.unwrap_or_else(|_| SHARED_CLUSTER_ID.into()),
        incarnation,
        member_id: MemberId::new(incarnation, 1),
        volume_uid: String::new(),
    };
    let name = "127.0.0.1".into();
    let tls_dir = data_dir.join(format!("tls-{incarnation}"));
    let mut config = Config::new(store_dir(data_dir), identity, name, tls_dir);
    config.log_budget_bytes = LOG_BUDGET_BYTES;
    config
}

/// Writes the certificates atomically. A half-written directory would break every later start.
fn write_certificates(identity: &Identity, tls_dir: &Path) -> anyhow::Result<()> {
    let unfinished = tls_dir.with_extension("unfinished");
    if unfinished.exists() {
        std::fs::remove_dir_all(&unfinished)?;
    }
    std::fs::create_dir_all(&unfinished)?;
    let authority = Authority::new(&identity.cluster_id)?;
    authority
        .member(identity.member_id)?
        .write_to(&unfinished)?;
    std::fs::rename(&unfinished, tls_dir)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Args, Command, FromArgMatches};
    use raft::transport::tls::TlsStore;

    #[test]
    fn only_loopback_is_open_without_a_flag() {
        for (arguments, may_start) in [
            (&["dev"][..], true),
            (&["dev", "--listen-ip=::1"], true),
            (&["dev", "--listen-ip=0.0.0.0"], false),
            (&["dev", "--listen-ip=::"], false),
            (&["dev", "--listen-ip=0.0.0.0", "--access=file"], true),
            (&["dev", "--listen-ip=0.0.0.0", "--open"], true),
        ] {
            let found = DevArgs::augment_args(Command::new("dev")).get_matches_from(arguments);
            let args = DevArgs::from_arg_matches(&found).unwrap();
            assert_eq!(check_exposure(&args).is_ok(), may_start, "{arguments:?}");
        }
    }

    #[test]
    fn half_written_certificates_are_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let tls_dir = dir.path().join("tls");
        let half = tls_dir.with_extension("unfinished");
        std::fs::create_dir_all(&half).unwrap();
        std::fs::write(half.join("ca.crt"), "half").unwrap();
        let config = config(dir.path(), FIRST_INCARNATION);
        write_certificates(&config.member, &tls_dir).unwrap();
        assert!(TlsStore::load(&tls_dir).is_ok());
        assert!(!half.exists());
    }
}
