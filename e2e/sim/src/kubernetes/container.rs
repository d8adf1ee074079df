//! The container of a member: the real `app::run`, with the arguments and certificates that the operator rendered.

use std::cell::Cell;
use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use app::Shutdown;
use app::args::{self, MemberArgs};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use clap::Parser;
use crds::names::HEALTH_PORT;
use object_store::ObjectStore;
use serde_json::Value;
use sim_os::net::TcpStream;
use sim_os::{Command, Process, now};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::api::resource::SECRETS;
use super::api::{Key, items, text};
use super::{Kubernetes, Pod};

const PROBE_INTERVAL: Duration = Duration::from_secs(1);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const PROBE_FAILURES_MAX: u32 = 3;
/// After this long the real binary exits, whether or not its shutdown is complete.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(14);

/// A pod with a PVC is always a member.
#[derive(Parser)]
enum Arguments {
    Member(MemberArgs),
}

pub struct Container {
    pub process: Process,
    shutdown: Shutdown,
    kill_at: Option<Duration>,
    failed_probes: Rc<Cell<u32>>,
    _prober: AbortOnDropHandle<()>,
}

impl Container {
    /// Returns `None` while a Secret is missing.
    pub fn start(cluster: &Kubernetes, pod: &Pod, ip: IpAddr, object: &Value) -> Option<Container> {
        let tls_dir = Path::new("secrets").join(&pod.key.name);
        project_secrets(cluster, object, &tls_dir)?;
        let arguments = items(&object["spec"]["containers"][0]["args"]).iter();
        let arguments = std::iter::once("taskstore").chain(arguments.filter_map(Value::as_str));
        // Relative to the run's directory. All pods share it.
        let arguments = arguments.map(|it| it.replace("=/credentials", "=credentials"));
        let Arguments::Member(arguments) = Arguments::parse_from(arguments);
        let mut config = args::config(arguments).expect("the arguments are valid");
        (config.data_dir, config.tls_dir) = (pod.volume.root.clone(), tls_dir);
        config.log_budget_bytes = limits::LOG_BUDGET_BYTES_MIN;
        config.memory_limit_bytes = Some(cluster.hardware.memory_limit_bytes());

        let shutdown = Shutdown::default();
        let signals = shutdown.clone();
        let main = move || async move {
            match app::run(config, signals).await {
                Ok(()) => 0,
                Err(error) => panic!("{error:#}"),
            }
        };
        let bucket: Arc<dyn ObjectStore> = Arc::new(cluster.sites[pod.node.site].bucket.clone());
        let command = Command::new(&pod.key.name, pod.node.machine, ip, main);
        let pacer = Arc::new(std::sync::Mutex::new(storage::pacing::Pacer::default()));
        let mut command = command
            .provide(pod.volume.mount())
            .provide(bucket)
            .provide(pacer);
        if let Some(limit) = &pod.memory_limit {
            command = command.provide(limit.clone());
        }
        let process = command.launcher(storage::types::with_seeded_raft).spawn();
        let failed_probes = Rc::new(Cell::new(PROBE_FAILURES_MAX));
        let prober = tokio::task::spawn_local(probe(ip, failed_probes.clone()));
        Some(Container {
            process,
            shutdown,
            kill_at: None,
            failed_probes,
            _prober: AbortOnDropHandle::new(prober),
        })
    }

    pub fn is_ready(&self) -> bool {
        self.failed_probes.get() < PROBE_FAILURES_MAX
    }

    pub fn is_terminating(&self) -> bool {
        self.kill_at.is_some()
    }

    /// Sends SIGTERM. Call it until the process has ended.
    pub fn terminate(&mut self) {
        self.shutdown.requested.cancel();
        if now() >= *self.kill_at.get_or_insert(now() + SHUTDOWN_TIMEOUT) {
            self.process.kill();
        }
    }
}

fn project_secrets(cluster: &Kubernetes, pod: &Value, dir: &Path) -> Option<()> {
    fs::create_dir_all(dir).expect("the temporary directory is writable");
    let volumes = items(&pod["spec"]["volumes"]).iter();
    for source in volumes.flat_map(|volume| items(&volume["projected"]["sources"])) {
        let (namespace, name) = (
            text(pod, "/metadata/namespace"),
            text(source, "/secret/name"),
        );
        let secret = cluster.api().get(&Key::new(SECRETS, namespace, name))?;
        for item in items(&source["secret"]["items"]) {
            let content = BASE64_STANDARD.decode(secret["data"][text(item, "/key")].as_str()?);
            let written = fs::write(dir.join(text(item, "/path")), content.ok()?);
            written.expect("the temporary directory is writable");
        }
    }
    Some(())
}

async fn probe(ip: IpAddr, failures: Rc<Cell<u32>>) {
    let status_line = async || {
        let mut socket = TcpStream::connect(SocketAddr::new(ip, HEALTH_PORT)).await?;
        let request = b"GET /ready HTTP/1.1\r\nHost: pod\r\nConnection: close\r\n\r\n";
        socket.write_all(request).await?;
        let mut line = *b"HTTP/1.1 ???";
        socket.read_exact(&mut line).await.map(|_| line)
    };
    loop {
        sleep(PROBE_INTERVAL).await;
        match timeout(PROBE_TIMEOUT, status_line()).await {
            Ok(Ok(line)) if line.ends_with(b"200") => failures.set(0),
            _ => failures.set(failures.get() + 1),
        }
    }
}
