//! Removes user data from the responses to callers who have `Monitor` but not `Read`.
//!
//! Requests for payloads and results, and searches in them or in errors, are denied before they get here.

use std::sync::Arc;

use taskstore_wire::v1;

use service::request::{LocalRequest, Request};
use state::model::{AccessRow, Caller, Name, Permission, ResourceKind, Scope};

const REDACTED: &str = "[redacted]";

/// The receiver of a response.
pub struct Viewer {
    pub rules: Arc<AccessRow>,
    caller: Caller,
    /// A workflow does not name its namespace.
    workflows_in: Option<Name>,
    pub has_redacted_tasks: bool,
}

impl Viewer {
    pub fn new(rules: Arc<AccessRow>, caller: Caller, request: &Request) -> Viewer {
        let workflows_in = match request {
            Request::Local(LocalRequest::ListWorkflows { list, .. }) => {
                Some(list.namespace.clone())
            }
            Request::Local(LocalRequest::Workflow { query, .. }) => Some(query.namespace.clone()),
            _ => None,
        };
        Viewer {
            rules,
            caller,
            workflows_in,
            has_redacted_tasks: false,
        }
    }

    fn may_read(&self, task: &v1::Task) -> bool {
        let names = Name::parse(&task.namespace)
            .ok()
            .zip(Name::parse(&task.queue).ok());
        names.is_some_and(|(namespace, queue)| {
            self.rules.access.may(
                &self.caller,
                Permission::Read,
                &Scope::Queue(namespace, queue),
            )
        })
    }

    /// A workflow's error may be from any queue that the caller can see.
    fn may_read_workflow_errors(&self) -> bool {
        self.workflows_in.as_ref().is_some_and(|namespace| {
            let queues = |permission| {
                self.rules.access.common(
                    &self.caller,
                    permission,
                    namespace,
                    ResourceKind::Queues,
                    "",
                )
            };
            let readable = queues(Permission::Read);
            !readable.is_empty() && readable == queues(Permission::Monitor)
        })
    }
}

pub trait Redact {
    fn redact(&mut self, viewer: &mut Viewer);
}

fn hide(text: &mut String) {
    if !text.is_empty() {
        *text = REDACTED.into();
    }
}

impl Redact for v1::Task {
    fn redact(&mut self, viewer: &mut Viewer) {
        if viewer.may_read(self) {
            return;
        }
        viewer.has_redacted_tasks = true;
        (self.payload, self.result, self.traceparent, self.tracestate) = Default::default();
        let earlier = self.errors.iter_mut().map(|error| &mut error.message);
        earlier
            .chain([&mut self.error, &mut self.progress])
            .for_each(hide);
    }
}

impl Redact for v1::ListResponse {
    fn redact(&mut self, viewer: &mut Viewer) {
        self.tasks.iter_mut().for_each(|task| task.redact(viewer));
    }
}

impl Redact for v1::Workflow {
    fn redact(&mut self, viewer: &mut Viewer) {
        let is_readable = |step: &v1::Task| step.id == self.failing_step && viewer.may_read(step);
        if !self.steps.iter().any(is_readable) && !viewer.may_read_workflow_errors() {
            hide(&mut self.failing_error);
        }
        self.steps.iter_mut().for_each(|task| task.redact(viewer));
    }
}

impl Redact for v1::ListWorkflowsResponse {
    fn redact(&mut self, viewer: &mut Viewer) {
        if !viewer.may_read_workflow_errors() {
            for workflow in &mut self.workflows {
                hide(&mut workflow.error);
                hide(&mut workflow.failing_error);
            }
        }
    }
}

macro_rules! without_user_data {
    ($($response:ident)+) => {$(
        impl Redact for v1::$response {
            fn redact(&mut self, _: &mut Viewer) {}
        }
    )+};
}

without_user_data! {
    CountResponse ListGroupsResponse ListMembersResponse ListNamespacesResponse ListQueuesResponse ListWorkersResponse
    Queue QueueStatsResponse
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::handlers::operations;
    use crate::protocol::{self, Kind, Message};

    fn add_fields(message: &Message, to: &mut BTreeSet<(&str, &str)>) {
        for field in message.fields {
            if to.insert((message.name, field.name))
                && let Kind::Message(inner) = field.kind
            {
                add_fields(protocol::at(inner), to);
            }
        }
    }

    #[test]
    fn every_field_that_monitor_reaches_has_been_reviewed() {
        let mut reached = BTreeSet::new();
        for operation in operations::all().filter(|it| it.permission == Permission::Monitor) {
            add_fields(operation.request, &mut reached);
            add_fields(operation.response, &mut reached);
        }
        let mut reviewed = BTreeSet::new();
        for line in include_str!("monitor-fields.txt")
            .lines()
            .filter(|line| !line.starts_with('#'))
        {
            let (message, fields) = line.split_once(": ").unwrap();
            reviewed.extend(
                fields
                    .split(' ')
                    .map(|field| (message, field.trim_start_matches('-'))),
            );
        }
        let changed = &reached ^ &reviewed;
        assert!(
            changed.is_empty(),
            "decide whether these reveal user data, and update monitor-fields.txt: {changed:?}"
        );
    }
}
