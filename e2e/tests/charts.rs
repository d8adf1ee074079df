//! Chart checks that need neither Helm nor a cluster.

use e2e::release::charts::read;

#[test]
fn objects_are_read_as_strictly_as_by_the_api_server() {
    let long = format!("labels: {{a: {}}}", "a".repeat(64));
    let rows = [
        ("name: a, namespace: \"1e3\", labels: {a: b}", true),
        ("name: a, namespace: 1e3", false),
        ("name: a, name: b", false),
        ("labels: {a: b, a: b}", false),
        ("labels: {a: b+c}", false),
        ("labels: {a: b-}", false),
        (long.as_str(), false),
    ];
    for (metadata, is_good) in rows {
        let object = format!("kind: ServiceAccount\nmetadata: {{{metadata}}}\n");
        let outcome = read(&object);
        assert_eq!(outcome.is_ok(), is_good, "{metadata}: {outcome:?}");
    }
}
