//! What the client commands share: connection options, API calls and printing of responses.

use std::net::Ipv6Addr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::anyhow;
use clap::{Args, Subcommand};
use prost::{Message, Name};
use serde_json::json;
use taskstore_api::{
    CallError, Endpoints, Identity, Method, Paged, Pem, TaskStoreClient, Trust, v1,
};
use tonic::Code;

use super::output::print_json_or;
use server::json::JsonMessage;
use server::protocol;

/// Lists shared flags after those of the subcommand.
const SHARED_FLAGS_ORDER: usize = 900;
const DEFAULT_PORT: u16 = 7400;
/// Long enough for a leader election, short enough for interactive use.
const DEADLINE: Duration = Duration::from_secs(10);
/// Long enough for a store that is just starting.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1_500);
pub const PAGE_SIZE: u32 = v1::bounds::LIST_PAGE_SIZE_MAX as u32;

#[derive(Debug, Clone, Args)]
pub struct ClientArgs<A: Subcommand> {
    #[command(flatten)]
    pub common: ClientOptions,
    #[command(subcommand)]
    pub action: A,
}

impl<A: Subcommand> ClientArgs<A> {
    pub async fn run(
        self,
        command: impl AsyncFnOnce(&Session, A) -> anyhow::Result<()>,
    ) -> anyhow::Result<ExitCode> {
        let command = async |store: &Session| command(store, self.action).await;
        self.common.run(command).await
    }
}

#[derive(Debug, Clone, Args)]
pub struct ClientOptions {
    /// Namespace of the queues, tasks and records.
    #[arg(
        long,
        short,
        global = true,
        display_order = SHARED_FLAGS_ORDER,
        default_value = "default",
        env = "TASKSTORE_NAMESPACE"
    )]
    pub namespace: String,
    /// Print the response as JSON, in the format of the HTTP API.
    #[arg(long, global = true, display_order = SHARED_FLAGS_ORDER)]
    pub json: bool,
    #[command(flatten, next_help_heading = "Connection options")]
    pub connection: Connection,
}

#[derive(Debug, Clone, Args)]
pub struct Connection {
    /// Client address of a member. Repeat the flag or separate addresses with commas.
    #[arg(
        long = "endpoint",
        value_name = "HOST:PORT",
        global = true,
        value_delimiter = ',',
        default_value = "127.0.0.1:7400",
        env = "TASKSTORE_ENDPOINTS"
    )]
    pub endpoints: Vec<String>,
    /// PEM file with the CA that signed the store's certificate. Enables TLS.
    #[arg(long, value_name = "FILE", global = true, env = "TASKSTORE_CA_FILE")]
    pub ca_file: Option<PathBuf>,
    /// Server name to verify in the store's certificate, if it differs from the endpoint's host.
    #[arg(
        long,
        value_name = "NAME",
        global = true,
        env = "TASKSTORE_SERVER_NAME"
    )]
    pub server_name: Option<String>,
    /// PEM file with the client certificate, for mutual TLS.
    #[arg(
        long,
        value_name = "FILE",
        global = true,
        env = "TASKSTORE_CERTIFICATE_FILE"
    )]
    pub certificate_file: Option<PathBuf>,
    /// PEM file with the private key of the client certificate.
    #[arg(long, value_name = "FILE", global = true, env = "TASKSTORE_KEY_FILE")]
    pub key_file: Option<PathBuf>,
    /// File with a bearer token. The token is sent only over TLS or to a loopback address.
    #[arg(long, value_name = "FILE", global = true, env = "TASKSTORE_TOKEN_FILE")]
    pub token_file: Option<PathBuf>,
}

impl Connection {
    pub async fn client(&self) -> anyhow::Result<TaskStoreClient> {
        let endpoints = self.reachable_endpoints().await?;
        let mut client = TaskStoreClient::connect(&endpoints)?.with_deadline(DEADLINE);
        if let Some(file) = &self.token_file {
            client = client.with_token_file(file);
        }
        Ok(client)
    }

