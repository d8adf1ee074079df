//! Tests the client port on real sockets: TLS and renewed certificates, both protocols on one port, limits,
//! graceful shutdown.

use std::process;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::BoxFuture;
use member::Readiness;
use raft::transport::tls::{CLIENT_CERTIFICATE_FILE, CLIENT_KEY_FILE};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::server::WebPkiClientVerifier;
use server::auth::origin_check::OriginCheck;
use server::handlers::dispatch::Dispatcher;
use server::health::Health;
use server::net::listen::{AtLimit, Security, Settings, serve};
use server::net::tls::{ClientTls, client_port_tls};
use service::metrics::Metrics;
use service::request::{Error, Request, Response};
use service::testing::FakeBackend;
use state::commands::{Command, Created, Outcome};
use taskstore_api::{Endpoints, Identity, Pem, TaskStoreClient, Trust, v1};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

const CLIENTS_CA_FILE: &str = "clients-ca.crt";

/// Reports each create, and responds once the test adds a permit.
struct Gate {
    arrived: mpsc::UnboundedSender<()>,
    through: Semaphore,
}

impl FakeBackend for Gate {
    fn call(&self, request: Request, _: Instant) -> BoxFuture<'_, Result<Response, Error>> {
        Box::pin(async move {
            let Request::Write(Command::CreateTasks(create)) = request else {
                return Err(Error::DiskHighWater);
            };
            let _ = self.arrived.send(());
            self.through.acquire().await.unwrap().forget();
            let created = Created {
                id: create.tasks[0].task.id.clone(),
                revision: 1,
                existed: false,
            };
            Ok(Response::Outcome(Outcome::Created(vec![Ok(created)])))
        })
    }
}

struct Port {
    address: String,
    gate: Arc<Gate>,
    arrived: mpsc::UnboundedReceiver<()>,
    metrics: Arc<Metrics>,
    stop: CancellationToken,
    served: JoinHandle<()>,
}

impl Port {
    async fn close(self) {
        self.stop.cancel();
        self.served.await.unwrap();
    }

    /// Creates a task through a new client.
    async fn create(&self, trust: Trust) {
        client(&self.address, trust).create(create()).await.unwrap();
    }
}

async fn port(security: Security, connections_max: usize) -> Port {
    let (sender, arrived) = mpsc::unbounded_channel();
    let gate = Arc::new(Gate {
        arrived: sender,
        through: Semaphore::new(0),
    });
    let metrics = Arc::new(Metrics::default());
    let router = server::router(
        Dispatcher::new(gate.clone(), metrics.clone()),
        1,
        OriginCheck::Https,
    );
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let stop = CancellationToken::new();
    let settings = Settings {
        security,
        connections_max,
        at_limit: AtLimit::Wait,
        connections: metrics.gauges.connections.clone(),
        connections_refused: metrics.connections_refused.clone(),
        grace: Duration::from_secs(10),
    };
    let served = tokio::spawn(serve(listener, router, settings, stop.clone()));
    Port {
        address,
        gate,
        arrived,
        metrics,
        stop,
        served,
    }
}

fn create() -> v1::CreateRequest {
    v1::CreateRequest {
        namespace: "n".into(),
        queue: "q".into(),
        task: Some(v1::NewTask::default()),
    }
}

fn client(address: &str, trust: Trust) -> TaskStoreClient {
    TaskStoreClient::connect(&Endpoints {
        addresses: vec![address.to_owned()],
        trust,
    })
    .unwrap()
}

/// Returns the error of a client that is rejected. The deadline allows for slow handshakes on a busy machine.
async fn rejection(client: &TaskStoreClient) -> String {
    let short = client.clone().with_deadline(Duration::from_secs(2));
    short.create(create()).await.unwrap_err().message
}

