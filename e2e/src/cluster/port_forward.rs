//! Port forwards to the members, for clusters whose pod network is unreachable from this machine.

use crate::cluster::Cluster;
use crate::cluster::store::READY_TIMEOUT;
use anyhow::{Context, Result};
use std::process::Stdio;
use std::time::{Duration, Instant};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

const RETRY_DELAY: Duration = Duration::from_millis(300);

/// Running port forwards, which end when this is dropped.
#[derive(Debug)]
pub struct PortForward {
    /// One address per pod.
    pub addresses: Vec<String>,
    _kept_open: JoinSet<()>,
}

impl PortForward {
    /// Starts the port forwards and returns once every pod is reachable.
    pub async fn open(
        cluster: &Cluster,
        namespace: &str,
        pods: &[String],
        port: u16,
    ) -> Result<Self> {
        let (mut addresses, mut kept_open) = (Vec::new(), JoinSet::new());
        for pod in pods {
            let [local] = ports::reserve()?;
            addresses.push(format!("127.0.0.1:{local}"));
            let (cluster, namespace) = (cluster.clone(), namespace.to_owned());
            let (pod, ports) = (format!("pod/{pod}"), format!("{local}:{port}"));
            kept_open.spawn(async move {
                loop {
                    let arguments = ["--namespace", &namespace, "port-forward", &pod, &ports];
                    let mut kubectl = cluster.kubectl_command(&arguments);
                    // kubectl ends when the pod does. The loop starts it again until the new pod runs.
                    kubectl.stdout(Stdio::null()).stderr(Stdio::null());
                    let _ = kubectl.status().await;
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            });
        }
        for address in &addresses {
            let start = Instant::now();
            while let Err(error) = TcpStream::connect(address).await {
                if start.elapsed() > READY_TIMEOUT {
                    return Err(error).context("kubectl port-forward cannot reach any member");
                }
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
        Ok(Self {
            addresses,
            _kept_open: kept_open,
        })
    }
}
