//! Tests the filter of lists, counts and bulk actions, and lease checks, through a follower.

use taskstore_api::{TaskStoreClient, v1};

use crate::support::{Cluster, claim, claim_one, create, lease_of, stats};

/// Creates tasks of a kind and a group, and fails them if there is an error.
async fn add(client: &TaskStoreClient, kind: &str, count: u32, error: &str, discard: bool) {
    let task = v1::NewTask {
        kind: kind.into(),
        group: format!("of-{kind}"),
        // Large enough for a search to take several steps.
        payload: format!("{kind:>2000}@example.com").into(),
        ..Default::default()
    };
    let batch = v1::CreateBatchRequest {
        namespace: "shop".into(),
        queue: "mail".into(),
        tasks: vec![task; count as usize],
    };
    client.create_batch(batch).await.unwrap();
    if error.is_empty() {
        return;
    }
    let request = v1::ClaimRequest {
        max_tasks: count,
        lease_ms: 600_000,
        ..claim(0)
    };
    let claimed = client.claim(request).await.unwrap().tasks;
    let settles = claimed.into_iter().map(lease_of).map(|lease| v1::Settle {
        action: Some(v1::settle::Action::Fail(v1::FailRequest {
            error: format!("{error} {}", lease.id),
            lease: Some(lease),
            retry_after_ms: Some(3_600_000),
            discard,
        })),
    });
    client
        .call(v1::SettleBatchRequest {
            settles: settles.collect(),
        })
        .await
        .unwrap();
}

fn filter(set: impl FnOnce(&mut v1::Filter)) -> v1::Filter {
    let mut filter = v1::Filter {
        queue: "mail".into(),
        ..Default::default()
    };
    set(&mut filter);
    filter
}

async fn count(client: &TaskStoreClient, filter: &v1::Filter, action: v1::Action) -> (u64, u64) {
    let request = v1::CountRequest {
        namespace: "shop".into(),
        filter: Some(filter.clone()),
        action: action.into(),
        force: false,
    };
    let count = client.call(request).await.unwrap();
    (count.tasks, count.unfinished)
}

