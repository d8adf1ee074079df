//! Reacts when authorization is switched on or off. Enabling it rejects waiting claims, whose callers were never
//! authenticated. Disabling it closes connections that may lack a client certificate.

use std::sync::Arc;

use crate::app::ports::ClientGate;
use server::net::tls::ClientTls;
use service::AccessRules;

/// Runs until the store is closed.
pub async fn run(
    mut rules: AccessRules,
    gate: Arc<ClientGate>,
    client_tls: Option<Arc<ClientTls>>,
) {
    let mut had_rules = rules.borrow_and_update().is_some();
    while rules.changed().await.is_ok() {
        let has_rules = rules.borrow_and_update().is_some();
        match (had_rules, has_rules, &client_tls) {
            (false, true, _) => gate.reject_waiting_claims(),
            (true, false, Some(tls)) => tls.close_optional_auth_connections(),
            _ => {}
        }
        had_rules = has_rules;
    }
}
