//! Renders the JSON argument that specifies what a member or a restore test restores.

use crds::destination::{Destination, Lineage};
use crds::standby::FollowSource;
use crds::time::RestoreUpto;
use serde_json::{Value, json};

use super::backup::{CREDENTIALS, ENCRYPTION_KEYS};

/// The argument of a standby.
pub fn follow_argument(follow: &FollowSource, lineage: &Lineage) -> String {
    let fields = json!({
        "clusterId": lineage.cluster_id,
        "incarnation": lineage.incarnation,
        "follow": true,
        "namespaces": follow.namespaces,
    });
    with_bucket(&follow.destination, fields)
}

/// The argument that allows a standby to take over from a new incarnation.
pub fn takeover_argument(bucket: &Destination) -> String {
    with_bucket(bucket, json!({}))
}

pub fn argument(
    from: &Destination,
    lineage: &Lineage,
    backup: Option<&str>,
    upto: &RestoreUpto,
) -> String {
    let time = upto.time.as_ref();
    let fields = json!({
        "clusterId": lineage.cluster_id,
        "incarnation": lineage.incarnation,
        "backup": backup,
        "uptoIndex": upto.index,
        "uptoTimeMs": time.map(|time| time.0.as_millisecond()),
    });
    with_bucket(from, fields)
}

/// Refers to credentials and keys by directory, so it contains no secrets.
fn with_bucket(from: &Destination, mut more: Value) -> String {
    let mut fields = json!({
        "url": from.url,
        "endpoint": from.endpoint,
        "region": from.region,
        "pathStyle": from.path_style,
        "account": from.account,
        "caBundle": from.ca_bundle,
        "credentials": from.credentials.as_ref().map(|_| CREDENTIALS),
        "encryptionKeys": from.encryption_keys.as_ref().map(|_| ENCRYPTION_KEYS),
    });
    if let Some((fields, more)) = fields.as_object_mut().zip(more.as_object_mut()) {
        fields.append(more);
        fields.retain(|_, value| !value.is_null());
    }
    fields.to_string()
}

#[cfg(test)]
mod tests {
    use crds::destination::SecretName;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;

    #[test]
    fn the_argument_names_the_bucket_and_contains_no_secret() {
        let lineage = Lineage {
            cluster_id: "lost".into(),
            incarnation: 4,
        };
        let mut from = Destination {
            url: "s3://bucket/team".into(),
            path_style: true,
            ..Destination::default()
        };
        let upto = RestoreUpto {
            index: None,
            time: Some(Time("2026-01-31T12:00:00Z".parse().expect("a time"))),
        };
        assert_eq!(
            argument(&from, &lineage, None, &upto),
            "{\"clusterId\":\"lost\",\"incarnation\":4,\"pathStyle\":true,\
             \"uptoTimeMs\":1769860800000,\"url\":\"s3://bucket/team\"}"
        );
        let secret = |name: &str| Some(SecretName { name: name.into() });
        from.credentials = secret("bucket");
        from.encryption_keys = secret("locks");
        let with_secrets = argument(&from, &lineage, Some("b"), &RestoreUpto::default());
        for expected in [
            "\"credentials\":\"backup\"",
            "\"encryptionKeys\":\"keys\"",
            "\"backup\":\"b\"",
        ] {
            assert!(with_secrets.contains(expected), "{with_secrets}");
        }
    }
}
