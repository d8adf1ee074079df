//! Test cases that the CEL and Rust rules must agree on. This crate's tests run them against the Rust rules, and an e2e
//! test runs them against a real API server.

mod autoscaling;
mod members;

use serde_json::{Value, json};

/// An object to send, and the expected verdict.
pub struct Case {
    pub name: &'static str,
    /// The object before an update. `None` for a create.
    pub old: Option<Value>,
    pub new: Value,
    pub verdict: Verdict,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Accepted,
    /// Rejected by one of our rules, with a message that contains `message`.
    Rejected {
        field: &'static str,
        message: &'static str,
    },
    /// The schema's types and limits reject this field.
    OutOfSchema(&'static str),
    /// Accepted by the API server, which cannot check this rule, and rejected by the operator.
    RejectedByOperator {
        field: &'static str,
        message: &'static str,
    },
}

impl Verdict {
    /// `rejection` is the API server's error message, or `None` if it accepted the object.
    pub fn is_met_by(self, rejection: Option<&str>) -> bool {
        let last = |field: &'static str| field.rsplit('.').next().unwrap_or(field);
        match (self, rejection) {
            (Accepted | RejectedByOperator { .. }, None) => true,
            (Rejected { field, message }, Some(text)) => {
                text.contains(message) && text.contains(last(field))
            }
            (OutOfSchema(field), Some(text)) => text.contains(last(field)),
            _ => false,
        }
    }
}

use Verdict::{Accepted, OutOfSchema, Rejected, RejectedByOperator};

pub(super) fn rejected(field: &'static str, message: &'static str) -> Verdict {
    Rejected { field, message }
}

/// Returns every case. The objects have no namespace; the caller sets it.
pub fn cases() -> Vec<Case> {
    let mut cases = creates();
    cases.extend(changes());
    cases.extend(backups());
    cases.extend(amounts());
    cases.extend(quotas());
    cases.extend(autoscaling::cases());
    cases.extend(members::cases());
    cases
}

fn creates() -> Vec<Case> {
    let name = |message| rejected("metadata.name", message);
    let replicas = rejected("spec.replicas", "must be 1, 3, 5 or 7");
    let size = rejected(
        "spec.storage.size",
        "at least twice storage.logBudget plus 512Mi",
    );
    let budget = rejected("spec.storage.logBudget", "at least 256Mi");
    let secret = rejected("spec.tls.secretName", "a Secret that the operator manages");
    let after = rejected("spec.replacement.after", "from 10s to 24h");
    let per_hour = rejected("spec.replacement.maxPerHour", "between 1 and 10");
    vec![
        create("an empty spec", json!({}), Accepted),
        create("one replica", json!({"replicas": 1}), Accepted),
        create(
            "a template with fields of a pod that the schema does not list",
            json!({"template": {
                "metadata": {"labels": {"team": "blue"}},
                "spec": {"containers": [{"name": "app", "image": "app:1"}]},
            }}),
            Accepted,
        ),
        create(
            "a template without a pod",
            json!({"template": {"metadata": {"labels": {"team": "blue"}}}}),
            OutOfSchema("spec.template.spec"),
        ),
        create(
            "access rules",
            json!({"access": {"tokensSecretName": "tokens", "rules": [
                {"to": [{"serviceAccount": "web", "namespace": "shop"}], "may": ["Create", "Read"],
                 "queues": ["mail", "reports-*"]},
                {"to": [{"token": "on-call"}, {"certificate": "mailer"}], "may": ["Read", "Write"],
                 "keys": ["sessions/*"], "namespaces": ["default"]},
            ]}}),
            Accepted,
        ),
        create("access without rules", json!({"access": {}}), Accepted),
        create("an open store", json!({"defaultAccess": "Open"}), Accepted),
        create(
            "access rules beside the default access",
            json!({"defaultAccess": "Namespace", "access": {}}),
            Accepted,
        ),
        create(
            "access rules in an open store",
            json!({"defaultAccess": "Open", "access": {}}),
            rejected("spec.defaultAccess", "must not be Open"),
        ),
        create(
            "a wildcard inside a queue name",
            json!({"access": {"rules": [{"to": [{"token": "a"}], "may": ["Read"], "queues": ["a*b"]}]}}),
            OutOfSchema("spec.access.rules[0].queues"),
        ),
        create(
            "an empty list of queues",
            json!({"access": {"rules": [{"to": [{"token": "a"}], "may": ["Read"], "queues": []}]}}),
            OutOfSchema("spec.access.rules[0].queues"),
        ),
        create(
            "a subject with two identities",
            json!({"access": {"rules": [{"to": [{"token": "a", "certificate": "b"}], "may": ["Read"]}]}}),
            OutOfSchema("spec.access.rules[0].to"),
        ),
        create(
            "access rules in sidecar mode",
            json!({"access": {}, "template": {"spec": {"containers": [{"name": "app", "image": "app:1"}]}}}),
            Accepted,
        ),
        create("seven replicas", json!({"replicas": 7}), Accepted),
        create("two replicas", json!({"replicas": 2}), replicas),
        create("four replicas", json!({"replicas": 4}), replicas),
        create(
            "no replicas",
            json!({"replicas": 0}),
            rejected("spec.replicas", "set spec.hibernated to true"),
        ),
        create("nine replicas", json!({"replicas": 9}), replicas),
        create(
            "a negative number of replicas",
            json!({"replicas": -3}),
            replicas,
        ),
        create(
            "replicas as free text",
            json!({"replicas": "three"}),
            OutOfSchema("spec.replicas"),
        ),
        create(
            "an unknown pull policy",
            json!({"imagePullPolicy": "Sometimes"}),
            OutOfSchema("spec.imagePullPolicy"),
        ),
        create(
            "an image with a space",
            json!({"image": "task store:1"}),
            OutOfSchema("spec.image"),
        ),
        create(
            "a storage size in bytes as a number",
            json!({"storage": {"size": 10_737_418_240_u64}}),
            Accepted,
        ),
        create(
            "a storage size that is not a quantity",
            json!({"storage": {"size": "10 gigs"}}),
            size,
        ),
        create(
            "a negative storage size",
            json!({"storage": {"size": "-10Gi"}}),
            size,
        ),
        create(
            "a storage size just large enough",
            json!({"storage": {"size": "2560Mi"}}),
            Accepted,
        ),
        create(
            "a storage size without room for snapshots",
            json!({"storage": {"size": "2500Mi"}}),
            size,
        ),
        create(
            "the smallest log budget",
            json!({"storage": {"size": "1Gi", "logBudget": "256Mi"}}),
            Accepted,
        ),
        create(
            "a log budget below the minimum",
            json!({"storage": {"logBudget": "255Mi"}}),
            budget,
        ),
        create(
            "a log budget that is not a quantity",
            json!({"storage": {"logBudget": "lots"}}),
            budget,
        ),
        create(
            "an unknown access mode",
            json!({"storage": {"accessMode": "ReadWriteMany"}}),
            OutOfSchema("spec.storage.accessMode"),
        ),
        create(
            "volumes deleted with the cluster",
            json!({"storage": {"whenDeleted": "Delete", "whenScaled": "Delete"}}),
            Accepted,
        ),
        create(
            "an unknown volume policy",
            json!({"storage": {"whenDeleted": "Maybe"}}),
            OutOfSchema("spec.storage.whenDeleted"),
        ),
        create(
            "a user's certificate",
            json!({"tls": {"secretName": "web-certificate"}}),
            Accepted,
        ),
        create(
            "a user's certificate that is named after the cluster",
            json!({"tls": {"secretName": "case-web-tls"}}),
            Accepted,
        ),
        create(
            "the CA's own Secret as certificate",
            json!({"tls": {"secretName": "case-ca"}}),
            secret,
        ),
        create(
            "a member's Secret as certificate",
            json!({"tls": {"secretName": "case-1-3-tls"}}),
            secret,
        ),
        create(
            "the client port's own Secret as certificate",
            json!({"tls": {"secretName": "case-client-tls"}}),
            secret,
        ),
        create(
            "a client CA from the server certificate's Secret",
            json!({"tls": {"secretName": "web", "clientCaSecretName": "web"}}),
            Accepted,
        ),
        create(
            "an empty client CA Secret name",
            json!({"tls": {"clientCaSecretName": ""}}),
            OutOfSchema("spec.tls.clientCaSecretName"),
        ),
        create(
            "an empty CA rotation value",
            json!({"tls": {"rotate": ""}}),
            OutOfSchema("spec.tls.rotate"),
        ),
        create(
            "required spread with tolerations",
            json!({"scheduling": {"spread": "Required", "tolerations": [{"key": "disk", "operator": "Exists"}]}}),
            Accepted,
        ),
        create(
            "an unknown spread",
            json!({"scheduling": {"spread": "Loose"}}),
            OutOfSchema("spec.scheduling.spread"),
        ),
        create(
            "the shortest and most frequent replacement",
            json!({"replacement": {"after": "10s", "maxPerHour": 10}}),
            Accepted,
        ),
        create(
            "the longest replacement delay",
            json!({"replacement": {"after": "23h59m60s"}}),
            Accepted,
        ),
        create(
            "a replacement too soon",
            json!({"replacement": {"after": "9s"}}),
            after,
        ),
        create(
            "a replacement too late",
            json!({"replacement": {"after": "24h1s"}}),
            after,
        ),
        create(
            "an empty replacement delay",
            json!({"replacement": {"after": ""}}),
            after,
        ),
        create(
            "a replacement after a time as free text",
            json!({"replacement": {"after": "five minutes"}}),
            after,
        ),
        create(
            "a replacement after a time in milliseconds",
            json!({"replacement": {"after": "60000ms"}}),
            after,
        ),
        create(
            "zero replacements per hour",
            json!({"replacement": {"maxPerHour": 0}}),
            per_hour,
        ),
        create(
            "too many replacements per hour",
            json!({"replacement": {"maxPerHour": 11}}),
            per_hour,
        ),
        create(
            "paused as free text",
            json!({"paused": "yes"}),
            OutOfSchema("spec.paused"),
        ),
        Case {
            name: "the longest name",
            old: None,
            new: object(&"n".repeat(46), json!({})),
            verdict: Accepted,
        },
        Case {
            name: "a name too long",
            old: None,
            new: object(&"n".repeat(47), json!({})),
            verdict: name("at most 46 characters"),
        },
        Case {
            name: "a name with a dot",
            old: None,
            new: object("tasks.shop", json!({})),
            verdict: name("DNS label"),
        },
        Case {
            name: "a name that starts with a digit",
            old: None,
            new: object("1st", json!({})),
            verdict: name("starts with a letter"),
        },
        Case {
            name: "a name that another cluster's Service may have",
            old: None,
            new: object("shop-peers", json!({})),
            verdict: name("-peers"),
        },
    ]
}

fn changes() -> Vec<Case> {
    let shrunk = rejected("spec.storage.size", "cannot be decreased");
    let mode = rejected("spec.storage.accessMode", "is immutable");
    let budget = rejected("spec.storage.logBudget", "is immutable");
    let replicas = rejected("spec.replicas", "must be 1, 3, 5 or 7");
    let storage = |storage: Value| json!({"storage": storage});
    vec![
        change(
            "removing restoredBy",
            json!({"restoredBy": "r"}),
            json!({}),
            Accepted,
        ),
        change(
            "adding restoredBy",
            json!({}),
            json!({"restoredBy": "r"}),
            rejected("spec.restoredBy", "is immutable"),
        ),
        change_before_init(
            "removing restoredBy before the store has started",
            json!({"restoredBy": "r"}),
            json!({}),
            rejected("spec.restoredBy", "is immutable"),
        ),
        create(
            "restoredBy together with fromClaims",
            json!({"restoredBy": "r", "recovery": {"fromClaims": ["came-back"]}}),
            rejected("spec.recovery.fromClaims", "not allowed with restoredBy"),
        ),
        create(
            "recovery from PVCs",
            json!({"recovery": {"fromClaims": ["came-back", "jobs-1-2"]}}),
            Accepted,
        ),
        create(
            "recovery from PVCs up to an entry",
            json!({"recovery": {"fromClaims": ["jobs-1-2"], "stopBefore": "9f1c-77/65535/4711"}}),
            Accepted,
        ),
        create(
            "stopBefore without fromClaims",
            json!({"recovery": {"stopBefore": "9f1c-77/1/4711"}}),
            rejected("spec.recovery.stopBefore", "requires recovery.fromClaims"),
        ),
        create(
            "stopBefore with a bare index",
            json!({"recovery": {"fromClaims": ["jobs-1-2"], "stopBefore": "4711"}}),
            rejected("spec.recovery.stopBefore", "CLUSTER_ID/INCARNATION/INDEX"),
        ),
        create(
            "stopBefore with an impossible incarnation",
            json!({"recovery": {"fromClaims": ["jobs-1-2"], "stopBefore": "9f1c-77/65536/4711"}}),
            rejected("spec.recovery.stopBefore", "CLUSTER_ID/INCARNATION/INDEX"),
        ),
        change(
            "scaling out",
            json!({"replicas": 3}),
            json!({"replicas": 5}),
            Accepted,
        ),
        change(
            "scaling to an even number",
            json!({"replicas": 3}),
            json!({"replicas": 4}),
            replicas,
        ),
        change(
            "another image",
            json!({"image": "store:1"}),
            json!({"image": "store:2"}),
            Accepted,
        ),
        change(
            "a larger volume",
            storage(json!({"size": "10Gi"})),
            storage(json!({"size": "20Gi"})),
            Accepted,
        ),
        change(
            "the same size in another unit",
            storage(json!({"size": "10Gi"})),
            storage(json!({"size": "10240Mi"})),
            Accepted,
        ),
        change(
            "a smaller volume",
            storage(json!({"size": "20Gi"})),
            storage(json!({"size": "10Gi"})),
            shrunk,
        ),
        change(
            "a size dropped back to the default",
            storage(json!({"size": "20Gi"})),
            json!({}),
            shrunk,
        ),
        change(
            "another class",
            storage(json!({"className": "a"})),
            storage(json!({"className": "b"})),
            Accepted,
        ),
        change(
            "a class where there was none",
            json!({}),
            storage(json!({"className": "b"})),
            Accepted,
        ),
        change(
            "no class where there was one",
            storage(json!({"className": "a"})),
            json!({}),
            Accepted,
        ),
        change_before_init(
            "another class, size, access mode and log budget before initialization",
            storage(json!({"className": "fast-sdd", "size": "20Gi"})),
            storage(json!({
                "className": "fast-ssd", "size": "5Gi", "accessMode": "ReadWriteOncePod", "logBudget": "2Gi",
            })),
            Accepted,
        ),
        change(
            "another access mode",
            json!({}),
            storage(json!({"accessMode": "ReadWriteOncePod"})),
            mode,
        ),
        change(
            "another log budget",
            json!({}),
            storage(json!({"logBudget": "2Gi"})),
            budget,
        ),
        change(
            "other volume policies",
            json!({}),
            storage(json!({"whenDeleted": "Delete", "whenScaled": "Delete"})),
            Accepted,
        ),
        change(
            "adding a custom certificate",
            json!({}),
            json!({"tls": {"secretName": "web"}}),
            Accepted,
        ),
        change(
            "enabling mutual TLS",
            json!({}),
            json!({"tls": {"clientCaSecretName": "apps"}}),
            Accepted,
        ),
        change(
            "another CA rotation",
            json!({"tls": {"rotate": "2026-12-17 leaked"}}),
            json!({"tls": {"rotate": "2026-12-18 leaked again"}}),
            Accepted,
        ),
        change(
            "a later replacement",
            json!({}),
            json!({"replacement": {"after": "1h", "onDrain": "Replace"}}),
            Accepted,
        ),
        change(
            "an unknown drain policy",
            json!({}),
            json!({"replacement": {"onDrain": "Move"}}),
            OutOfSchema("spec.replacement.onDrain"),
        ),
        change("pausing", json!({}), json!({"paused": true}), Accepted),
        change(
            "hibernating",
            json!({}),
            json!({"hibernated": true}),
            Accepted,
        ),
        change(
            "a fenced member",
            json!({}),
            json!({"fenced": [4294967298u64]}),
            Accepted,
        ),
        change(
            "too many fenced members",
            json!({}),
            json!({"fenced": [1, 2, 3, 4, 5, 6, 7]}),
            OutOfSchema("spec.fenced"),
        ),
        change(
            "an acknowledged recovery",
            json!({}),
            json!({"recovery": {"acknowledge": "5f0c", "acceptUnconfirmed": [4294967298u64]}}),
            Accepted,
        ),
        change(
            "a recovery without a nonce",
            json!({}),
            json!({"recovery": {"acknowledge": ""}}),
            OutOfSchema("spec.recovery.acknowledge"),
        ),
    ]
}

/// Returns cases with compute resources, in all forms that a pod accepts.
fn quotas() -> Vec<Case> {
    let with = |name, quotas: Value, verdict| create(name, json!({"quotas": quotas}), verdict);
    let invalid = |field, message| RejectedByOperator { field, message };
    let many = |count: usize| {
        let names = Vec::from_iter((1..count).map(|number| format!("team-{number}")));
        json!([{"namespaces": names, "memory": "1Mi"}, {"namespaces": ["*"]}])
    };
    vec![
        with(
            "quotas",
            json!([
                {"namespaces": ["*"], "memory": "32Mi", "storage": 1_000_000},
                {"namespaces": ["billing", "billing*"], "memory": "1.5Gi"},
                {"namespaces": ["exempt"]},
            ]),
            Accepted,
        ),
        with("256 quota patterns", many(256), Accepted),
        with(
            "257 quota patterns",
            many(257),
            invalid("spec.quotas", "at most 256"),
        ),
        with(
            "a pattern in two quotas",
            json!([{"namespaces": ["a"], "memory": "1Mi"}, {"namespaces": ["b", "a"], "storage": "1Mi"}]),
            invalid("spec.quotas[1].namespaces", "a is listed more than once"),
        ),
        with(
            "a quota of zero",
            json!([{"namespaces": ["a"], "storage": 0}]),
            invalid("spec.quotas[0].storage", "omit the field"),
        ),
        with(
            "a quota in millibytes",
            json!([{"namespaces": ["a"], "memory": "32m"}]),
            invalid("spec.quotas[0].memory", "at least one byte"),
        ),
        with(
            "a wildcard inside a quota pattern",
            json!([{"namespaces": ["a*b"], "memory": "1Mi"}]),
            OutOfSchema("spec.quotas[0].namespaces"),
        ),
        with(
            "a quota without namespaces",
            json!([{"namespaces": [], "memory": "1Mi"}]),
            OutOfSchema("spec.quotas[0].namespaces"),
        ),
    ]
}

fn amounts() -> Vec<Case> {
    let requests = |name, requests: Value, verdict| {
        create(name, json!({"resources": {"requests": requests}}), verdict)
    };
    let cpu = |name, amount: Value, verdict| requests(name, json!({"cpu": amount}), verdict);
    let no_cpu = OutOfSchema("spec.resources.requests.cpu");
    vec![
        cpu("CPU as an integer", json!(1), Accepted),
        cpu("fractional CPU", json!(0.5), Accepted),
        cpu("fractional CPU as a string", json!("0.5"), Accepted),
        cpu(
            "fractional CPU without a leading zero",
            json!(".5"),
            Accepted,
        ),
        cpu("CPU in millicores", json!("500m"), Accepted),
        cpu("CPU in nanocores", json!("+1500000000n"), Accepted),
        cpu("CPU with an exponent", json!("5e-1"), Accepted),
        cpu("negative CPU", json!(-1), no_cpu),
        cpu("negative fractional CPU", json!(-0.5), no_cpu),
        cpu("negative CPU as a string", json!("-1"), no_cpu),
        cpu("a request that is not a quantity", json!("much"), no_cpu),
        cpu("CPU as a boolean", json!(true), no_cpu),
        cpu("CPU as a list", json!([1]), no_cpu),
        requests(
            "memory with an exponent and a disk",
            json!({"memory": "1e9", "ephemeral-storage": "1.5Gi"}),
            Accepted,
        ),
        requests(
            "memory as free text",
            json!({"memory": "plenty"}),
            OutOfSchema("spec.resources.requests.memory"),
        ),
        requests(
            "extended resources",
            json!({"nvidia.com/gpu": 1, "hugepages-2Mi": "64Mi"}),
            Accepted,
        ),
        requests(
            "an extended resource as a boolean",
            json!({"nvidia.com/gpu": true}),
            RejectedByOperator {
                field: "spec.resources.requests",
                message: "nvidia.com/gpu must be a non-negative quantity",
            },
        ),
        create(
            "only limits",
            json!({"resources": {"limits": {"cpu": "2", "memory": "1Gi"}}}),
            Accepted,
        ),
        create(
            "a cpu request above its limit",
            json!({"resources": {"requests": {"cpu": 2}, "limits": {"cpu": 1.5}}}),
            RejectedByOperator {
                field: "spec.resources.requests",
                message: "cpu must not exceed",
            },
        ),
        create(
            "the default memory request above a small limit",
            json!({"resources": {"limits": {"memory": "256Mi"}}}),
            rejected("spec.resources.requests", "memory must not exceed"),
        ),
        create(
            "a request for disk above its limit, in another unit",
            json!({"resources": {
                "requests": {"ephemeral-storage": "2Gi"},
                "limits": {"ephemeral-storage": "2000M"},
            }}),
            rejected(
                "spec.resources.requests",
                "ephemeral-storage must not exceed",
            ),
        ),
        create(
            "requests that are as high as their limits",
            json!({"resources": {
                "requests": {"cpu": 0.5, "memory": "1Gi", "ephemeral-storage": 1024, "nvidia.com/gpu": 1},
                "limits": {"cpu": "500m", "memory": "1024Mi", "ephemeral-storage": "1Ki", "nvidia.com/gpu": "1"},
            }}),
            Accepted,
        ),
        create(
            "a request above its limit for an extended resource",
            json!({"resources": {"requests": {"nvidia.com/gpu": 2}, "limits": {"nvidia.com/gpu": 1}}}),
            RejectedByOperator {
                field: "spec.resources.requests",
                message: "nvidia.com/gpu must not exceed",
            },
        ),
        create(
            "a storage size with an exponent",
            json!({"storage": {"size": "10e9"}}),
            Accepted,
        ),
        create(
            "a storage size with a fraction and a sign",
            json!({"storage": {"size": "+10.5Gi"}}),
            Accepted,
        ),
    ]
}

fn backups() -> Vec<Case> {
    let with = |name, more: Value, verdict| {
        let mut backup = json!({"destination": {"url": "s3://bucket/prefix"}});
        for (key, value) in more.as_object().into_iter().flatten() {
            backup[key] = value.clone();
        }
        create(name, json!({"backup": backup}), verdict)
    };
    let at = |schedule: &str| json!({ "schedule": schedule });
    let url = rejected("spec.backup.destination.url", "s3://bucket/prefix, gs://");
    let claim = rejected(
        "spec.backup.destination.volumeClaim",
        "required for file://",
    );
    let account = rejected("spec.backup.destination.account", "required for azure://");
    let endpoint = rejected("spec.backup.destination.endpoint", "http(s)://host[:port]");
    let schedule = rejected("spec.backup.schedule", "five fields");
    let zone = rejected("spec.backup.timeZone", "IANA");
    let count = rejected("spec.backup.keep.count", "between 1 and 1000");
    let days = rejected("spec.backup.keep.days", "between 1 and 3650");
    let slow = rejected("spec.backup.bytesPerSecondMax", "at least 64Ki");
    vec![
        with("backups with defaults", json!({}), Accepted),
        with(
            "backups with everything",
            json!({
                "destination": {
                    "url": "s3://bucket", "endpoint": "http://store:9000", "region": "eu-1", "pathStyle": true,
                    "credentials": {"name": "bucket"},
                },
                "schedule": "*/15 2-5 * * MON-FRI", "timeZone": "America/Argentina/Buenos_Aires",
                "suspend": true, "keep": {"count": 30, "days": 90}, "logShipping": false,
                "bytesPerSecondMax": "20Mi",
            }),
            Accepted,
        ),
        create(
            "backups without a destination",
            json!({"backup": {"schedule": "0 3 * * *"}}),
            OutOfSchema("spec.backup.destination"),
        ),
        with(
            "an unknown URL scheme",
            json!({"destination": {"url": "ftp://host/x"}}),
            url,
        ),
        with(
            "a destination without a bucket",
            json!({"destination": {"url": "gs://"}}),
            url,
        ),
        with(
            "a container with its account",
            json!({"destination": {"url": "azure://box", "account": "acme"}}),
            Accepted,
        ),
        with(
            "a container without an account",
            json!({"destination": {"url": "azure://box"}}),
            account,
        ),
        with(
            "a container whose account the Secret names",
            json!({"destination": {"url": "azure://box", "credentials": {"name": "connection"}}}),
            Accepted,
        ),
        with(
            "a bucket with an account",
            json!({"destination": {"url": "gs://bucket", "account": "acme"}}),
            account,
        ),
        with(
            "a directory on a volume",
            json!({"destination": {"url": "file:///backups/a", "volumeClaim": {"name": "nfs"}}}),
            Accepted,
        ),
        with(
            "a directory outside of the volume",
            json!({"destination": {"url": "file:///backups2", "volumeClaim": {"name": "nfs"}}}),
            url,
        ),
        with(
            "a directory that escapes the volume",
            json!({"destination": {"url": "file:///backups/../data", "volumeClaim": {"name": "nfs"}}}),
            url,
        ),
        with(
            "a directory without a volume",
            json!({"destination": {"url": "file:///backups"}}),
            claim,
        ),
        with(
            "a bucket on a volume",
            json!({"destination": {"url": "s3://bucket", "volumeClaim": {"name": "nfs"}}}),
            claim,
        ),
        with(
            "an endpoint with a path",
            json!({"destination": {"url": "s3://bucket", "endpoint": "https://store/path"}}),
            endpoint,
        ),
        with(
            "an endpoint for a directory",
            json!({"destination": {
                "url": "file:///backups", "volumeClaim": {"name": "nfs"}, "endpoint": "https://store",
            }}),
            endpoint,
        ),
        with(
            "backups that are encrypted",
            json!({"destination": {"url": "s3://bucket", "credentials": {"name": "bucket"},
                "encryptionKeys": {"name": "locks"}}}),
            Accepted,
        ),
        with(
            "one Secret for credentials and encryption keys",
            json!({"destination": {"url": "s3://bucket", "credentials": {"name": "bucket"},
                "encryptionKeys": {"name": "bucket"}}}),
            rejected(
                "spec.backup.destination.encryptionKeys",
                "different Secret from credentials",
            ),
        ),
        with("a schedule of six fields", at("0 0 3 * * *"), schedule),
        with("a schedule as free text", at("@daily"), schedule),
        with("a schedule at 25 o'clock", at("0 25 * * *"), schedule),
        with("a schedule in the 60th minute", at("60 3 * * *"), schedule),
        with("a schedule in a 13th month", at("0 3 1 13 *"), schedule),
        with("an unknown day of the week", at("0 3 * * MOON"), schedule),
        with("a hashed cron field", at("H 3 * * *"), schedule),
        with("a schedule over midnight", at("0 22-6 * * *"), schedule),
        with(
            "a schedule each hour of the night",
            at("0 22,23,0-6 * * *"),
            Accepted,
        ),
        with(
            "a schedule with names and steps",
            at("*/15 0-6/2 L JAN,jul MON-FRI"),
            Accepted,
        ),
        with("a schedule with extra spaces", at(" 0  3 * * * "), Accepted),
        with(
            "a schedule on the 30th of February",
            at("0 3 30 2 *"),
            RejectedByOperator {
                field: "spec.backup.schedule",
                message: "the date must exist",
            },
        ),
        with("a malformed time zone", json!({"timeZone": "UTC; 1"}), zone),
        with(
            "a time zone on Mars",
            json!({"timeZone": "Mars/Base"}),
            zone,
        ),
        with(
            "a misspelled time zone",
            json!({"timeZone": "Europe/Berln"}),
            zone,
        ),
        with(
            "a time zone by its offset",
            json!({"timeZone": "Etc/GMT+3"}),
            Accepted,
        ),
        with(
            "restore tests too often",
            json!({"drillEvery": "30s"}),
            rejected("spec.backup.drillEvery", "from 1m to 8760h"),
        ),
        with(
            "weekly restore tests",
            json!({"drillEvery": "168h"}),
            Accepted,
        ),
        with("no jitter", json!({"jitter": "0s"}), Accepted),
        with("the longest jitter", json!({"jitter": "12h"}), Accepted),
        with(
            "too much jitter",
            json!({"jitter": "12h1s"}),
            rejected("spec.backup.jitter", "at most 12h"),
        ),
        with(
            "jitter in days",
            json!({"jitter": "1d"}),
            rejected("spec.backup.jitter", "units: h, m, s"),
        ),
        with(
            "recovery without log shipping",
            json!({"whenRecreated": "Restore", "logShipping": false}),
            rejected("spec.backup.whenRecreated", "requires backup.logShipping"),
        ),
        with(
            "takeover without log shipping",
            json!({"allowTakeover": true, "logShipping": false}),
            rejected("spec.backup.allowTakeover", "requires backup.logShipping"),
        ),
        change(
            "another bucket while takeover is allowed",
            json!({"backup": {"destination": {"url": "s3://one"}, "allowTakeover": true}}),
            json!({"backup": {"destination": {"url": "s3://other"}, "allowTakeover": true}}),
            rejected(
                "spec.backup.destination.url",
                "immutable while backup.allowTakeover",
            ),
        ),
        change(
            "another endpoint while takeover is allowed",
            json!({"backup": {"destination": {"url": "s3://one"}, "allowTakeover": true}}),
            json!({"backup": {"destination": {"url": "s3://one", "endpoint": "https://s3.example"}, "allowTakeover": true}}),
            rejected(
                "spec.backup.destination",
                "immutable while backup.allowTakeover",
            ),
        ),
        change(
            "another region while takeover is allowed",
            json!({"backup": {"destination": {"url": "s3://one"}, "allowTakeover": true}}),
            json!({"backup": {"destination": {"url": "s3://one", "region": "eu-west-1"}, "allowTakeover": true}}),
            Accepted,
        ),
        change(
            "another bucket once takeover is withdrawn",
            json!({"backup": {"destination": {"url": "s3://one"}, "allowTakeover": true}}),
            json!({"backup": {"destination": {"url": "s3://other"}}}),
            Accepted,
        ),
        with("no backup kept", json!({"keep": {"count": 0}}), count),
        with(
            "retention above the maximum",
            json!({"keep": {"days": 4000}}),
            days,
        ),
        with(
            "a bandwidth limit below the minimum",
            json!({"bytesPerSecondMax": "1Ki"}),
            slow,
        ),
        with(
            "a bandwidth limit as a number",
            json!({"bytesPerSecondMax": 65536}),
            Accepted,
        ),
        change(
            "another destination and another schedule",
            json!({"backup": {"destination": {"url": "s3://a"}, "schedule": "0 3 * * *"}}),
            json!({"backup": {"destination": {"url": "s3://b"}, "schedule": "0 4 * * *"}}),
            Accepted,
        ),
    ]
}

fn create(name: &'static str, spec: Value, verdict: Verdict) -> Case {
    Case {
        name,
        old: None,
        new: object("case", spec),
        verdict,
    }
}

/// An update of an initialized cluster.
fn change(name: &'static str, old: Value, new: Value, verdict: Verdict) -> Case {
    let identity = json!({"clusterId": "c", "incarnation": 1, "founders": [], "initialized": true});
    let mut case = change_before_init(name, old, new, verdict);
    if let Some(old) = &mut case.old {
        old["status"] = json!({ "identity": identity });
    }
    case
}

/// An update of a cluster that is not initialized yet.
fn change_before_init(name: &'static str, old: Value, new: Value, verdict: Verdict) -> Case {
    Case {
        name,
        old: Some(object("case", old)),
        new: object("case", new),
        verdict,
    }
}

fn object(name: &str, spec: Value) -> Value {
    json!({
        "apiVersion": format!("{}/{}", crate::names::GROUP, crate::names::VERSION),
        "kind": "TaskStoreCluster",
        "metadata": {"name": name},
        "spec": spec,
    })
}
