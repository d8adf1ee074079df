//! What the client commands share: their options, API calls and printing of responses.

use std::process::ExitCode;

use clap::{Args, Subcommand};
use prost::{Message, Name};
use serde_json::json;
use taskstore_api::{CallError, Method, Paged, TaskStoreClient, v1};
use taskstore_connection::Connection;
use tonic::Code;

use super::fields::typed::in_flag_terms;
use super::output::print_json_or;
use server::json::JsonMessage;
use server::protocol;

/// Lists shared flags after those of the subcommand.
const SHARED_FLAGS_ORDER: usize = 900;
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
    let mut error = error.clone();
    in_flag_terms(&mut error);
    eprintln!("{error}");
    if error.code == Code::Unimplemented && error.reason() == error.code.description() {
        eprintln!("The endpoint is not a TaskStore client port. The default client port is 7400.");
    }
}
