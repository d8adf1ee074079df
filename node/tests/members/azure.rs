//! Tests backups to Azure Storage, using its emulator, with an account key and with workload identity.

use std::io;
use std::net::Ipv4Addr;
use std::process::{Command, Stdio};
use std::sync::Arc;

use axum::Json;
use axum::routing::post;
use base64::Engine;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD};
use cluster::Process;
use raft::certs::Authority;
use raft::loopback::own_address;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::{Value, json};
use service::clock::now_ms;
use taskstore_api::tls::crypto_provider;
use taskstore_api::v1;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::{TlsAcceptor, server::TlsStream};

use crate::support::{Cluster, Output, TASKSTORE, create};

const ACCOUNT: &str = "acme";
const PORT: u16 = 10_000;
/// The token that a kubelet gives a pod to prove its identity.
const POD_TOKEN: &str = "token-of-the-pod";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify azure brings the emulator and runs this"]
async fn azure_backups_work_with_an_account_key_and_with_workload_identity() {
    let cluster = Cluster::serving(1).await;
    let (address, key) = (
        own_address(),
        BASE64_STANDARD.encode("a key of the account"),
    );
    let _emulator = emulator(&cluster, address, &key);
    let authority = identity_provider(&cluster).await;
    make_container(&cluster, address).await;

    let client = cluster.client(&[0]);
    client.create(create("t-1")).await.unwrap();
    let secret = cluster.credentials_dir().join("azure");
    std::fs::create_dir_all(&secret).unwrap();
    std::fs::write(secret.join("AZURE_STORAGE_ACCOUNT_KEY"), &key).unwrap();
    let destination = v1::BackupDestination {
        url: "azure://backups/team".into(),
        endpoint: format!("https://{address}:{PORT}"),
        path_style: true,
        account: ACCOUNT.into(),
        ca_pem: cluster.authority.ca_pem(),
        credentials: "azure".into(),
        ..Default::default()
    };
    let check = v1::CheckDestinationRequest {
        destination: Some(destination.clone()),
    };
    let checked = cluster.admin(0).await.check_destination(check).await;
    let checked = checked.unwrap().into_inner();
    assert_eq!(checked.missing, "", "{}", checked.reason);
    let request = v1::BackupRequest {
        destination: Some(destination.clone()),
        name: "b-1".into(),
        ..Default::default()
    };
    let facts = cluster.backup(0, request).await;
    client.create(create("t-2")).await.unwrap();
    cluster.ship(destination.clone()).await;

    // A process in a pod of Azure's Kubernetes has these variables and no key.
    let token = cluster.dir.path().join("pod-token");
    std::fs::write(&token, POD_TOKEN).unwrap();
    let ca = cluster.dir.path().join("ca.crt");
    std::fs::write(&ca, &destination.ca_pem).unwrap();
    let by_identity = |arguments: &[&str]| -> Output {
        let mut command = Command::new(TASKSTORE);
        command
            .args(["backup", "--path-style", "--account", ACCOUNT])
            .args(["--url", &destination.url])
            .args(["--endpoint", &destination.endpoint])
            .arg("--ca-file")
            .arg(&ca)
            .args(arguments)
            .env("AZURE_AUTHORITY_HOST", &authority)
            .env("AZURE_TENANT_ID", "tenant")
            .env("AZURE_CLIENT_ID", "taskstore")
            .env("AZURE_FEDERATED_TOKEN_FILE", &token);
        Output::of(&mut command)
    };
    let verified = by_identity(&["verify", "b-1", "--with-log"]).ok();
    assert!(verified.contains(&facts.state_hash), "{verified}");
    let tested = by_identity(&["test-restore", "--json"]).json();
    assert_eq!(tested["restorable"]["tasks"], 2, "{tested}");
    by_identity(&["check"]).ok();
    std::fs::write(&token, "token-of-another-pod").unwrap();
    let rejected = by_identity(&["check"]);
    assert_ne!(rejected.code, Some(0), "{rejected:?}");
}

