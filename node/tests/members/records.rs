//! Tests records as clients use them: over HTTP, on each member, while they wait, and across leader changes.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use taskstore_api::{Change, Records, TaskStoreClient, Watched, v1};
use tokio::task::JoinSet;

use crate::support::{Cluster, HttpResponse, Store, claim_one, complete, create, get};

/// Sends a request to `/v1/namespaces/n/` and `path`. Each header is a whole line.
pub fn http(
    store: &Store,
    method: &str,
    path: &str,
    headers: &[&str],
    body: &[u8],
) -> HttpResponse {
    let path = format!("/v1/namespaces/n/{path}");
    store.send(method, &path, headers, body)
}

#[test]
fn a_record_has_a_path_with_conditions_and_a_lease() {
    let store = Store::start();
    let path = "records/user:42/a b".replace(' ', "%20");
    let put = |headers: &[&str], body: &[u8]| http(&store, "PUT", &path, headers, body);

    let first = put(&["if-none-match: *"], b"\0raw\xff");
    let revision = first.json()["revision"].as_str().unwrap().to_owned();
    assert_eq!((first.status, &first.etag), (200, &format!("{revision:?}")));
    let got = http(&store, "GET", &path, &[], b"");
    // JSON also shows the lease, which can change without the revision.
    assert_eq!(got.etag, format!("W/{}", first.etag));
    assert_eq!(got.json()["key"], "user:42/a b");
    assert_eq!(got.json()["value"], "AHJhd/8=");
    let raw = http(&store, "GET", &format!("{path}?raw"), &[], b"");
    assert_eq!((&raw.body[..], &raw.etag), (&b"\0raw\xff"[..], &first.etag));
    for etag in [&got.etag, &raw.etag] {
        let known = format!("if-none-match: {etag}");
        assert_eq!(http(&store, "GET", &path, &[&known], b"").status, 304);
    }
    let missing = http(&store, "GET", "records/user", &[], b"");
    assert_eq!(
        (missing.status, &missing.json()["reason"]),
        (404, &json!("RECORD_NOT_FOUND"))
    );

    let taken = put(&["if-none-match: *"], b"1");
    assert_eq!(taken.status, 412);
    assert_eq!(taken.json()["record"]["revision"], revision.as_str());
    let if_first = format!("if-match: {}", got.etag);
    let second = put(&[&if_first], br#"{"a": 1}"#);
    assert_eq!(second.status, 200);
    let got = http(&store, "GET", &path, &[], b"");
    assert_eq!(got.json()["json"], json!({"a": 1}));
    let stale = put(&[&if_first], b"2").json();
    assert_eq!(
        (&stale["reason"], &stale["record"]["json"]),
        (&json!("REVISION_MISMATCH"), &json!({"a": 1}))
    );

    let keyed = ["idempotency-key: k-1"];
    let (once, again) = (put(&keyed, b"3"), put(&keyed, b"3"));
    assert_eq!((again.status, &again.etag), (200, &once.etag));
    let other = put(&keyed, b"4").json();
    assert_eq!(other["reason"], "REQUEST_ID_REUSED");

    let verb = |verb: &str, body: Value| {
        let path = format!("{path}:{verb}");
        http(&store, "POST", &path, &[], body.to_string().as_bytes())
    };
    let acquired = verb("acquire", json!({"holder": "me", "lease_ms": 60_000}));
    let token = acquired.json()["lease_token"].as_str().unwrap().to_owned();
    let held = put(&[], b"5");
    assert_eq!(
        (
            held.status,
            &held.json()["reason"],
            &held.json()["record"]["holder"]
        ),
        (409, &json!("LEASE_HELD"), &json!("me"))
    );
    let by_holder = format!("{path}?lease_token={token}&ttl_ms=60000");
    assert_eq!(http(&store, "PUT", &by_holder, &[], b"5").status, 200);
    let mine = json!({"lease_token": token});
    let extended = verb("extend", mine.clone());
    assert!(
        extended.json()["lease_ms"].as_u64().unwrap() > 50_000,
        "as long as it was given for: {}",
        extended.json()
    );
    for _ in 0..2 {
        assert_eq!(verb("release", mine.clone()).status, 200, "twice is once");
    }
    let late = verb("extend", mine);
    assert_eq!(late.json()["reason"], "LEASE_LOST");

    let deleted = http(&store, "DELETE", &path, &[], b"");
    assert_eq!(deleted.status, 200);
    assert_eq!(http(&store, "GET", &path, &[], b"").status, 404);
}

#[test]
fn a_retried_acquire_reports_only_the_remaining_lease() {
    let store = Store::start();
    let acquire = || {
        let keyed = ["idempotency-key: k"];
        let body = br#"{"lease_ms": 60000}"#;
        let acquired = http(&store, "POST", "records/l:acquire", &keyed, body).json();
        let left = acquired["lease_ms"].as_u64().unwrap();
        (acquired["lease_token"].clone(), left)
    };
    let (token, _) = acquire();
    std::thread::sleep(Duration::from_millis(20));
    let (again, left) = acquire();
    assert_eq!(again, token);
    assert!(left < 60_000 && left > 0, "{left}");
}

#[test]
fn several_records_are_written_listed_and_followed_over_http() {
    let store = Store::start();
    let post = |verb: &str, body: Value| {
        let path = format!("records:{verb}");
        http(&store, "POST", &path, &[], body.to_string().as_bytes()).json()
    };
    let written = post(
        "write",
        json!({
            "conditions": [{"record": {"key": "a/1", "revision": "0"}}],
            "effects": [
                {"put": {"key": "a/1", "json": {"n": 1}}},
                {"put": {"key": "a/2", "value": "Mg=="}},
                {"add": {"key": "n", "by": -3}},
                {"create": {"queue": "q", "task": {"id": "t"}}},
            ],
        }),
    );
    assert_eq!(
        (&written["done"], &written["added"]),
        (&json!(true), &json!([-3])),
        "{written}"
    );
    let not_done = post(
        "write",
        json!({
            "conditions": [{"record": {"key": "a/1", "revision": "0"}}],
            "effects": [{"delete": {"key": "a/2"}}],
        }),
    );
    assert_eq!(not_done["done"], false);
    assert_eq!(not_done["found"][0]["json"], json!({"n": 1}));
    let rejected = post(
        "write",
        json!({"effects": [{"delete": {"key": "b"}}, {"add": {"key": "a/1", "by": 1}}]}),
    );
    assert_eq!(
        (&rejected["reason"], &rejected["field"]),
        (&json!("NOT_A_NUMBER"), &json!("effects[1]")),
        "{rejected}"
    );

    let got = post("get", json!({"keys": ["n", "nothing", "a/2"]}));
    assert_eq!(got["records"][0]["json"], -3);
    assert_eq!(got["records"][1]["value"], "Mg==");
    assert_eq!(got["records"].as_array().unwrap().len(), 2);

    let list = |more: &str| {
        let path = format!("records?prefix=a/&page_size=1{more}");
        http(&store, "GET", &path, &[], b"").json()
    };
    let first = list("");
    assert_eq!(first["records"][0]["key"], "a/1");
    let second = list(&format!(
        "&page_token={}",
        first["next_page_token"].as_str().unwrap()
    ));
    assert_eq!(second["records"][0]["key"], "a/2");
    assert_eq!(list("&descending")["records"][0]["key"], "a/2");

    let after = first["revision"].as_str().unwrap();
    assert_eq!(http(&store, "DELETE", "records/a/1", &[], b"").status, 200);
    let path = format!("records:changes?prefix=a/&after_revision={after}&wait_ms=30000");
    let changes = http(&store, "GET", &path, &[], b"").json();
    assert_eq!(changes["changes"][0]["removed"], true, "{changes}");
    assert_eq!(changes["changes"][0]["record"]["key"], "a/1");
    let task = http(&store, "GET", "tasks/t", &[], b"").json();
    assert_eq!(task["state"], "AVAILABLE");
}

fn records(client: TaskStoreClient) -> Records {
    Records::new(client, "shop")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_write_is_visible_on_another_member() {
    let cluster = Cluster::serving(3).await;
    let leader = cluster.leader().await;
    let writer = records(cluster.client(&[leader]));
    let reader = cluster.client(&[(leader + 1) % 3]);
    for n in 0..100 {
        let revision = writer.put("cursor", &n).await.unwrap();
        let get = v1::GetRecordsRequest {
            namespace: "shop".into(),
            keys: vec!["cursor".into()],
            min_revision: Some(revision),
        };
        let found = reader.get_records(get).await.unwrap().records;
        assert_eq!(found[0].value, n.to_string());
        assert_eq!(found[0].revision, revision);
    }
    let anywhere = records(cluster.client(&[0, 1, 2])).from_any_member();
    let sum = anywhere.add("n", 2).await.unwrap() + anywhere.add("n", 3).await.unwrap();
    assert_eq!(sum, 7);
    assert_eq!(anywhere.get::<i64>("n").await.unwrap().unwrap().value, 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn locks_are_granted_in_order_and_waiting_writes_no_entry() {
    let cluster = Cluster::serving(3).await;
    let leader = cluster.leader().await;
    let lease = Duration::from_secs(60);
    let held = records(cluster.client(&[leader]));
    let held = held.lock("leader", "first", lease).await.unwrap();
    let mut waiting = JoinSet::new();
    for n in 1..=3 {
        let records = records(cluster.client(&[(leader + n) % 3]));
        waiting.spawn(async move {
            let lock = records.lock("leader", &n.to_string(), lease).await.unwrap();
            (n, lock)
        });
        cluster
            .until_metric(leader, &format!("taskstore_waiters {n}"))
            .await;
    }
    let index = cluster.raft(leader).await.last_log_index;
    // Three writes wait while a second of real time passes.
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(
        cluster.raft(leader).await.last_log_index,
        index,
        "a wait wrote"
    );

    let mut token = held.token();
    held.release().await.unwrap();
    for expected in 1..=3 {
        let (n, lock) = waiting.join_next().await.unwrap().unwrap();
        assert_eq!(n, expected);
        assert!(lock.token() > token && !lock.is_lost());
        token = lock.token();
        // The next one is let in when this lock is dropped.
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_lock_whose_store_is_gone_is_lost_before_its_lease_ends() {
    let mut cluster = Cluster::serving(1).await;
    let records = records(cluster.client(&[0]));
    let lease = Duration::from_secs(6);
    let lock = records.lock("leader", "me", lease).await.unwrap();
    let other = records.try_lock("leader", "other", lease, Duration::ZERO);
    assert!(other.await.unwrap().is_none());
    let write = records.write().if_locked(&lock).put("leader", "mine");
    assert!(write.send().await.unwrap().done);
    let killed = Instant::now();
    cluster.kill(0);
    lock.lost().await;
    assert!(killed.elapsed() < lease, "{:?}", killed.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wait_for_a_lock_outlives_the_leader() {
    let mut cluster = Cluster::serving(3).await;
    let leader = cluster.leader().await;
    let lease = Duration::from_secs(60);
    let first = records(cluster.client(&[0, 1, 2]));
    let first = first.lock("l", "first", lease).await.unwrap();
    let second = records(cluster.client(&[(leader + 1) % 3]));
    let second = tokio::spawn(async move { second.lock("l", "second", lease).await });
    cluster.until_metric(leader, "taskstore_waiters 1").await;
    cluster.kill(leader);
    let token = first.token();
    first.release().await.unwrap();
    assert!(second.await.unwrap().unwrap().token() > token);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_resumes_on_another_member() {
    let mut cluster = Cluster::serving(3).await;
    let leader = cluster.leader().await;
    let (first, second) = ((leader + 1) % 3, (leader + 2) % 3);
    let writer = records(cluster.client(&[leader]));
    writer.put("alias/a", "one").await.unwrap();
    writer.put("other", "-").await.unwrap();
    let mut watch = records(cluster.client(&[first, second])).watch::<String>("alias/");
    let Watched::All(all) = watch.next().await.unwrap() else {
        panic!("a watch begins with all records");
    };
    assert_eq!((all.len(), all[0].value.as_str()), (1, "one"));

    let next = tokio::spawn(async move { (watch.next().await, watch) });
    cluster.until_metric(first, "taskstore_waiters 1").await;
    cluster.kill(first);
    let revision = writer.put("alias/a", "two").await.unwrap();
    let (seen, mut watch) = next.await.unwrap();
    let Watched::Changes(changes) = seen.unwrap() else {
        panic!("nothing was forgotten");
    };
    let [Change::Put(record)] = &changes[..] else {
        panic!("{changes:?}");
    };
    assert_eq!((record.value.as_str(), record.revision), ("two", revision));
    writer.delete("alias/a").await.unwrap();
    let seen = watch.next().await.unwrap();
    assert!(
        matches!(&seen, Watched::Changes(changes) if matches!(changes[..], [Change::Removed { .. }])),
        "{seen:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_thousand_watchers_are_notified_promptly() {
    const WATCHERS: usize = 1_000;
    let cluster = Cluster::serving(3).await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let writer = records(cluster.client(&[leader]));
    let revision = writer.put("revoked/0", &0).await.unwrap();
    // One client has at most 256 long polls in flight.
    let clients = [(); 4].map(|()| cluster.client(&[follower]));
    let mut watching = JoinSet::new();
    for watcher in clients.iter().cycle().take(WATCHERS) {
        let (watcher, wait_ms) = (watcher.clone(), 60_000);
        let request = v1::ChangesRequest {
            namespace: "shop".into(),
            prefix: "revoked/".into(),
            after_revision: revision,
            wait_ms,
            ..Default::default()
        };
        watching.spawn(async move { watcher.changes(request).await });
    }
    let waiting = format!("taskstore_waiters {WATCHERS}");
    cluster.until_metric(follower, &waiting).await;
    let index = cluster.raft(leader).await.last_log_index;
    let began = Instant::now();
    writer.put("revoked/1", &1).await.unwrap();
    while let Some(watched) = watching.join_next().await {
        let changes = watched.unwrap().unwrap().changes;
        assert_eq!(changes[0].record.as_ref().unwrap().key, "revoked/1");
    }
    let took = began.elapsed();
    println!("{WATCHERS} watchers were told within {took:?}");
    // The limit is far above the usual time, because the machine may be busy with other work.
    assert!(took < Duration::from_secs(5), "{took:?}");
    assert_eq!(cluster.raft(leader).await.last_log_index, index + 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_add_is_lost_or_done_twice_when_the_leader_dies() {
    const COUNTERS: i64 = 8;
    const EACH: i64 = 40;
    let mut cluster = Cluster::serving(3).await;
    let leader = cluster.leader().await;
    let records = records(cluster.client(&[0, 1, 2]));
    let mut adding = JoinSet::new();
    for _ in 0..COUNTERS {
        let records = records.clone();
        adding.spawn(async move {
            for _ in 0..EACH {
                records.add("n", 1).await.unwrap();
            }
        });
    }
    while records
        .get::<i64>("n")
        .await
        .unwrap()
        .is_none_or(|n| n.value < COUNTERS)
    {
        tokio::task::yield_now().await;
    }
    cluster.kill(leader);
    while let Some(added) = adding.join_next().await {
        added.unwrap();
    }
    let sum = records.get::<i64>("n").await.unwrap().unwrap().value;
    assert_eq!(sum, COUNTERS * EACH);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_call_extends_all_leases_of_a_worker() {
    let cluster = Cluster::serving(1).await;
    let client = cluster.client(&[0]);
    for id in ["a", "b"] {
        client.create(create(id)).await.unwrap();
    }
    let leases = [claim_one(&client).await, claim_one(&client).await];
    let lock = records(client.clone());
    let lock = lock.lock("l", "", Duration::from_secs(60)).await.unwrap();
    let release = v1::ReleaseRequest {
        delay_ms: 0,
        lease: Some(leases[1].clone()),
        ..Default::default()
    };
    client.release(release).await.unwrap();
    let extend = |lease: &v1::Lease| v1::Settle {
        action: Some(v1::settle::Action::Extend(v1::ExtendRequest {
            lease: Some(lease.clone()),
            lease_ms: 90_000,
            ..Default::default()
        })),
    };
    let settles = vec![extend(&leases[0]), extend(&leases[1]), extend(lock.lease())];
    let batch = v1::SettleBatchRequest { settles };
    let results = client.settle_batch(batch).await.unwrap().results;
    use v1::settle_result::Result as Item;
    let results: Vec<Item> = results.into_iter().filter_map(|item| item.result).collect();
    let extended = Item::Extended(v1::ExtendResponse { lease_ms: 90_000 });
    assert_eq!((&results[0], &results[2]), (&extended, &extended));
    assert!(
        matches!(&results[1], Item::Error(error) if error.reason == "LEASE_LOST"),
        "{results:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_get_waits_on_any_member_until_the_task_is_finished() {
    let cluster = Cluster::serving(3).await;
    let leader = cluster.leader().await;
    let client = cluster.client(&[leader]);
    client.create(create("a")).await.unwrap();
    let lease = claim_one(&client).await;
    let mut waiting = JoinSet::new();
    for (index, min_revision) in [(leader, None), ((leader + 1) % 3, Some(0))] {
        let client = cluster.client(&[index]);
        let get = v1::GetRequest {
            wait_ms: 60_000,
            min_revision,
            ..get("a")
        };
        waiting.spawn(async move { client.get(get).await });
        cluster.until_metric(index, "taskstore_waiters 1").await;
    }
    client.complete(complete(lease)).await.unwrap();
    while let Some(task) = waiting.join_next().await {
        let task = task.unwrap().unwrap();
        assert_eq!(task.state(), v1::TaskState::Completed);
    }
}

#[tokio::test]
async fn concurrent_gets_each_get_what_they_would_alone() {
    let cluster = Cluster::serving(1).await;
    let records = records(cluster.client(&[0]));
    let large = "x".repeat(1_000_000);
    for number in 0..300 {
        records.put(&format!("k{number}"), &number).await.unwrap();
    }
    for number in 0..5 {
        records.put(&format!("l{number}"), &large).await.unwrap();
    }
    let get_all = async |keys: Vec<String>| {
        let gets = keys.iter().map(|key| records.get::<Value>(key));
        let found = futures::future::join_all(gets).await.into_iter();
        Vec::from_iter(found.map(|it| it.map(|it| it.map(|it| it.value)).map_err(drop)))
    };

    let numbers = || (0..1_200).map(|number| number % 400);
    let found = get_all(numbers().map(|it| format!("k{it}")).collect()).await;
    let expected = numbers().map(|it| Ok((it < 300).then(|| json!(it))));
    assert_eq!(found, Vec::from_iter(expected));

    let found = get_all(["k1", "k2", "", "k3"].map(String::from).into()).await;
    let number = |it: u32| Ok(Some(json!(it)));
    assert_eq!(found, [number(1), number(2), Err(()), number(3)]);

    let found = get_all((0..5).map(|it| format!("l{it}")).collect()).await;
    assert!(
        found == vec![Ok(Some(json!(large))); 5],
        "too large together"
    );
}