    /// Fails with a hint if no member accepts a connection.
    pub async fn reachable_endpoints(&self) -> anyhow::Result<Endpoints> {
        let endpoints = self.endpoints()?;
        let reached = endpoints.reach(CONNECT_TIMEOUT).await;
        reached.map_err(|error| {
            anyhow!(
                "{error}\nStart a store with `taskstore dev`, or set --endpoint. A store with TLS also \
                 needs --ca-file."
            )
        })?;
        Ok(endpoints)
    }

    pub fn endpoints(&self) -> anyhow::Result<Endpoints> {
        let identity = match (&self.certificate_file, &self.key_file) {
            (None, None) => None,
            (Some(certificate), Some(key)) => Some(Identity {
                certificate: Pem::File(certificate.clone()),
                key: Pem::File(key.clone()),
            }),
            _ => anyhow::bail!("--certificate-file and --key-file must be used together"),
        };
        let trust = match &self.ca_file {
            None if identity.is_some() => {
                anyhow::bail!("--certificate-file requires --ca-file, which enables TLS")
            }
            None => Trust::Plain,
            Some(file) => Trust::Tls {
                ca: Pem::File(file.clone()),
                server_name: self.server_name.clone(),
                identity,
            },
        };
        let is_plain = matches!(trust, Trust::Plain);
        let addresses = self.endpoints.iter();
        let addresses = addresses.map(|endpoint| address(endpoint, is_plain));
        Ok(Endpoints {
            addresses: addresses.collect::<anyhow::Result<_>>()?,
            trust,
        })
    }
}

/// A connected client, with the namespace and the output format.
pub struct Session {
    pub client: TaskStoreClient,
    pub namespace: String,
    pub is_json: bool,
}

impl ClientOptions {
    pub async fn session(&self) -> anyhow::Result<Session> {
        Ok(Session {
            client: self.connection.client().await?,
            namespace: self.namespace.clone(),
            is_json: self.json,
        })
    }

    /// Connects and runs a command. Exits with 1 if the store rejects a request. Only text output includes the error's
    /// context.
    pub async fn run(
        &self,
        command: impl AsyncFnOnce(&Session) -> anyhow::Result<()>,
    ) -> anyhow::Result<ExitCode> {
        let Err(error) = command(&self.session().await?).await else {
            return Ok(ExitCode::SUCCESS);
        };
        let has_context = !self.json && error.chain().len() > 1;
        match error.downcast_ref::<CallError>() {
            Some(rejection) if !has_context => {
                print_error(rejection, self.json);
                Ok(ExitCode::FAILURE)
            }
            _ => Err(error),
        }
    }
}

impl Session {
    /// Prints a response as JSON, or else with `text`.
    pub fn print<M: Message + Name>(&self, response: &M, text: impl FnOnce(&M)) {
        self.print_view(v1::View::Full, response, text);
    }

    /// Like `print`. In the basic view, the JSON omits payloads and results.
    pub fn print_view<M: Message + Name>(
        &self,
        view: v1::View,
        response: &M,
        text: impl FnOnce(&M),
    ) {
        let (encoded, is_full) = (response.encode_to_vec(), view == v1::View::Full);
        let shown = JsonMessage::new(protocol::message(M::NAME), &encoded, is_full);
        print_json_or(self.is_json, &shown, || text(response));
    }

    /// Prints one line per change, or `after` as JSON.
    pub fn print_changes<M: Message + Name>(&self, name: &str, after: &M, changes: &[String]) {
        self.print(after, |_| match changes {
            [] => println!("{name}: unchanged"),
            _ => changes.iter().for_each(|it| println!("{name}: {it}")),
        });
    }

    pub async fn call<Q: Method>(
        &self,
        request: Q,
        text: impl FnOnce(&Q::Answer),
    ) -> Result<(), CallError> {
        self.print(&self.client.call(request).await?, text);
        Ok(())
    }

