//! Runs upstream etcd, the API server and the controllers that plans rely on, on loopback and in a temporary directory.
//! There is no scheduler and no kubelet.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::PostParams;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::runtime::wait::{await_condition, conditions::is_crd_established};
use kube::{Api, Client, Config, ResourceExt};
use rcgen::KeyPair;
use tempfile::TempDir;
use tokio::process::{Child, Command};

const START_TIMEOUT: Duration = Duration::from_secs(120);
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// Both users are cluster admins, and each one's token is its name.
pub const TESTER: &str = "tester";
const AUDITED: &str = "audited";
/// For garbage collection, PDB status and PVC protection.
const CONTROLLERS: &str = "garbage-collector-controller,disruption-controller,persistentvolumeclaim-protection-controller";

pub struct ControlPlane {
    pub client: Client,
    /// Requests with this kubeconfig are counted.
    pub audited_kubeconfig: PathBuf,
    dir: TempDir,
    processes: Vec<Child>,
}

#[derive(Default)]
pub struct Requests {
    pub reads: usize,
    pub watches: usize,
    pub writes: usize,
}

impl ControlPlane {
    /// Starts all components from the binaries in `kubernetes`.
    pub async fn start(kubernetes: &Path) -> Result<Self> {
        let dir = tempfile::tempdir()?;
        let file = |name: &str| dir.path().join(name).display().to_string();
        let [etcd, peers, port] = ports::reserve()?;
        let tokens = [TESTER, AUDITED].map(|user| format!("{user},{user},{user},system:masters\n"));
        std::fs::write(file("tokens"), tokens.concat())?;
        let policy = serde_json::json!({
            "apiVersion": "audit.k8s.io/v1",
            "kind": "Policy",
            "omitStages": ["RequestReceived", "ResponseStarted"],
            "rules": [{"level": "Metadata", "users": [AUDITED]}],
        });
        std::fs::write(file("audit-policy"), policy.to_string())?;
        let accounts = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        std::fs::write(file("accounts.key"), accounts.serialize_pem())?;
        std::fs::write(file("accounts.pub"), accounts.public_key_pem())?;
        let kubeconfig = dir.path().join("kubeconfig");
        let server = format!(
            "server: https://127.0.0.1:{port}, certificate-authority: {}",
            file("apiserver.crt")
        );
        write_kubeconfig(&kubeconfig, &server, TESTER)?;
        let audited_kubeconfig = dir.path().join("audited-kubeconfig");
        write_kubeconfig(&audited_kubeconfig, &server, AUDITED)?;

        let start = |name: &str, arguments: &[String]| {
            let log = File::create(dir.path().join(name))?;
            Command::new(kubernetes.join(name))
                .args(arguments)
                .stdin(Stdio::null())
                .stdout(log.try_clone()?)
                .stderr(log)
                .kill_on_drop(true)
                .spawn()
                .with_context(|| format!("start {name}"))
        };
        let store = format!("http://127.0.0.1:{etcd}");
        let other = format!("http://127.0.0.1:{peers}");
        let mut processes = vec![
            start(
                "etcd",
                &[
                    format!("--data-dir={}", file("data")),
                    "--name=one".to_owned(),
                    "--unsafe-no-fsync".to_owned(),
                    format!("--listen-client-urls={store}"),
                    format!("--advertise-client-urls={store}"),
                    format!("--listen-peer-urls={other}"),
                    format!("--initial-advertise-peer-urls={other}"),
                    format!("--initial-cluster=one={other}"),
                    "--log-level=warn".to_owned(),
                ],
            )?,
            start(
                "kube-apiserver",
                &[
                    format!("--etcd-servers={store}"),
                    "--bind-address=127.0.0.1".to_owned(),
                    "--advertise-address=127.0.0.1".to_owned(),
                    "--endpoint-reconciler-type=none".to_owned(),
                    format!("--secure-port={port}"),
                    // The API server makes its own certificate there.
                    format!("--cert-dir={}", dir.path().display()),
                    format!("--token-auth-file={}", file("tokens")),
                    "--authorization-mode=AlwaysAllow".to_owned(),
                    "--service-account-issuer=https://kubernetes.default.svc".to_owned(),
                    format!("--service-account-key-file={}", file("accounts.pub")),
                    format!(
                        "--service-account-signing-key-file={}",
                        file("accounts.key")
                    ),
                    "--service-cluster-ip-range=10.96.0.0/16".to_owned(),
                    "--profiling=false".to_owned(),
                    format!("--audit-policy-file={}", file("audit-policy")),
                    format!("--audit-log-path={}", file("audit")),
                    "--audit-log-format=legacy".to_owned(),
                    "--audit-log-maxsize=100000".to_owned(),
                ],
            )?,
        ];
        let client = match ready(&kubeconfig).await {
            Ok(client) => client,
            Err(error) => bail!("{error:#}\n{}", tail(&dir.path().join("kube-apiserver"))),
        };
        define_kinds(&client).await?;
        processes.push(start(
            "kube-controller-manager",
            &[
                format!("--kubeconfig={}", kubeconfig.display()),
                format!("--controllers={CONTROLLERS}"),
                "--leader-elect=false".to_owned(),
                "--secure-port=0".to_owned(),
                "--kube-api-qps=2000".to_owned(),
                "--kube-api-burst=2000".to_owned(),
            ],
        )?);
        Ok(Self {
            client,
            audited_kubeconfig,
            dir,
            processes,
        })
    }

