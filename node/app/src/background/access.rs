//! Closes the connections that may lack a client certificate when authorization is switched off.

use std::sync::Arc;

use server::net::tls::ClientTls;
use service::AccessRules;

/// Runs until the store is closed.
pub async fn run(mut rules: AccessRules, client_tls: Arc<ClientTls>) {
    while rules.wait_for(Option::is_some).await.is_ok()
        && rules.wait_for(Option::is_none).await.is_ok()
    {
        client_tls.close_optional_auth_connections();
    }
}
