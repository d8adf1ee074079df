//! Writes a call to the audit log.

use super::Dispatcher;
use crate::audit::{AuditEntry, Sender};
use crate::error::Problem;
use crate::handlers::operations::Operation;
use crate::json::JsonMessage;

impl Dispatcher {
    pub(super) fn log_denial(&self, problem: &Problem, operation: Option<&Operation>) {
        let action = operation.map(|it| it.name.as_str());
        self.authenticator
            .denials
            .record(problem, action, || self.sender());
    }

    fn sender(&self) -> Sender {
        let client = || Some(self.caller().ok()??.1.to_string());
        Sender {
            caller: self.operator.as_deref().map(str::to_owned).or_else(client),
            address: self.connection.as_ref().map(|it| it.client.address),
        }
    }

    pub(super) fn begin_audit(
        &self,
        operation: &'static Operation,
        request: &[u8],
    ) -> Box<AuditEntry> {
        let without_payloads = JsonMessage::new(operation.request, request, false);
        Box::new(AuditEntry::new(
            self.sender(),
            &operation.name,
            without_payloads,
        ))
    }
}
