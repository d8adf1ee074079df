//! Keeps the Secret that clients mount up to date. A token that is there stays, so users can set their own, and a missing
//! one is generated.

use crds::{TaskStoreCluster, names};
use k8s_openapi::api::core::v1::Secret;
use kube::{Resource, ResourceExt};
use limits::TOKEN_CHARS_MIN;

use super::scope::Scope;
use super::writes::{create, replace};
use crate::error::{Error, Result};
use crate::observe::objects::owner;
use crate::resources::secret::{self, CA_CERTIFICATE, entry};
use crate::world::DefaultSecretProblem;
use crate::world::default_access::TOKENS;

/// `own_ca` is the bundle of the cluster's own CA. A lasting problem is no error, because the operator must still heal
/// the store.
pub async fn ensure(scope: &Scope<'_>, own_ca: String) -> Result<Option<DefaultSecretProblem>> {
    match write(scope, own_ca).await {
        Err(Error::NameTaken { .. }) => Ok(Some(DefaultSecretProblem::Foreign)),
        Err(error) if error.is_rejection() && !error.is_namespace_terminating() => {
            Ok(Some(DefaultSecretProblem::Rejected(error.to_string())))
        }
        written => written,
    }
}

async fn write(scope: &Scope<'_>, own_ca: String) -> Result<Option<DefaultSecretProblem>> {
    let read = async |name: &str| scope.namespace.get::<Secret>("get Secret", name).await;
    let found = read(&names::credentials_secret(scope.name())).await?;
    if found.as_ref().is_some_and(|it| is_foreign(scope, it)) {
        return Ok(Some(DefaultSecretProblem::Foreign));
    }
    let ca = match &scope.cluster.spec.tls.secret_name {
        None => Some(own_ca),
        Some(name) => read(name).await?.and_then(|it| entry(&it, CA_CERTIFICATE)),
    };
    let tokens = TOKENS.map(|token| {
        let kept = found.as_ref().and_then(|it| entry(it, token.key));
        (token.key, kept.unwrap_or_else(generate_token))
    });
    let wanted = secret::credentials(scope.cluster, ca.as_deref(), &tokens);
    match &found {
        None => create(scope, "create credentials", &wanted).await?,
        Some(found) => {
            let has_owner = scope.owner(found)? == owner(&wanted.metadata, scope.uid());
            if found.data != wanted.data || !has_owner {
                replace(scope, "update credentials", &found.metadata, wanted).await?;
            }
        }
    }
    let mut tokens = tokens.into_iter();
    let short = tokens.find(|(_, token)| token.trim().chars().count() < TOKEN_CHARS_MIN);
    Ok(short.map(|(key, _)| DefaultSecretProblem::ShortToken(key)))
}

/// A Secret that an earlier cluster of this name owns is not foreign: garbage collection is about to delete it.
fn is_foreign(scope: &Scope<'_>, found: &Secret) -> bool {
    let mut owners = found.owner_references().iter();
    !scope.is_labelled(&found.metadata)
        || owners.any(|it| it.controller == Some(true) && it.kind != TaskStoreCluster::kind(&()))
}

fn generate_token() -> String {
    let mut bytes = [0; 32];
    let random = taskstore_wire::tls::crypto_provider().secure_random;
    let filled = random.fill(&mut bytes);
    filled.expect("the operating system provides random bytes");
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