async fn list(client: &TaskStoreClient, filter: v1::Filter, newest_first: bool) -> Vec<String> {
    let is_payload_search = filter.payload_contains.is_some();
    let request = v1::ListRequest {
        namespace: "shop".into(),
        queue: filter.queue,
        states: filter.states,
        kind: filter.kind,
        group: filter.group,
        error: filter.error,
        fingerprint: filter.fingerprint,
        payload_contains: filter.payload_contains,
        since_ms: filter.since_ms,
        before_ms: filter.before_ms,
        page_size: 700,
        newest_first,
        ..Default::default()
    };
    let mut ids = Vec::new();
    let add = |page: v1::ListResponse| {
        assert!(!page.tasks.is_empty() || page.next_page_token.is_empty() || is_payload_search);
        ids.extend(page.tasks.into_iter().map(|task| task.id));
    };
    client.pages(request, add).await.unwrap();
    ids
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn lists_counts_and_actions_agree() {
    let cluster = Cluster::serving(3).await;
    let follower = (cluster.leader().await + 1) % 3;
    let client = &cluster.client(&[follower]);
    add(client, "old", 30, "Bounced:", true).await;
    add(client, "new", 600, "no template for", true).await;
    add(client, "new", 600, "no template for", false).await;
    add(client, "waiting", 5, "", false).await;

    let request = v1::ListFailuresRequest {
        namespace: "shop".into(),
        filter: Some(filter(|_| ())),
        ..Default::default()
    };
    let groups = client.call(request).await.unwrap().groups;
    let sizes = Vec::from_iter(
        groups
            .iter()
            .map(|it| (&*it.pattern, it.retryable, it.discarded)),
    );
    assert_eq!(
        sizes,
        [("no template for *", 600, 600), ("Bounced: *", 0, 30)]
    );
    let new = filter(|it| it.fingerprint = Some(groups[0].fingerprint.clone()));
    for (filter, expected) in [
        (new.clone(), (1_200, 600)),
        (filter(|it| it.error = Some("bOUNCED".into())), (30, 0)),
        (
            filter(|it| it.payload_contains = Some("OLD@example".into())),
            (30, 0),
        ),
        (
            filter(|it| it.payload_contains = Some("new@".into())),
            (1_200, 600),
        ),
        (filter(|it| it.error = Some("nothing".into())), (0, 0)),
        (filter(|it| it.kind = Some("waiting".into())), (5, 5)),
        (filter(|it| it.group = Some("of-old".into())), (30, 0)),
        (
            filter(|it| it.before_ms = Some(groups[0].first_ms)),
            (30, 0),
        ),
        (
            filter(|it| it.since_ms = Some(groups[0].last_ms)),
            (605, 605),
        ),
        (
            filter(|it| it.push_states(v1::TaskState::Available)),
            (5, 5),
        ),
    ] {
        assert_eq!(
            count(client, &filter, v1::Action::Unspecified).await,
            expected,
            "{filter:?}"
        );
        let oldest_first = list(client, filter.clone(), false).await;
        assert_eq!(oldest_first.len() as u64, expected.0, "{filter:?}");
        assert!(
            list(client, filter, true)
                .await
                .iter()
                .rev()
                .eq(&oldest_first)
        );
    }

    assert_eq!(count(client, &new, v1::Action::Cancel).await, (1_200, 600));
    let retry = v1::ActRequest {
        namespace: "shop".into(),
        filter: Some(new),
        action: v1::Action::Run.into(),
        ..Default::default()
    };
    while client.call(retry.clone()).await.unwrap().more {}
    let stats = stats(client).await;
    assert_eq!(
        (stats.available, stats.retryable, stats.discarded),
        (1_205, 0, 30)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_finds_the_leases_that_have_ended() {
    let cluster = Cluster::serving(1).await;
    let (client, mut leases) = (cluster.client(&[0]), Vec::new());
    for id in ["runs", "cancelled", "deleted", "completed"] {
        client.create(create(id)).await.unwrap();
        let v1::Lease {
            id, lease_token, ..
        } = claim_one(&client).await;
        leases.push(v1::CheckedLease { id, lease_token });
    }
    let namespace = || "shop".into();
    client
        .call(v1::CancelRequest {
            namespace: namespace(),
            id: "cancelled".into(),
        })
        .await
        .unwrap();
    client
        .call(v1::DeleteRequest {
            namespace: namespace(),
            id: "deleted".into(),
            force: false,
        })
        .await
        .unwrap();
    let lease = v1::Lease {
        namespace: namespace(),
        id: "completed".into(),
        lease_token: leases[3].lease_token,
        ..Default::default()
    };
    let complete = v1::CompleteRequest {
        lease: Some(lease),
        ..Default::default()
    };
    client.call(complete).await.unwrap();
    let check = v1::CheckLeasesRequest {
        namespace: namespace(),
        leases,
    };
    assert_eq!(
        client.call(check).await.unwrap().ended,
        ["cancelled", "deleted"]
    );
}

#[test]
fn a_time_in_another_unit_is_rejected_before_it_selects_everything() {
    let store = crate::support::Store::start();
    store.http(
        "POST",
        "/v1/namespaces/n/queues/q/tasks",
        r#"{"id": "kept"}"#,
    );
    for field in [
        "since_ms",
        "before_ms",
        "finished_from_ms",
        "finished_before_ms",
    ] {
        for time in [
            60_000_u64,
            1_790_000_000,
            1_790_000_000_000_000,
            1_790_000_000_000_000_000,
        ] {
            let act =
                format!(r#"{{"action": "DELETE", "filter": {{"queue": "q", "{field}": {time}}}}}"#);
            let response = store.send("POST", "/v1/namespaces/n/tasks:act", &[], act.as_bytes());
            let detail = response.json()["detail"].to_string();
            assert!(
                detail.contains(&format!("filter.{field} must be Unix time in milliseconds")),
                "{time}: {detail}"
            );
        }
    }
    assert_eq!(
        store.http("GET", "/v1/namespaces/n/tasks/kept", "")["state"],
        "AVAILABLE"
    );
}
