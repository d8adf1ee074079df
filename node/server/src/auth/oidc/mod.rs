//! Identifies the user of an OpenID Connect ID token.

pub mod discovery;
mod keys;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::slice;

use serde_json::Value;

pub use self::keys::ProviderKeys;
use super::jwks::Key;
use super::jwt::{Jwt, TokenError};
use limits::OIDC_NAME_BYTES_MAX;
use state::model::{AccessPolicy, AccessRow, Caller, OidcProvider};

/// Returns the caller, and the Unix time in milliseconds until which the token is valid.
pub fn verify(
    token: Jwt,
    provider: &OidcProvider,
    keys: &[Key],
    policy: &AccessPolicy,
    now_ms: u64,
) -> Result<(Caller, u64), TokenError> {
    let keys = keys.iter().map(|key| (key, u64::MAX));
    let audiences = [
        slice::from_ref(&provider.audience),
        &provider.extra_audiences,
    ]
    .concat();
    let verified = token.verify(keys, &audiences, now_ms)?;
    let claims = &verified.claims;
    let is_name = |name: &&str| {
        (1..=OIDC_NAME_BYTES_MAX).contains(&name.len()) && !name.contains(char::is_control)
    };
    let name = claims[&provider.username_claim]
        .as_str()
        .filter(is_name)
        .ok_or(TokenError::NoUsername)?;
    if provider.username_claim == "email" {
        match &claims["email_verified"] {
            Value::Null => return Err(TokenError::NoEmailVerified),
            // Some providers send the flag as text.
            flag if *flag == true || *flag == "true" => {}
            _ => return Err(TokenError::UnverifiedEmail),
        }
    }
    let claimed = match &claims[&provider.groups_claim] {
        Value::Array(several) => several.as_slice(),
        one => slice::from_ref(one),
    };
    let mut claimed = BTreeSet::from_iter(claimed.iter().filter_map(Value::as_str));
    // A user may have hundreds of groups, and the caller is written to the log. So it keeps those that matter.
    let groups = policy.subjects().filter_map(|subject| match subject {
        Caller::Group(group) => claimed.take(group.as_str()).map(str::to_owned),
        _ => None,
    });
    Ok((
        Caller::User {
            name: name.to_owned(),
            groups: groups.collect(),
        },
        verified.expires_ms,
    ))
}

/// Says why no rule for a group can apply to an ID token, if it has no groups claim.
pub fn missing_groups(token: &Jwt, rules: &AccessRow) -> Option<String> {
    let provider = rules
        .oidc
        .as_ref()
        .filter(|it| it.issuer == token.issuer())?;
    let name = &provider.groups_claim;
    let has_group_rules = rules
        .access
        .subjects()
        .any(|it| matches!(it, Caller::Group(_)));
    if !has_group_rules || token.claim(name).is_some() {
        return None;
    }
    Some(
        match token.claim("_claim_names").and_then(|it| it.get(name)) {
            Some(_) => {
                "the user has too many groups, so the provider left them out of the token".into()
            }
            None => format!(
                "the token has no top-level claim {name:?}, so check the requested scopes and oidc.groupsClaim"
            ),
        },
    )
}
