//! The commands that talk to a store: where it is, and how they print what it answers.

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

use super::output::tell;
use server::json::Shown;
use server::protocol;

/// The place in the help of the options that all actions share: behind those of the action.
const LAST: usize = 900;
/// Client port of a member, if an endpoint names none.
const PORT: u16 = 7400;
/// Longest wait for an answer: long enough for an election, short enough for a person.
const DEADLINE: Duration = Duration::from_secs(10);
/// How long a store may be unreachable: long enough for one that just starts.
const REACH_PATIENCE: Duration = Duration::from_millis(1_500);
/// Items in one page of a list.
pub const PAGE_SIZE: u32 = v1::bounds::LIST_PAGE_SIZE_MAX as u32;

/// The arguments of a command that does one of several things in a store.
#[derive(Debug, Clone, Args)]
pub struct ClientArgs<A: Subcommand> {
    #[command(flatten)]
    pub common: ClientOptions,
    #[command(subcommand)]
    pub action: A,
}

impl<A: Subcommand> ClientArgs<A> {
    /// Runs the action. The exit code is 1 if the store refuses it.
    pub async fn run(
        self,
        act: impl AsyncFnOnce(&Session, A) -> anyhow::Result<()>,
    ) -> anyhow::Result<ExitCode> {
        let act = async |store: &Session| act(store, self.action).await;
        self.common.run(act).await
    }
}

/// Options that the commands for tasks, queues and records share.
#[derive(Debug, Clone, Args)]
pub struct ClientOptions {
    /// Namespace of the queues, tasks and records.
    #[arg(
        long,
        short,
        global = true,
        display_order = LAST,
        default_value = "default",
        env = "TASKSTORE_NAMESPACE"
    )]
    pub namespace: String,
    /// Prints the answer in the JSON format of the HTTP API.
    #[arg(long, global = true, display_order = LAST)]
    pub json: bool,
    #[command(flatten, next_help_heading = "Connection options")]
    pub connection: Connection,
}

/// How to reach a store.
#[derive(Debug, Clone, Args)]
pub struct Connection {
    /// Client port of a member. May be given more than once, or separated by commas.
    #[arg(
        long = "endpoint",
        value_name = "HOST:PORT",
        global = true,
        value_delimiter = ',',
        default_value = "127.0.0.1:7400",
        env = "TASKSTORE_ENDPOINTS"
    )]
    pub endpoints: Vec<String>,
    /// File with the CA that signed the store's certificate, in PEM. Without it TLS is not used.
    #[arg(long, value_name = "FILE", global = true, env = "TASKSTORE_CA_FILE")]
    pub ca_file: Option<PathBuf>,
    /// The name in the store's certificate, if it is not the endpoint's host.
    #[arg(
        long,
        value_name = "NAME",
        global = true,
        env = "TASKSTORE_SERVER_NAME"
    )]
    pub server_name: Option<String>,
    /// File with your certificate, in PEM, for a store that requires client certificates.
    #[arg(
        long,
        value_name = "FILE",
        global = true,
        env = "TASKSTORE_CERTIFICATE_FILE"
    )]
    pub certificate_file: Option<PathBuf>,
    /// File with the key of your certificate, in PEM.
    #[arg(long, value_name = "FILE", global = true, env = "TASKSTORE_KEY_FILE")]
    pub key_file: Option<PathBuf>,
    /// File with your token, for a store with rules of who may do what. The token is only sent with TLS, or to this
    /// machine.
    #[arg(long, value_name = "FILE", global = true, env = "TASKSTORE_TOKEN_FILE")]
    pub token_file: Option<PathBuf>,
}

impl Connection {
    /// Returns a client of the store. If no member can be reached, the error says what to do.
    pub async fn client(&self) -> anyhow::Result<TaskStoreClient> {
        let endpoints = self.endpoints()?;
        let mut client = TaskStoreClient::connect(&endpoints)?.with_deadline(DEADLINE);
        if let Some(file) = &self.token_file {
            client = client.with_token_file(file);
        }
        let reached = endpoints.reach(REACH_PATIENCE).await;
        reached.map_err(|error| {
            anyhow!(
                "{error}\nStart a store with `taskstore dev`, or name yours with --endpoint; a store with TLS \
                 needs --ca-file, too."
            )
        })?;
        Ok(client)
    }

