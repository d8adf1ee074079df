//! Tests which errors form a failure group, and that its fingerprint selects exactly its tasks.

use serde_json::{Value, json};

use crate::support::Store;

const FIELDS: &str = "locale name email phone city total currency line1 line2 first_name";
const TENANTS: &str =
    "acme globex initech hooli stark wayne tyrell wonka oscorp soylent umbrella vandelay";
const STATUSES: &str = "421 450 451 452 501 535 550 552 554";
const TRACEBACK: &str =
    "Traceback (most recent call last):\n  File \"a.py\", line 3, in send\n    post()\n";

/// Dead-letters a task for each error, and returns the sizes of the groups. It then deletes group by group.
fn group_sizes(store: &Store, errors: &[String]) -> Vec<u64> {
    fail_all(store, errors);
    let failures = store.line("task failures q --json").json();
    let delete = |group: &Value| {
        let filter = json!({"queue": "q", "fingerprint": group["fingerprint"]});
        post(
            store,
            "tasks:act",
            json!({"action": "DELETE", "filter": filter}),
        )
    };
    let groups = failures["groups"].as_array().unwrap();
    for group in groups {
        let filter = json!({"queue": "q", "fingerprint": group["fingerprint"]});
        let count = post(store, "tasks:count", json!({"filter": filter}));
        assert_eq!(count["tasks"], group["discarded"], "{group}");
    }
    let sizes = Vec::from_iter(
        groups
            .iter()
            .map(|it| delete(it)["tasks"].as_u64().unwrap()),
    );
    assert_eq!(sizes.iter().sum::<u64>(), errors.len() as u64);
    sizes
}

fn post(store: &Store, path: &str, body: Value) -> Value {
    store.http(
        "POST",
        &format!("/v1/namespaces/default/{path}"),
        &body.to_string(),
    )
}

fn fail_all(store: &Store, errors: &[String]) {
    post(
        store,
        "queues/q/tasks:batch",
        json!({"tasks": vec![json!({}); errors.len()]}),
    );
    let claimed = post(
        store,
        "queues/q/tasks:claim",
        json!({"max_tasks": errors.len()}),
    );
    let fail = |(it, error): (&Value, &String)| json!({"fail": {"id": it["task"]["id"], "lease_token": it["lease_token"], "error": error, "discard": true}});
    let settles = claimed["tasks"]
        .as_array()
        .unwrap()
        .iter()
        .zip(errors)
        .map(fail);
    post(
        store,
        "tasks:settle",
        json!({"settles": Vec::from_iter(settles)}),
    );
}

/// Replaces `$V` with each of the values.
fn variants(error: &str, values: &str) -> Vec<String> {
    values
        .split(' ')
        .map(|it| error.replace("$V", it))
        .collect()
}

