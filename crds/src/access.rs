//! `spec.access` and `spec.defaultAccess`: authentication and authorization (RBAC). `taskstore dev --access` reads the
//! format of the former from a file.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Who has access without a rule in `spec.access`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DefaultAccess {
    Namespace,
    None,
    Open,
}

/// Authorization (RBAC) on the client port. A request is denied unless a rule allows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Access {
    /// Accepted audiences of ServiceAccount tokens, at most 8. Defaults to the cluster's `https://NAME.NAMESPACE.svc`.
    /// Mutable. In sidecar mode your containers get a token for the first audience, so changing it triggers a rolling
    /// update.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), inner(length(min = 1, max = 253)))]
    pub audiences: Vec<String>,

    /// Name of a Secret in the same namespace with static bearer tokens. Each key names a caller, and its value is a
    /// token of at least 32 characters. Edits to the Secret take effect within three minutes. Images that predate this
    /// field cannot start with it set. Optional. Mutable: triggers a rolling update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub tokens_secret_name: Option<String>,

    /// OpenID Connect provider for the `user` and `group` subjects. Optional. Mutable: takes effect within seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oidc: Option<OidcProvider>,

    /// Access rules, at most 256. Defaults to none, which denies every request. Mutable: takes effect within seconds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub rules: Vec<AccessRule>,

    /// Set to a new value, such as a date and a reason, to revoke token signing keys that the API server has rotated
    /// out. Otherwise they stay trusted for 24 hours. 1 to 64 characters. Optional. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub revoked: Option<String>,
}

/// An OpenID Connect provider. Members fetch its signing keys and verify its ID tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OidcProvider {
    /// The provider's `https` URL, exactly as in the tokens' `iss` claim. Required. Mutable.
    #[schemars(length(max = 253), regex(pattern = r"^https://[^\s/?#@][^\s?#@]*$"))]
    pub issuer: String,

    /// Audience that tokens must have, usually the client ID. Required. Mutable.
    #[schemars(length(min = 1, max = 253))]
    pub audience: String,

    /// Other accepted audiences, at most 8, such as the client ID of the CLI. Optional. Mutable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), inner(length(min = 1, max = 253)))]
    pub extra_audiences: Vec<String>,

    /// PEM bundle of CAs to trust in addition to the public ones, at most 64 KiB. Optional. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 65536))]
    pub ca_bundle: Option<String>,

    /// Top-level claim with the user's name. Defaults to `email`, which also requires `email_verified`. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub username_claim: Option<String>,

    /// Top-level claim with the user's groups. Defaults to `groups`. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub groups_claim: Option<String>,
}

/// Grants permissions to subjects. A rule with only `queues` covers no records, and one with only `keys` covers no
/// queues.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessRule {
    /// Subjects that the rule applies to, 1 to 64. Required. Mutable.
    #[schemars(length(min = 1, max = 64))]
    pub to: Vec<AccessCaller>,

    /// Permissions to grant: Create, Work, Read, Write, Manage or Monitor. Required. Mutable.
    #[schemars(length(min = 1, max = 6))]
    pub may: Vec<Permission>,

    /// Queue names, 1 to 64. A trailing `*` matches any suffix. Defaults to all queues, unless `keys` is set. Mutable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 64),
        inner(
            length(max = 64),
            regex(pattern = r"^(\*|[0-9A-Za-z_][0-9A-Za-z._-]*\*?)$")
        )
    )]
    pub queues: Vec<String>,

    /// Record keys, 1 to 64. A trailing `*` matches any suffix. Defaults to all keys, unless `queues` is set. Mutable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 64),
        inner(length(max = 513), regex(pattern = r"^(\*|[^*$][^*]*\*?)$"))
    )]
    pub keys: Vec<String>,

    /// Store namespaces (not Kubernetes namespaces), 1 to 64. A trailing `*` matches any suffix. Defaults to `default`.
    /// Mutable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 64),
        inner(
            length(max = 64),
            regex(pattern = r"^(\*|[0-9A-Za-z_][0-9A-Za-z._-]*\*?)$")
        )
    )]
    pub namespaces: Vec<String>,
}

/// A subject of an access rule. Set exactly one of `serviceAccount`, `token`, `certificate`, `user` and `group`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessCaller {
    /// Name of a ServiceAccount. Optional. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub service_account: Option<String>,

    /// Namespace of the ServiceAccount. Defaults to the cluster's namespace. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub namespace: Option<String>,

    /// Name of a static token: a key in the Secret `tokensSecretName`. Optional. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub token: Option<String>,

    /// Common name of a client certificate (mTLS) signed by a CA in `spec.tls.clientCaSecretName`. Optional. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub certificate: Option<String>,

    /// Name of a user of the `oidc` provider, by default an email address. Optional. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub user: Option<String>,

    /// Name of a group of the `oidc` provider. Optional. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub group: Option<String>,
}

/// A permission. `docs/access.md` lists the operations that each one covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Permission {
    Create,
    Work,
    Read,
    Write,
    Manage,
    Monitor,
}
