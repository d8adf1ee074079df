//! `taskstore workflow`: reads and changes all steps of a workflow.

use clap::{Args, Subcommand};
use taskstore_api::v1;

use super::connection::Session;
use super::output::table::{fields, print_table};
use super::task::{state_name, state_parser};

#[derive(Debug, Subcommand)]
pub enum Action {
    /// Show a workflow's state and its steps, from the last to the first.
    Get {
        #[command(flatten)]
        workflow: Workflow,
        /// Only steps in these states.
        #[arg(long, value_delimiter = ',', ignore_case = true, value_parser = state_parser())]
        state: Vec<i32>,
        /// Only the steps that this one directly waits for.
        #[arg(long)]
        children: bool,
        /// Maximum number of steps to show.
        #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
        limit: u32,
    },
    /// Retry the dead-lettered and cancelled steps, so that the workflow resumes.
    Retry(Workflow),
    /// Cancel all unfinished steps.
    Cancel(Workflow),
    /// Delete all steps.
    Delete(Workflow),
}

#[derive(Debug, Args)]
pub struct Workflow {
    /// Id of any of its steps.
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    id: String,
}

pub async fn execute(store: &Session, action: Action) -> anyhow::Result<()> {
    let namespace = store.namespace.clone();
    let (action, workflow) = match action {
        Action::Get {
            workflow,
            state,
            children,
            limit,
        } => {
            let request = v1::GetWorkflowRequest {
                namespace,
                id: workflow.id,
                children,
                states: state,
                ..Default::default()
            };
            return get(store, request, limit).await;
        }
        Action::Retry(workflow) => (v1::Action::Run, workflow),
        Action::Cancel(workflow) => (v1::Action::Cancel, workflow),
        Action::Delete(workflow) => (v1::Action::Delete, workflow),
    };
    let request = v1::ActRequest {
        namespace,
        workflow: workflow.id,
        action: action.into(),
        ..Default::default()
    };
    Ok(store
        .call(request, |done| println!("{} changed", done.tasks))
        .await?)
}

async fn get(
    store: &Session,
    mut request: v1::GetWorkflowRequest,
    limit: u32,
) -> anyhow::Result<()> {
    let mut steps = Vec::new();
    let workflow = loop {
        request.page_size = (limit - steps.len() as u32).min(limits::PAGE_SIZE_MAX as u32);
        let mut page = store.client.get_workflow(request.clone()).await?;
        steps.append(&mut page.steps);
        if page.next_page_token.is_empty() || steps.len() == limit as usize {
            break v1::Workflow { steps, ..page };
        }
        request.page_token = page.next_page_token;
    };
    store.print_view(v1::View::Basic, &workflow, print);
    Ok(())
}

fn print(workflow: &v1::Workflow) {
    let counts = Vec::from_iter(
        workflow
            .counts
            .iter()
            .map(|it| format!("{} {}", it.steps, state_name(it.state))),
    );
    if !counts.is_empty() {
        println!("{}: {}", state_name(workflow.state), counts.join(", "));
    }
    let rows = workflow.steps.iter().map(|step| {
        let error = step.error.lines().next().unwrap_or_default().into();
        fields(&v1::Task {
            error,
            ..step.clone()
        })
    });
    print_table(rows, &["id", "queue", "kind", "state", "parent", "error"]);
    if !workflow.next_page_token.is_empty() {
        eprintln!("There are more steps; use --state or --limit.");
    }
}