fn emulator(cluster: &Cluster, address: Ipv4Addr, key: &str) -> Process {
    let binary = std::env::var_os("TASKSTORE_AZURITE").expect("cargo verify azure sets it");
    let dir = cluster.dir.path().join("azure");
    std::fs::create_dir(&dir).unwrap();
    let issued = cluster.authority.issue(vec![address.to_string()]).unwrap();
    issued.write_pair(&dir, "tls.crt", "tls.key").unwrap();
    let port = PORT.to_string();
    let child = Command::new(binary)
        .args(["--blobHost", &address.to_string(), "--blobPort", &port])
        .args(["--cert", "tls.crt", "--key", "tls.key", "--oauth", "basic"])
        .args(["--location", ".", "--skipApiVersionCheck"])
        .args(["--disableTelemetry", "--silent"])
        .env("AZURITE_ACCOUNTS", format!("{ACCOUNT}:{key}"))
        .current_dir(dir)
        .stdin(Stdio::null())
        .spawn();
    Process(child.unwrap())
}

/// Creates the container with a token that the emulator accepts: it reads who signed a token but checks no
/// signature.
async fn make_container(cluster: &Cluster, address: Ipv4Addr) {
    let listens = async || TcpStream::connect((address, PORT)).await.is_ok();
    cluster.until_true("the emulator", listens).await;
    let mut roots = rustls::RootCertStore::empty();
    let ca = CertificateDer::from_pem_slice(cluster.authority.ca_pem().as_bytes());
    roots.add(ca.unwrap()).unwrap();
    let tls = rustls::ClientConfig::builder_with_provider(crypto_provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let client = reqwest::Client::builder()
        .tls_backend_preconfigured(tls)
        .build();
    let url = format!("https://{address}:{PORT}/{ACCOUNT}/backups?restype=container");
    let request = client
        .unwrap()
        .put(url)
        .header("x-ms-version", "2023-11-03");
    let made = request.bearer_auth(access_token()).send().await.unwrap();
    assert_eq!(made.status(), 201);
}

fn access_token() -> String {
    let now = now_ms() / 1000;
    let claims = json!({
        "aud": "https://storage.azure.com",
        "iss": "https://sts.windows.net/tenant/",
        "iat": now - 60, "nbf": now - 60, "exp": now + 3600,
    });
    let header = json!({"alg": "none", "typ": "JWT"});
    let encode = |part: Value| BASE64_URL_SAFE_NO_PAD.encode(part.to_string());
    format!("{}.{}.", encode(header), encode(claims))
}

/// Starts a server that exchanges the pod's token for an access token, as Azure's does. Returns its address.
async fn identity_provider(cluster: &Cluster) -> String {
    let (listener, authority) = encrypted(&cluster.authority).await;
    let exchange = async |form: String| {
        let proof = format!("client_assertion={POD_TOKEN}");
        match form.split('&').any(|field| field == proof) {
            true => Ok(Json(json!({
                "token_type": "Bearer", "expires_in": 3600, "access_token": access_token(),
            }))),
            false => Err(http::StatusCode::UNAUTHORIZED),
        }
    };
    let app = axum::Router::new().route("/tenant/oauth2/v2.0/token", post(exchange));
    tokio::spawn(axum::serve(listener, app).into_future());
    authority
}

/// Listens on an address of its own. Returns the URL too.
pub async fn encrypted(authority: &Authority) -> (Encrypted, String) {
    let address = own_address();
    let issued = authority.issue(vec![address.to_string()]).unwrap();
    let certificate = CertificateDer::from_pem_slice(issued.certificate_pem.as_bytes()).unwrap();
    let key = PrivateKeyDer::from_pem_slice(issued.key_pem.as_bytes()).unwrap();
    let tls = rustls::ServerConfig::builder_with_provider(crypto_provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate], key);
    let listener = TcpListener::bind((address, 0)).await.unwrap();
    let url = format!("https://{}", listener.local_addr().unwrap());
    let tls = TlsAcceptor::from(Arc::new(tls.unwrap()));
    (Encrypted { listener, tls }, url)
}

pub struct Encrypted {
    listener: TcpListener,
    tls: TlsAcceptor,
}

impl axum::serve::Listener for Encrypted {
    type Io = TlsStream<TcpStream>;
    type Addr = std::net::SocketAddr;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        loop {
            if let Ok((stream, from)) = self.listener.accept().await
                && let Ok(stream) = self.tls.accept(stream).await
            {
                return (stream, from);
            }
        }
    }

    fn local_addr(&self) -> io::Result<Self::Addr> {
        self.listener.local_addr()
    }
}
