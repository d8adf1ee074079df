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

#[test]
fn runbook_links_point_to_existing_headings() {
    let read = |path: &str| {
        let file = e2e::build::cargo::workspace().join(path);
        std::fs::read_to_string(file).expect(path)
    };
    let anchor = |heading: &str| {
        let text = heading.trim_start_matches('#').trim().to_lowercase();
        let kept = text.replace(|c: char| !c.is_alphanumeric() && !" -_".contains(c), "");
        kept.replace(' ', "-")
    };
    let alerts = ["alerts", "store-alerts", "outbox"]
        .map(|name| read(&format!("charts/taskstore/templates/{name}.yaml")))
        .concat();
    let links: Vec<&str> = alerts
        .lines()
        .filter(|line| line.contains("runbook_url:"))
        .filter_map(|line| line.rsplit('"').nth(1))
        .collect();
    assert_eq!(links.len(), alerts.matches("- alert:").count());
    for link in links {
        let (page, wanted) = link.split_once('#').unwrap_or((link, ""));
        let page = read(&format!("docs/{page}"));
        let mut headings = page.lines().filter(|line| line.starts_with('#'));
        let exists = wanted.is_empty() || headings.any(|heading| anchor(heading) == wanted);
        assert!(exists, "{link}");
    }
}