struct Ca {
    pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Ca {
    fn new() -> Ca {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Ca {
            pem: params.self_signed(&key).unwrap().pem(),
            issuer: Issuer::new(params, key),
        }
    }

    /// Returns a certificate and key for a client or a server.
    fn issue(&self) -> (String, String) {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        (certificate.pem(), key.serialize_pem())
    }

    fn server(&self) -> Arc<rustls::ServerConfig> {
        let (certificate, key) = self.issue();
        let anybody = WebPkiClientVerifier::no_client_auth();
        Arc::new(client_port_tls(certificate.as_bytes(), key.as_bytes(), anybody).unwrap())
    }

    fn trust(&self) -> Trust {
        self.trust_as(None)
    }

    fn trust_as(&self, identity: Option<Identity>) -> Trust {
        Trust::Tls {
            ca: Pem::Text(self.pem.clone()),
            server_name: None,
            identity,
        }
    }

    fn identity(&self) -> Option<Identity> {
        let (certificate, key) = self.issue();
        Some(Identity {
            certificate: Pem::Text(certificate),
            key: Pem::Text(key),
        })
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn mutual_tls_accepts_a_client_only_while_its_ca_is_trusted() {
    let (own, first, second) = (Ca::new(), Ca::new(), Ca::new());
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
    let (certificate, key) = own.issue();
    write(CLIENT_CERTIFICATE_FILE, &certificate);
    write(CLIENT_KEY_FILE, &key);
    let clients_ca = dir.path().join(CLIENTS_CA_FILE);
    let load = || ClientTls::load(dir.path(), Some(&clients_ca));
    let rejected = load().err().unwrap().to_string();
    assert!(rejected.contains(CLIENTS_CA_FILE), "{rejected}");
    for useless in ["", "no certificate"] {
        write(CLIENTS_CA_FILE, useless);
        let rejected = load().err().unwrap().to_string();
        assert!(rejected.contains(CLIENTS_CA_FILE), "{rejected}");
    }
    write(CLIENTS_CA_FILE, &first.pem);
    let tls = Arc::new(load().unwrap());
    let provider = tls.clone();
    let port = port(Security::Tls(Arc::new(move || provider.current(false))), 16).await;
    port.gate.through.add_permits(16);

    let known = client(&port.address, own.trust_as(first.identity()));
    known.create(create()).await.unwrap();
    // The client may see either the TLS alert or the closed connection first.
    let is_rejected = |message: &str| {
        message.contains("connection error") || message.contains("connection closed")
    };
    for untrusted in [None, second.identity()] {
        let message = rejection(&client(&port.address, own.trust_as(untrusted))).await;
        assert!(is_rejected(&message), "{message}");
    }
    let (certificate, key) = first.issue();
    write("app.crt", &certificate);
    write("app.key", &key);
    write("store-ca.crt", &own.pem);
    let mut command = process::Command::new(env!("CARGO_BIN_EXE_taskstore"));
    command
        .current_dir(dir.path())
        .args([
            "task",
            "--endpoint",
            &port.address,
            "--ca-file",
            "store-ca.crt",
        ])
        .args(["--certificate-file", "app.crt", "--key-file", "app.key"])
        .args(["create", "q"]);
    let ended = spawn_blocking(move || command.output()).await.unwrap();
    let ended = ended.unwrap();
    assert!(ended.status.success(), "{ended:?}");

    // Both CAs are trusted for a while, then only the new one. Each change takes effect although connections
    // are open.
    let open = port.metrics.gauges.connections.clone();
    write(CLIENTS_CA_FILE, &format!("{}{}", first.pem, second.pem));
    tls.reload().unwrap();
    let newcomer = client(&port.address, own.trust_as(second.identity()));
    newcomer.create(create()).await.unwrap();
    known.create(create()).await.unwrap();
    assert!(open.get() >= 2);
    write(CLIENTS_CA_FILE, "half a certifi");
    tls.reload().unwrap_err();
    known.create(create()).await.unwrap();
    // A new CA list takes effect even if the new key does not fit the certificate.
    write(CLIENT_KEY_FILE, &own.issue().1);
    write(CLIENTS_CA_FILE, &second.pem);
    tls.reload().unwrap_err();
    let message = rejection(&known).await;
    assert!(is_rejected(&message), "{message}");
    newcomer.create(create()).await.unwrap();
    port.close().await;
}

#[tokio::test]
async fn a_client_certificate_is_optional_while_the_store_has_access_rules() {
    let (own, clients) = (Ca::new(), Ca::new());
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
    let (certificate, key) = own.issue();
    write(CLIENT_CERTIFICATE_FILE, &certificate);
    write(CLIENT_KEY_FILE, &key);
    write(CLIENTS_CA_FILE, &clients.pem);
    let clients_ca = dir.path().join(CLIENTS_CA_FILE);
    let tls = Arc::new(ClientTls::load(dir.path(), Some(&clients_ca)).unwrap());
    let has_rules = Arc::new(AtomicBool::new(true));
    let (provider, knows) = (tls.clone(), has_rules.clone());
    let current = move || provider.current(knows.load(Ordering::SeqCst));
    let port = port(Security::Tls(Arc::new(current)), 16).await;
    port.gate.through.add_permits(16);

    let unknown = client(&port.address, own.trust_as(None));
    unknown.create(create()).await.unwrap();
    let known = client(&port.address, own.trust_as(clients.identity()));
    known.create(create()).await.unwrap();
    has_rules.store(false, Ordering::SeqCst);
    tls.close_optional_auth_connections();
    rejection(&unknown).await;
    known.create(create()).await.unwrap();
    port.close().await;
}

#[tokio::test]
async fn a_renewed_certificate_is_used_from_the_next_handshake() {
    let (old, new) = (Ca::new(), Ca::new());
    let current = Arc::new(Mutex::new(old.server()));
    let provider = current.clone();
    let port = port(
        Security::Tls(Arc::new(move || {
            (provider.lock().unwrap().clone(), CancellationToken::new())
        })),
        16,
    )
    .await;
    port.gate.through.add_permits(3);
    port.create(old.trust()).await;

    let mut garbage = TcpStream::connect(&port.address).await.unwrap();
    garbage
        .write_all(&[0x16, 0x03, 0xff, 0xff, 0xff, 0, 1, 2, 3])
        .await
        .unwrap();
    let _ = garbage.read_to_end(&mut Vec::new()).await;

    *current.lock().unwrap() = new.server();
    port.create(new.trust()).await;
    let message = rejection(&client(&port.address, old.trust())).await;
    assert!(message.contains("invalid peer certificate"), "{message}");

    let ca_file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(ca_file.path(), &old.pem).unwrap();
    let mounted = Trust::Tls {
        ca: Pem::File(ca_file.path().to_owned()),
        server_name: None,
        identity: None,
    };
    let mounted = client(&port.address, mounted);
    let short = mounted.clone().with_deadline(Duration::from_millis(200));
    short.create(create()).await.unwrap_err();
    std::fs::write(ca_file.path(), &new.pem).unwrap();
    mounted
        .create(create())
        .await
        .expect("a mounted CA is read with every dial");

    assert!(port.metrics.connections_refused.get() >= 1);
    port.close().await;
}

/// Sends a raw HTTP/1.1 request and reads until the connection closes.
async fn http1(address: &str, request: &str) -> String {
    let mut socket = TcpStream::connect(address).await.unwrap();
    socket.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    socket.read_to_string(&mut response).await.unwrap();
    response
}

const POST: &str = "POST /v1/namespaces/n/queues/q/tasks HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\
                    content-length: 12\r\n\r\n{\"id\": \"a1\"}";

#[tokio::test]
async fn shutdown_drains_requests_of_both_protocols() {
    let mut port = port(Security::Plain, 16).await;
    let grpc = client(&port.address, Trust::Plain);
    let grpc = tokio::spawn(async move { grpc.create(create()).await });
    let address = port.address.clone();
    let http = tokio::spawn(async move { http1(&address, POST).await });
    for _ in 0..2 {
        port.arrived.recv().await.unwrap();
    }
    port.stop.cancel();
    // The port refuses new connections before the requests in flight are finished.
    while TcpStream::connect(&port.address).await.is_ok() {
        tokio::task::yield_now().await;
    }
    assert!(!port.served.is_finished());
    port.gate.through.add_permits(2);
    grpc.await.unwrap().unwrap();
    let http = http.await.unwrap();
    assert!(http.starts_with("HTTP/1.1 201"), "{http}");
    assert!(http.contains(r#""id":"a1""#), "{http}");
    port.served.await.unwrap();
    assert_eq!(port.metrics.gauges.connections.get(), 0);
}

#[tokio::test]
async fn connections_over_the_limit_wait() {
    let mut port = port(Security::Plain, 1).await;
    let first = client(&port.address, Trust::Plain);
    let first = tokio::spawn(async move { first.create(create()).await });
    port.arrived.recv().await.unwrap();
    let address = port.address.clone();
    let second = tokio::spawn(async move { http1(&address, POST).await });
    tokio::task::yield_now().await;
    assert_eq!(port.metrics.gauges.connections.get(), 1);
    port.gate.through.add_permits(2);
    first.await.unwrap().unwrap();
    assert!(second.await.unwrap().starts_with("HTTP/1.1 201"));
    port.close().await;
}

#[tokio::test]
async fn the_payload_limit_holds_on_a_real_socket() {
    let port = port(Security::Plain, 16).await;
    port.gate.through.add_permits(1);
    let client = client(&port.address, Trust::Plain);
    let of_size = |bytes| {
        let mut request = create();
        request.task.get_or_insert_default().payload = vec![7; bytes].into();
        request
    };
    client.create(of_size(1 << 20)).await.unwrap();
    let error = client.create(of_size((1 << 20) + 1)).await.unwrap_err();
    assert_eq!(error.reason(), "TOO_LARGE");
    let head = "POST /v1/namespaces/n/queues/q/tasks HTTP/1.1\r\nhost: x\r\ncontent-length: 99999999\r\n\r\n";
    let response = http1(&port.address, head).await;
    assert!(response.starts_with("HTTP/1.1 413"), "{response}");
    port.close().await;
}

#[tokio::test]
async fn the_health_port_reports_why_a_member_is_not_ready() {
    let (readiness, receiver) = watch::channel(Readiness::NotReady("reads its log".to_owned()));
    let metrics = Arc::new(Metrics::default());
    let refresh = Arc::new(|metrics: &Metrics| {
        metrics.gauges.term.set(7);
    });
    let router = server::health::router(Health {
        runtime: tokio::runtime::Handle::current(),
        applying: Arc::new(|| Box::pin(std::future::pending())),
        slow_entry: Arc::new(|| Box::pin(std::future::pending())),
        readiness: Arc::new(move || receiver.borrow().clone()),
        metrics: metrics.clone(),
        refresh,
    });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let settings = Settings {
        security: Security::Plain,
        connections_max: 4,
        at_limit: AtLimit::CloseOldest,
        connections: Default::default(),
        connections_refused: Default::default(),
        grace: Duration::ZERO,
    };
    let stop = CancellationToken::new();
    let served = tokio::spawn(serve(listener, router.into(), settings, stop.clone()));
    taskstore_api::tls::install_crypto_provider();
    // Each request has a client, and so a connection, of its own.
    let get = async |path: &str| {
        let response = reqwest::get(format!("http://{address}{path}"))
            .await
            .unwrap();
        (response.status().as_u16(), response.text().await.unwrap())
    };
    assert_eq!(get("/live").await.0, 200);
    let (status, body) = get("/ready").await;
    assert!(
        status == 503 && body.contains("reads its log"),
        "{status} {body}"
    );
    readiness.send_replace(Readiness::Ready);
    // Idle connections are closed to make room for new ones.
    let mut idle = Vec::new();
    for _ in 0..9 {
        idle.push(TcpStream::connect(&address).await.unwrap());
    }
    assert_eq!(get("/ready").await.0, 200);
    assert!(get("/metrics").await.1.contains("taskstore_raft_term 7"));
    stop.cancel();
    served.await.unwrap();
}

#[tokio::test]
async fn the_command_line_creates_a_task() {
    use clap::Parser;
    use cli::{Cli, Command as Subcommand, task};
    let port = port(Security::Plain, 16).await;
    port.gate.through.add_permits(1);
    for (words, code) in [
        (
            "create mail --id=a1 --payload=hello",
            process::ExitCode::SUCCESS,
        ),
        ("get a1", process::ExitCode::FAILURE),
    ] {
        let line = format!("taskstore task {words} --endpoint={}", port.address);
        let Subcommand::Task(args) = Cli::try_parse_from(line.split(' ')).unwrap().command else {
            panic!()
        };
        assert_eq!(args.run(task::execute).await.unwrap(), code);
    }
    port.close().await;
}

#[tokio::test]
async fn a_connection_closes_when_its_trust_is_revoked() {
    let (ca, trust) = (Ca::new(), CancellationToken::new());
    let provided = (ca.server(), trust.clone());
    let mut port = port(Security::Tls(Arc::new(move || provided.clone())), 16).await;
    let client = client(&port.address, ca.trust()).with_deadline(Duration::from_millis(500));
    let pending = tokio::spawn(async move { client.create(create()).await });
    port.arrived.recv().await.unwrap();
    trust.cancel();
    pending.await.unwrap().unwrap_err();
    assert!(port.arrived.try_recv().is_err(), "it is let in again");
}
