//! Sends one task to the app as a POST.

use std::path::Path;
use std::time::{Duration, SystemTime};

use anyhow::{Context, ensure};
use reqwest::header::{HOST, HeaderMap, LOCATION, RETRY_AFTER};
use reqwest::redirect::Policy;
use reqwest::{Client, Response, StatusCode, Url};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use taskstore_api::{Failure, v1};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::gateway::{GATEWAY_ERRORS, Gateway, is_from_app};
use super::reply::{Output, PAUSE_GROUP, Reply, delay};
use super::wait::within_timeout;
use super::{WorkArgs, metadata};
use settings::duration;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const CONNECT_INTERVAL: Duration = Duration::from_millis(250);
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// Leaves room in the error for both ends of the body.
const LOCATION_CHARS_MAX: usize = 100;

pub struct Endpoint {
    client: Client,
    url: Url,
    probe_client: Client,
    probe_url: Url,
    gateway: Gateway,
}

impl Endpoint {
    pub fn new(url: &Url, args: &WorkArgs) -> anyhow::Result<Endpoint> {
        let tls = tls(args.url_ca_file.as_deref()).context("--url-ca-file")?;
        let headers = args.header.iter().cloned();
        // A probe has no secrets, so that a route that ignores the method does not take it for a task.
        let host = headers.clone().filter(|(name, _)| name == HOST);
        Ok(Endpoint {
            client: client(tls.clone(), headers.collect())?,
            url: url.clone(),
            probe_client: client(tls, host.collect())?,
            probe_url: args
                .probe_url
                .clone()
                .unwrap_or_else(|| without_secrets(url.clone())),
            gateway: Gateway::new(args.concurrency),
        })
    }

    /// Waits until the app accepts connections.
    pub async fn listening(&self) {
        let host = self.url.host_str().unwrap_or_default();
        let address = format!("{host}:{}", self.url.port_or_known_default().unwrap_or(0));
        let connect = async || timeout(CONNECT_TIMEOUT, TcpStream::connect(&address)).await?;
        if let Err(error) = connect().await {
            tracing::warn!(address, %error, "waiting for the app");
            while connect().await.is_err() {
                sleep(CONNECT_INTERVAL).await;
            }
        }
    }

    /// Dropping the future closes the connection.
    pub async fn post(&self, task: &v1::Task, hold_until: Instant) -> Reply {
        let Ok(suspect_slot) = timeout_at(hold_until, self.gateway.admit_suspect(task)).await
        else {
            return Reply::unavailable(
                "after a 502 or 503, tasks are sent again one at a time".into(),
            );
        };
        let is_suspect = suspect_slot.is_some();
        // The task is sent whatever the probe shows, so that a wrong probe URL stops nothing.
        let probe = match is_suspect || self.gateway.may_be_down() {
            true => Some(self.probe(task).await),
            false => None,
        };
        // The URL may contain a secret, and errors are stored.
        let (response, body) = match self
            .exchange(task)
            .await
            .map_err(reqwest::Error::without_url)
        {
            Ok(response) => response,
            Err(error) if error.is_connect() => {
                return Reply::Unreachable(Failure::from(error).error);
            }
            Err(error) => return Reply::Failed(error.into()),
        };
        let is_gateway_error = GATEWAY_ERRORS.contains(&response.status());
        self.gateway.record_response(task, is_gateway_error);
        let was_up = || probe.is_none_or(|it| it.is_ok_and(|it| is_from_app(&it, &response)));
        match reply(&response, body) {
            // With either header, the response is the app's own.
            Reply::Unavailable {
                reason,
                retry_after: None,
                pause: None,
            } if is_gateway_error && was_up() => {
                match self.gateway.record_crash(task, is_suspect) {
                    true => Reply::Failed(Failure::new(reason)),
                    false => Reply::unavailable(reason),
                }
            }
            reply => reply,
        }
    }

    async fn probe(&self, task: &v1::Task) -> reqwest::Result<Response> {
        let request = self.probe_client.head(self.probe_url.clone());
        request
            .timeout(within_timeout(task, PROBE_TIMEOUT))
            .send()
            .await
    }

    async fn exchange(&self, task: &v1::Task) -> reqwest::Result<(Response, Output)> {
        let mut request = self
            .client
            .post(self.url.clone())
            .body(task.payload.clone());
        // hyper omits it for an empty body, which some servers reject.
        request = request.header(reqwest::header::CONTENT_LENGTH, task.payload.len());
        for (name, value) in metadata::headers(task) {
            request = request.header(name, value);
        }
        let mut response = request.send().await?;
        let mut body = Output::default();
        while let Some(chunk) = response.chunk().await? {
            body.push(&chunk);
        }
        Ok((response, body))
    }
}

fn client(tls: ClientConfig, headers: HeaderMap) -> reqwest::Result<Client> {
    Client::builder()
        .tls_backend_preconfigured(tls)
        .user_agent(concat!("taskstore/", env!("CARGO_PKG_VERSION")))
        .default_headers(headers)
        .http1_only()
        .no_proxy()
        // A redirect to a login page would complete the task.
        .redirect(Policy::none())
        // On a reused connection, an app that has stopped looks like one that the task has crashed.
        .pool_max_idle_per_host(0)
        .connect_timeout(CONNECT_TIMEOUT)
        .build()
}

fn without_secrets(mut url: Url) -> Url {
    // These fail only for a URL that cannot have credentials.
    let _ = (url.set_username(""), url.set_password(None));
    url.set_query(None);
    url.set_fragment(None);
    url
}

fn reply(response: &Response, body: Output) -> Reply {
    let status = response.status();
    if status.is_success() {
        return Reply::Done(body);
    }
    let header = |name: &str| response.headers().get(name)?.to_str().ok();
    let retry_after = header(RETRY_AFTER.as_str()).and_then(|it| delay(it, SystemTime::now()));
    let mut summary = format!("HTTP {}", status.as_u16());
    if status.is_redirection()
        && let Some(Ok(target)) = header(LOCATION.as_str()).map(|it| response.url().join(it))
    {
        let target = without_secrets(target);
        summary += &format!(" to {:.LOCATION_CHARS_MAX$}", target.as_str());
    }
    let error = body.into_error(&summary);
    match status {
        StatusCode::TOO_MANY_REQUESTS
        | StatusCode::BAD_GATEWAY
        | StatusCode::SERVICE_UNAVAILABLE => Reply::Unavailable {
            reason: error,
            retry_after,
            pause: header(PAUSE_GROUP).map(str::to_owned),
        },
        StatusCode::UNPROCESSABLE_ENTITY => Reply::Failed(Failure {
            discard: true,
            ..Failure::new(error)
        }),
        _ => Reply::Failed(Failure {
            retry_after_ms: retry_after.map(duration::ms),
            ..Failure::new(error)
        }),
    }
}

fn tls(ca_file: Option<&Path>) -> anyhow::Result<ClientConfig> {
    let mut roots = RootCertStore::empty();
    match ca_file {
        None => roots.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned()),
        Some(file) => {
            let certificates: Result<Vec<_>, _> = CertificateDer::pem_file_iter(file)?.collect();
            roots.add_parsable_certificates(certificates?);
            ensure!(!roots.is_empty(), "{file:?} contains no CA certificate");
        }
    }
    let builder = ClientConfig::builder_with_provider(taskstore_wire::tls::crypto_provider());
    Ok(builder
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth())
}