    /// Prints all pages: JSON page by page, text all at once. `what` names the items if there are none.
    pub async fn list<Q: Paged, T>(
        &self,
        request: Q,
        items: impl Fn(Q::Answer) -> Vec<T>,
        what: &str,
        text: impl FnOnce(&[T]),
    ) -> Result<(), CallError> {
        let mut all = Vec::new();
        let read = |page| match self.is_json {
            true => self.print(&page, |_| {}),
            false => all.extend(items(page)),
        };
        self.client.pages(request, read).await?;
        match all.is_empty() {
            _ if self.is_json => {}
            true => eprintln!("no {what}"),
            false => text(&all),
        }
        Ok(())
    }

    pub async fn set_paused(&self, queue: &str, is_paused: bool) -> Result<v1::Queue, CallError> {
        let (namespace, queue) = (self.namespace.clone(), queue.to_owned());
        if is_paused {
            let pause = v1::PauseQueueRequest { namespace, queue };
            return self.client.pause_queue(pause).await;
        }
        let resume = v1::ResumeQueueRequest { namespace, queue };
        self.client.resume_queue(resume).await
    }

    /// Returns a request that lists the queues with this name prefix.
    pub fn queues(&self, prefix: &str) -> v1::ListQueuesRequest {
        v1::ListQueuesRequest {
            namespace: self.namespace.clone(),
            prefix: prefix.to_owned(),
            page_size: PAGE_SIZE,
            ..Default::default()
        }
    }
}

pub fn print_error(error: &CallError, is_json: bool) {
    if is_json {
        let mut problem = json!({ "reason": error.reason(), "detail": error.message });
        for (name, value) in &error.facts {
            problem[name] = value.as_str().into();
        }
        eprintln!("{problem:#}");
        return;
    }
    eprintln!("{error}");
    if error.code == Code::Unimplemented && error.reason() == error.code.description() {
        eprintln!("The endpoint is not a TaskStore client port. The default client port is 7400.");
    }
}

/// Normalizes an endpoint to `host:port`. Accepts a URL, or a host without a port.
fn address(endpoint: &str, is_plain: bool) -> anyhow::Result<String> {
    let (scheme, host) = endpoint.split_once("://").unwrap_or(("", endpoint));
    let host = host.trim_end_matches('/');
    match (scheme, is_plain) {
        ("", _) | ("http", true) | ("https", false) => {}
        ("https", true) => anyhow::bail!("{endpoint} uses TLS and requires --ca-file"),
        ("http", false) => anyhow::bail!("{endpoint} does not use TLS, but --ca-file is set"),
        _ => anyhow::bail!("the endpoint {endpoint} must be host:port"),
    }
    if host.parse::<Ipv6Addr>().is_ok() {
        return Ok(format!("[{host}]:{DEFAULT_PORT}"));
    }
    let (name, port) = match host.rsplit_once(':') {
        Some((name, port)) if !host.ends_with(']') => (name, port.parse().ok()),
        _ => (host, Some(DEFAULT_PORT)),
    };
    match port {
        Some(port) if !name.is_empty() && !name.contains('/') => Ok(format!("{name}:{port}")),
        _ => anyhow::bail!("the endpoint {endpoint} must be host:port"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_may_be_a_url_or_omit_the_port() {
        for (endpoint, expected) in [
            ("127.0.0.1:7400", "127.0.0.1:7400"),
            ("localhost", "localhost:7400"),
            ("http://localhost:7500/", "localhost:7500"),
            ("::1", "[::1]:7400"),
            ("[::1]", "[::1]:7400"),
            ("[::1]:7500", "[::1]:7500"),
        ] {
            assert_eq!(address(endpoint, true).unwrap(), expected);
        }
        assert_eq!(
            address("https://store.shop.svc", false).unwrap(),
            "store.shop.svc:7400"
        );
        for (endpoint, is_plain, expected) in [
            ("", true, "must be host:port"),
            (":7400", true, "must be host:port"),
            ("host:seven", true, "must be host:port"),
            ("host/path", true, "must be host:port"),
            ("ftp://host", true, "must be host:port"),
            ("https://host", true, "--ca-file"),
            ("http://host", false, "does not use TLS"),
        ] {
            let error = address(endpoint, is_plain).unwrap_err().to_string();
            assert!(error.contains(expected), "{endpoint}: {error}");
        }
    }
}
