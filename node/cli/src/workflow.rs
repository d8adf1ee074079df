//! `taskstore workflow`: lists workflows, and reads or changes all steps of one.

use anyhow::bail;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use taskstore_api::v1::{self, TaskState, WorkflowStatus};

use super::connection::Session;
use super::output::escaped;
use super::output::table::{fields, print_table};
use super::task::{parser_of_states, state_name, state_parser};

const STATES: [TaskState; 4] = [
    TaskState::Running,
    TaskState::Completed,
    TaskState::Discarded,
    TaskState::Cancelled,
];

#[derive(Debug, Subcommand)]
pub enum Action {
    /// List workflows, newest first.
    List {
        /// Only workflows with these statuses. A failing one is unfinished, and has a retrying or dead-lettered step. A
        /// stuck one awaits a redrive, and a failed one cannot resume.
        #[arg(long, value_delimiter = ',', ignore_case = true, value_parser = status_parser())]
        status: Vec<i32>,
        /// Only workflows in these states. A discarded one has stopped at a dead letter.
        #[arg(long, value_delimiter = ',', ignore_case = true, value_parser = parser_of_states(STATES.into()))]
        state: Vec<i32>,
        /// Only workflows with a step in this group.
        #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
        group: Option<String>,
        /// Only workflows with a step that has all of these labels.
        #[arg(long, value_delimiter = ',')]
        label: Vec<String>,
        /// Maximum number of workflows to show.
        #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
        limit: u32,
    },
    /// Show a workflow's status, its failing step's error, and its steps from the last to the first.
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
    /// Stop the workflow, wait for its running steps, and then run its cleanup steps.
    Cancel(Workflow),
    /// Delete all steps of a workflow that has ended.
    Delete {
        #[command(flatten)]
        workflow: Workflow,
        /// Delete even a running or stuck workflow. Its cleanup steps do not run.
        #[arg(long)]
        force: bool,
    },
}

#[derive(Debug, Args)]
pub struct Workflow {
    /// Id of any of its steps.
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    id: String,
}

fn status_name(status: WorkflowStatus) -> String {
    let name = status.as_str_name();
    name.trim_start_matches("WORKFLOW_STATUS_").to_lowercase()
}

fn status_parser() -> impl TypedValueParser<Value = i32> {
    let statuses = || (1..).map_while(|number| WorkflowStatus::try_from(number).ok());
    let names = statuses().map(status_name).map(PossibleValue::new);
    PossibleValuesParser::new(names).map(move |name| {
        let status = statuses().find(|it| status_name(*it).eq_ignore_ascii_case(&name));
        i32::from(status.expect("the name is a possible value"))
    })
}

pub async fn execute(store: &Session, action: Action) -> anyhow::Result<()> {
    let namespace = store.namespace.clone();
    let (action, workflow, force) = match action {
        Action::List {
            status,
            state,
            group,
            label,
            limit,
        } => {
            let request = v1::ListWorkflowsRequest {
                namespace,
                statuses: status,
                group,
                labels: label,
                states: state,
                ..Default::default()
            };
            return list(store, request, limit).await;
        }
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
        Action::Retry(workflow) => (v1::Action::Run, workflow, false),
        Action::Cancel(workflow) => (v1::Action::Cancel, workflow, false),
        Action::Delete { workflow, force } => (v1::Action::Delete, workflow, force),
    };
    let request = v1::ActRequest {
        namespace,
        workflow: workflow.id.clone(),
        action: action.into(),
        force,
        ..Default::default()
    };
    let done = store.client.act(request).await?;
    store.print(&done, |done| println!("{} changed", done.tasks));
    if action == v1::Action::Run && done.tasks == 0 {
        check_resumed(store, workflow.id).await?;
    }
    Ok(())
}

async fn check_resumed(store: &Session, id: String) -> anyhow::Result<()> {
    let request = v1::GetWorkflowRequest {
        namespace: store.namespace.clone(),
        id,
        page_size: 1,
        ..Default::default()
    };
    // A caller may be allowed to retry a workflow, but not to read it.
    let state = store
        .client
        .get_workflow(request)
        .await
        .map(|it| it.state());
    if let Ok(TaskState::Cancelled | TaskState::Discarded) = state {
        bail!("the workflow cannot resume, because a step or its payload is gone; create it again");
    }
    Ok(())
}

async fn list(
    store: &Session,
    mut request: v1::ListWorkflowsRequest,
    limit: u32,
) -> anyhow::Result<()> {
    let mut workflows = Vec::new();
    let listed = loop {
        request.page_size = (limit - workflows.len() as u32).min(limits::PAGE_SIZE_MAX as u32);
        let mut page = store.client.list_workflows(request.clone()).await?;
        workflows.append(&mut page.workflows);
        if page.next_page_token.is_empty() || workflows.len() == limit as usize {
            break v1::ListWorkflowsResponse { workflows, ..page };
        }
        request.page_token = page.next_page_token;
    };
    store.print(&listed, print_list);
    Ok(())
}

fn print_list(listed: &v1::ListWorkflowsResponse) {
    if listed.workflows.is_empty() {
        return eprintln!("no workflows");
    }
    let rows = listed.workflows.iter().map(|workflow| {
        let error = workflow.failing_error.lines().next().unwrap_or_default();
        fields(&v1::ListedWorkflow {
            error: error.into(),
            ..workflow.clone()
        })
    });
    print_table(
        rows,
        &[
            "id",
            "queue",
            "status",
            "state",
            "created",
            "failing_step",
            "error",
        ],
    );
    if !listed.next_page_token.is_empty() {
        eprintln!("There may be more workflows; use --status or --limit.");
    }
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
        let status = status_name(workflow.status());
        println!("{status}: {}", counts.join(", "));
    }
    if !workflow.failing_step.is_empty() {
        let error = workflow.failing_error.lines().next().unwrap_or_default();
        let line = format!("step {} failed: {error}", workflow.failing_step);
        println!("{}", escaped(line.trim_end_matches([':', ' '])));
    }
    let rows = workflow.steps.iter().map(|step| {
        let error = step.error.lines().next().unwrap_or_default().into();
        fields(&v1::Task {
            error,
            ..step.clone()
        })
    });
    print_table(
        rows,
        &[
            "id",
            "queue",
            "kind",
            "state",
            "parent",
            "waits_with",
            "error",
        ],
    );
    if !workflow.next_page_token.is_empty() {
        eprintln!("There are more steps; use --state or --limit.");
    }
}
