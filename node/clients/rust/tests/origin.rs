//! Tests the scheme and authority of requests, which a gateway uses for routing.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use http::uri::{Authority, Scheme};
use http::{Request, Response, StatusCode};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use rustls::ServerConfig;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use taskstore_api::{Endpoints, Pem, TaskStoreClient, Trust, v1};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_rustls::TlsAcceptor;

type Origin = (Option<Scheme>, Option<Authority>);

/// A gateway without routes: it responds with 404 and reports each request's origin.
struct Gateway {
    port: u16,
    origins: mpsc::UnboundedReceiver<Origin>,
}

async fn serve<S>(stream: S, report: mpsc::UnboundedSender<Origin>)
where
    S: AsyncRead + AsyncWrite + Unpin + 'static,
{
    let service = service_fn(move |request: Request<Incoming>| {
        let uri = request.uri().clone().into_parts();
        let _ = report.send((uri.scheme, uri.authority));
        let mut response = Response::new(String::new());
        *response.status_mut() = StatusCode::NOT_FOUND;
        async { Ok::<_, Infallible>(response) }
    });
    let builder = Builder::new(TokioExecutor::new());
    let _ = builder
        .serve_connection(TokioIo::new(stream), service)
        .await;
}

async fn gateway(tls: Option<TlsAcceptor>) -> Gateway {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let (report, origins) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let (tls, report) = (tls.clone(), report.clone());
            tokio::spawn(async move {
                match tls {
                    None => serve(socket, report).await,
                    Some(tls) => serve(tls.accept(socket).await.unwrap(), report).await,
                }
            });
        }
    });
    Gateway { port, origins }
}

/// Makes a call, which tries the stream and then falls back to unary. Returns the origins of both requests.
async fn call(mut gateway: Gateway, trust: Trust) -> [String; 2] {
    let endpoints = Endpoints {
        addresses: vec![format!("127.0.0.1:{}", gateway.port)],
        trust,
    };
    let client = TaskStoreClient::connect(&endpoints).unwrap();
    let client = client.with_deadline(Duration::from_secs(20));
    client
        .create(v1::CreateRequest::default())
        .await
        .unwrap_err();
    let mut next = async || {
        let (scheme, authority) = gateway.origins.recv().await.unwrap();
        let origin = format!("{}://{}", scheme.unwrap(), authority.unwrap());
        origin.replace(&gateway.port.to_string(), "PORT")
    };
    [next().await, next().await]
}

#[tokio::test]
async fn the_authority_is_the_address() {
    let gateway = gateway(None).await;
    let origins = call(gateway, Trust::Plain).await;
    assert_eq!(origins, ["http://127.0.0.1:PORT"; 2]);
}

#[tokio::test]
async fn with_tls_the_authority_is_the_server_name() {
    let self_signed = rcgen::generate_simple_self_signed(vec!["store.test".to_owned()]).unwrap();
    let key =
        PrivateKeyDer::from_pem_slice(self_signed.signing_key.serialize_pem().as_bytes()).unwrap();
    let certificate = CertificateDer::from_pem_slice(self_signed.cert.pem().as_bytes()).unwrap();
    let provider = taskstore_wire::tls::crypto_provider();
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate], key)
        .unwrap();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let gateway = gateway(Some(TlsAcceptor::from(Arc::new(config)))).await;
    let trust = Trust::Tls {
        ca: Pem::Text(self_signed.cert.pem()),
        server_name: Some("store.test".to_owned()),
        identity: None,
    };
    assert_eq!(call(gateway, trust).await, ["https://store.test:PORT"; 2]);
}