    /// Returns the directory for the logs and kubeconfigs of tested operators.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Counts the finished requests of `audited_kubeconfig`.
    pub fn audited_requests(&self) -> Result<Requests> {
        let mut requests = Requests::default();
        for line in std::fs::read_to_string(self.dir().join("audit"))?.lines() {
            let verb = line.split(' ').find_map(|it| it.strip_prefix("method="));
            match verb.map(|verb| verb.trim_matches('"')) {
                Some("get" | "list") => requests.reads += 1,
                Some("watch") => requests.watches += 1,
                Some(_) => requests.writes += 1,
                // The API server is still writing this line.
                None => {}
            }
        }
        Ok(requests)
    }

    pub async fn stop(mut self) {
        for process in self.processes.iter_mut().rev() {
            // An error means that the process has already ended.
            let _ = process.kill().await;
        }
    }
}

/// Writes a kubeconfig. `cluster` holds the fields of its cluster, in YAML's short form.
pub fn write_kubeconfig(path: &Path, cluster: &str, token: &str) -> Result<()> {
    let text = format!(
        "apiVersion: v1
kind: Config
clusters: [{{ name: real, cluster: {{ {cluster} }} }}]
users: [{{ name: tester, user: {{ token: {token} }} }}]
contexts: [{{ name: real, context: {{ cluster: real, user: tester }} }}]
current-context: real
"
    );
    Ok(std::fs::write(path, text)?)
}

/// Returns the last 20 lines of a log.
pub fn tail(log: &Path) -> String {
    let text = std::fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(20)..].join("\n")
}

async fn ready(kubeconfig: &Path) -> Result<Client> {
    let is_up = async {
        loop {
            // The API server writes its certificate a little after its start, so the first tries may fail.
            if let Ok(client) = client(kubeconfig).await
                && client.apiserver_version().await.is_ok()
                && is_ready(&client).await
            {
                return client;
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    };
    tokio::time::timeout(START_TIMEOUT, is_up)
        .await
        .context("the API server is not ready")
}

async fn is_ready(client: &Client) -> bool {
    let request = axum::http::Request::get("/readyz").body(Vec::new());
    match request {
        Ok(request) => client.request_text(request).await.is_ok(),
        Err(_) => false,
    }
}

async fn client(kubeconfig: &Path) -> Result<Client> {
    let known = Kubeconfig::read_from(kubeconfig)?;
    let config = Config::from_custom_kubeconfig(known, &KubeConfigOptions::default()).await?;
    Ok(Client::try_from(config)?)
}

async fn define_kinds(client: &Client) -> Result<()> {
    let kinds: Api<CustomResourceDefinition> = Api::all(client.clone());
    for definition in crds::schema::definitions() {
        let kind: CustomResourceDefinition = serde_json::from_value(definition.crd)?;
        let name = kind.name_any();
        kinds.create(&PostParams::default(), &kind).await?;
        await_condition(kinds.clone(), &name, is_crd_established()).await?;
    }
    Ok(())
}