#[test]
#[ignore = "slow"]
fn each_cause_is_one_group_however_many_causes_there_are() {
    let pydantic = "ValidationError: 1 validation error for Mail\nitems.$N.$C\n  \
                    Field required [type=missing, input_value={'$V': True}, input_type=dict]\n";
    let jsonschema = "ValidationError: '$C' is a required property\n\nFailed validating 'required' in schema:\n    \
                      {'type': 'object'}\n\nOn instance:\n    {'$V_id': True}\n  File \"a.py\", line 3, in send";
    let grpc = "Canceled Unknown NotFound Aborted Internal Unavailable Unimplemented Unauthenticated DataLoss";
    let node =
        "ECONNREFUSED ETIMEDOUT ECONNRESET EHOSTUNREACH ENETUNREACH EACCES EPIPE EPERM EAI_AGAIN";
    let reasons = "card_declined expired_card bad_cvc bad_number bad_zip lost_card stolen_card no_funds rate_limit";
    let cases = [
        (
            FIELDS,
            "TypeError: Cannot read properties of undefined (reading '$C')",
        ),
        (
            FIELDS,
            "UndefinedError: 'dict object' has no attribute '$C'",
        ),
        (
            FIELDS,
            "TypeError: send() missing 1 required positional argument: '$C'",
        ),
        (FIELDS, &format!("{TRACEBACK}KeyError: '$C'\n")),
        (FIELDS, pydantic),
        (FIELDS, &format!("{TRACEBACK}{pydantic}")),
        (FIELDS, jsonschema),
        (
            FIELDS,
            "ZodError: [\n  {\n    \"code\": \"invalid_type\",\n    \"path\": [\n      \"$C\"\n    ]\n  }\n]",
        ),
        (FIELDS, r#"[{"code":"invalid_type","path":["user","$C"]}]"#),
        (
            FIELDS,
            "json: cannot unmarshal string into Go struct field Mail.to.$C of type int",
        ),
        (
            FIELDS,
            "null value in column \"$C\" of relation \"users\"\nDETAIL:  Failing row contains ($N, $V).",
        ),
        (
            STATUSES,
            "send welcome to $V@example.com (tenant $V): $C \"5.7.8 rejected\"",
        ),
        (STATUSES, "send welcome: \"$C <$V@example.com> rejected\""),
        (
            STATUSES,
            "SMTPRecipientsRefused: {'$V@example.com': ($C, b'rejected')}",
        ),
        (
            grpc,
            "rpc error: code = $C desc = the call for order $N failed",
        ),
        (
            grpc,
            "An error occurred ($C) when calling the PutObject operation",
        ),
        (node, "Error: connect $C 10.0.0.$N:443"),
        (reasons, "cannot charge the customer: $C"),
        (
            "20003 21211 21610",
            r#"the API said {"code": $C, "to": "$V"}"#,
        ),
        ("locked closed", "the workspace '$V' is $C"),
    ];
    let (store, mut wrong) = (Store::start(), Vec::new());
    for (causes, error) in cases {
        let causes = Vec::from_iter(causes.split(' '));
        let errors = causes
            .iter()
            .flat_map(|it| variants(&error.replace("$C", it), TENANTS));
        let errors = errors
            .zip(1..)
            .map(|(it, number)| it.replace("$N", &number.to_string()));
        let sizes = group_sizes(&store, &Vec::from_iter(errors));
        if sizes != vec![12; causes.len()] {
            wrong.push(format!("{error}: {sizes:?}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn random_ids_without_a_digit_join_the_others() {
    let mut rng = fastrand::Rng::with_seed(1);
    let mut id = || String::from_iter((0..8).map(|_| rng.alphanumeric()));
    let mut errors = Vec::from_iter((0..500).map(|_| format!("upload {} has expired", id())));
    let names = "NoSuchKey SlowDown DataLoss ECONNRESET XMLHttpError";
    for _ in 0..20 {
        errors.extend(variants("upload $V has expired", names));
    }
    let sizes = group_sizes(&Store::start(), &errors);
    // About one id in a hundred looks like a name.
    assert!(sizes[0] >= 490 && sizes[1..6] == [20; 5], "{sizes:?}");
}

#[test]
fn a_code_joins_no_group_of_ordinary_words() {
    let store = Store::start();
    let mut errors = variants(
        "the billing service returned $V",
        &format!("503 404 {TENANTS}"),
    );
    for _ in 0..2 {
        assert_eq!(group_sizes(&store, &errors), [12, 1, 1]);
        errors.reverse();
    }
}

#[test]
#[ignore = "slow"]
fn no_task_is_in_two_groups() {
    let store = Store::start();
    let mails = "invoice welcome reset digest receipt alert survey reminder";
    let mut errors = variants("cannot send the invoice mail for $V right now", TENANTS);
    for _ in 0..3 {
        errors.extend(variants(
            "cannot send the $V mail for acme right now",
            mails,
        ));
    }
    group_sizes(&store, &errors);

    let words = Vec::from_iter(TENANTS.split(' ').chain(["field", "user", "EPIPE"]));
    let mut rng = fastrand::Rng::with_seed(1);
    for _ in 0..20 {
        let mut word = || words[rng.usize(..words.len()) * usize::from(rng.bool())];
        let errors =
            (0..100).map(|_| format!("cannot send {} {} to {} right now", word(), word(), word()));
        group_sizes(&store, &Vec::from_iter(errors));
    }
}

#[test]
fn groups_are_sorted_by_size_or_else_newest_first() {
    let store = Store::start();
    fail_all(&store, &variants("$V", "bounce bounce bug"));
    let patterns = |flag| {
        store
            .line(&format!("task failures q --columns pattern{flag}"))
            .rows()
    };
    assert_eq!(patterns(""), ["pattern", "bounce", "bug"]);
    assert_eq!(patterns(" --newest-first"), ["pattern", "bug", "bounce"]);
}