    pub fn endpoints(&self) -> anyhow::Result<Endpoints> {
        let identity = match (&self.certificate_file, &self.key_file) {
            (None, None) => None,
            (Some(certificate), Some(key)) => Some(Identity {
                certificate: Pem::File(certificate.clone()),
                key: Pem::File(key.clone()),
            }),
            _ => anyhow::bail!("a certificate file and its key file must be given together"),
        };
        let trust = match &self.ca_file {
            None if identity.is_some() => {
                anyhow::bail!("a certificate file needs a CA file: without it there is no TLS")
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

/// A store, and how its answers are printed.
pub struct Session {
    pub client: TaskStoreClient,
    pub namespace: String,
    /// Whether programs read the output, and not people.
    pub is_json: bool,
}

impl ClientOptions {
    /// Connects to the store. If no member can be reached, the error says what to do.
    pub async fn session(&self) -> anyhow::Result<Session> {
        Ok(Session {
            client: self.connection.client().await?,
            namespace: self.namespace.clone(),
            is_json: self.json,
        })
    }

    /// Connects and runs a command. The exit code is 1 if the store refuses. For people, an error may say more than
    /// what the store has refused.
    pub async fn run(
        &self,
        act: impl AsyncFnOnce(&Session) -> anyhow::Result<()>,
    ) -> anyhow::Result<ExitCode> {
        let Err(error) = act(&self.session().await?).await else {
            return Ok(ExitCode::SUCCESS);
        };
        let says_more = !self.json && error.chain().len() > 1;
        match error.downcast_ref::<CallError>() {
            Some(refusal) if !says_more => {
                print_error(refusal, self.json);
                Ok(ExitCode::FAILURE)
            }
            _ => Err(error),
        }
    }
}

impl Session {
    /// Prints an answer: as the HTTP API's JSON for programs, or as `text` does for people.
    pub fn tell<M: Message + Name>(&self, answer: &M, text: impl FnOnce(&M)) {
        self.print_view(v1::View::Full, answer, text);
    }

    /// Prints an answer as `tell` does. The JSON of the basic view has no payloads and results.
    pub fn tell_in<M: Message + Name>(&self, view: v1::View, answer: &M, text: impl FnOnce(&M)) {
        let (encoded, is_full) = (answer.encode_to_vec(), view == v1::View::Full);
        let shown = Shown::new(protocol::message(M::NAME), &encoded, is_full);
        tell(self.is_json, &shown, || text(answer));
    }

    /// Prints each change to something with a name, which now is as in `after`.
    pub fn tell_changes<M: Message + Name>(&self, name: &str, after: &M, changes: &[String]) {
        self.print(after, |_| match changes {
            [] => println!("{name}: unchanged"),
            _ => changes
                .iter()
                .for_each(|change| println!("{name}: {change}")),
        });
    }

    /// Makes a call and prints its answer.
    pub async fn ask<Q: Method>(
        &self,
        request: Q,
        text: impl FnOnce(&Q::Answer),
    ) -> Result<(), CallError> {
        self.print(&self.client.call(request).await?, text);
        Ok(())
    }

    /// Prints all pages of a list: as they come for programs, and all `items` together for people. `what` names them.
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

    /// Pauses a queue or ends its pause. Returns the queue as it then is.
    pub async fn set_paused(&self, queue: &str, is_paused: bool) -> Result<v1::Queue, CallError> {
        let (namespace, queue) = (self.namespace.clone(), queue.to_owned());
        if is_paused {
            let pause = v1::PauseQueueRequest { namespace, queue };
            return self.client.pause_queue(pause).await;
        }
        let resume = v1::ResumeQueueRequest { namespace, queue };
        self.client.resume_queue(resume).await
    }

    /// Returns the request for all queues whose names begin with `prefix`.
    pub fn queues(&self, prefix: &str) -> v1::ListQueuesRequest {
        v1::ListQueuesRequest {
            namespace: self.namespace.clone(),
            prefix: prefix.to_owned(),
            page_size: PAGE_SIZE,
            ..Default::default()
        }
    }
}

/// Prints what the store has refused, beside the output.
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
        eprintln!("Nothing of a store answers there. Its port for clients is 7400 by default.");
    }
}

/// Returns the `host:port` of an endpoint, which people also write as a URL or without the port.
fn address(endpoint: &str, is_plain: bool) -> anyhow::Result<String> {
    let (scheme, host) = endpoint.split_once("://").unwrap_or(("", endpoint));
    let host = host.trim_end_matches('/');
    match (scheme, is_plain) {
        ("", _) | ("http", true) | ("https", false) => {}
        ("https", true) => anyhow::bail!("{endpoint} needs the store's CA: give it with --ca-file"),
        ("http", false) => anyhow::bail!("{endpoint} has no TLS, but a CA file is given"),
        _ => anyhow::bail!("the endpoint {endpoint} must be host:port"),
    }
    if host.parse::<Ipv6Addr>().is_ok() {
        return Ok(format!("[{host}]:{PORT}"));
    }
    let (name, port) = match host.rsplit_once(':') {
        Some((name, port)) if !host.ends_with(']') => (name, port.parse().ok()),
        _ => (host, Some(PORT)),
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
    fn an_endpoint_is_read_as_people_write_it() {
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
        for (endpoint, is_plain, said) in [
            ("", true, "must be host:port"),
            (":7400", true, "must be host:port"),
            ("host:seven", true, "must be host:port"),
            ("host/path", true, "must be host:port"),
            ("ftp://host", true, "must be host:port"),
            ("https://host", true, "--ca-file"),
            ("http://host", false, "has no TLS"),
        ] {
            let refused = address(endpoint, is_plain).unwrap_err().to_string();
            assert!(refused.contains(said), "{endpoint}: {refused}");
        }
    }
}
