//! What a handler receives and can reply, beyond its payload and outcome.

use anyhow::Result;
use axum::http::{HeaderMap, StatusCode};
use taskstore_api::v1::TaskState::{Completed, Discarded};
use taskstore_api::v1::{self, NewTask, Wait};
use tokio::net::TcpListener;

use crate::fixture::{Fixture, task};

/// Starts an app that does what the task's kind says, and returns the flag for it.
async fn app() -> Result<String> {
    let handle = async |request: HeaderMap| {
        let field = |name| {
            request
                .get(format!("taskstore-task-{name}"))
                .map_or("", |it| it.to_str().unwrap())
        };
        let (status, header) = match field("kind") {
            "pause" => (429, ("taskstore-pause-group", "3600")),
            "busy" => (429, ("retry-after", "3600")),
            "crash" => (503, ("server", "envoy")),
            "moved" => (302, ("location", "/login?secret=1")),
            _ => (200, ("content-type", "text/plain")),
        };
        let body = format!("{} {}", field("parent"), field("progress"));
        (StatusCode::from_u16(status).unwrap(), [header], body)
    };
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let flag = format!("--url=http://{}/", listener.local_addr()?);
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(handle)).into_future());
    Ok(flag)
}

/// Like `app`.
const SCRIPT: &str = r#"
    case $TASKSTORE_TASK_KIND in
        pause) echo throttled; echo 'Taskstore-Pause-Group: 3600'; exit 69;;
        busy) exit 69;;
    esac
    printf '%s %s' "$TASKSTORE_TASK_PARENT" "$TASKSTORE_TASK_PROGRESS""#;

#[tokio::test]
#[ignore = "slow"]
async fn a_release_pauses_the_group_only_if_the_handler_asks() -> Result<()> {
    for arguments in [&[&*app().await?][..], &["--", "sh", "-c", SCRIPT]] {
        let it = Fixture::start(1).await?;
        for (id, kind, group) in [
            ("a1", "pause", "a"),
            ("a2", "", "a"),
            ("b1", "busy", "b"),
            ("b2", "", "b"),
        ] {
            let group = group.into();
            it.create(NewTask {
                group,
                ..task(id, kind)
            })
            .await?;
        }
        let _worker = it.work(&[&["-c1"], arguments].concat()).await?;
        it.until_state("b2", Completed).await?;
        let held = it
            .until_task("a2", |task| task.waits_for() == Wait::Pause)
            .await?;
        assert!(held.lease_token == 0 && held.waits_until_ms > held.created_ms + 3_500_000);
        assert_eq!(it.until_task("a1", |_| true).await?.attempts, 0);
    }
    Ok(())
}

#[tokio::test]
async fn a_handler_gets_its_parent_and_the_last_progress() -> Result<()> {
    let long = "é".repeat(2_000);
    let (url, command) = (app().await?, ["--", "sh", "-c", SCRIPT]);
    for (arguments, cases) in [
        (&[&*url][..], [("page 7", "page%207"), (&long, "")]),
        (&command, [("page 7", "page 7"), ("a\0b", "")]),
    ] {
        let it = Fixture::start(1).await?;
        let child = |id| NewTask {
            parent: "order".into(),
            ..task(id, "")
        };
        let (namespace, queue) = ("default".to_owned(), "jobs".to_owned());
        let batch = v1::CreateBatchRequest {
            namespace: namespace.clone(),
            queue: queue.clone(),
            tasks: vec![task("order", ""), child("0"), child("1")],
        };
        it.client.call(batch).await?;
        let claim = v1::ClaimRequest {
            namespace: namespace.clone(),
            queues: vec![queue],
            max_tasks: 2,
            ..Default::default()
        };
        for (claimed, (progress, _)) in it.client.claim(claim).await?.tasks.into_iter().zip(cases) {
            let lease = Some(v1::Lease {
                namespace: namespace.clone(),
                id: claimed.task.unwrap_or_default().id,
                lease_token: claimed.lease_token,
                ..Default::default()
            });
            let extend = v1::ExtendRequest {
                lease: lease.clone(),
                progress: progress.into(),
                lease_ms: 0,
            };
            it.client.call(extend).await?;
            it.client
                .release(v1::ReleaseRequest {
                    lease,
                    ..Default::default()
                })
                .await?;
        }
        let _worker = it.work(arguments).await?;
        for (id, (_, received)) in ["0", "1"].into_iter().zip(cases) {
            assert_eq!(
                it.until_state(id, Completed).await?.result,
                format!("order {received}")
            );
        }
    }
    Ok(())
}

#[tokio::test]
#[ignore = "slow"]
async fn a_task_that_always_gets_a_proxys_503_uses_its_attempts() -> Result<()> {
    let it = Fixture::start(1).await?;
    let _worker = it.work(&[&app().await?]).await?;
    it.create(task("one", "crash")).await?;
    let error = it.until_state("one", Discarded).await?.error;
    assert!(error.starts_with("HTTP 503"), "{error}");
    Ok(())
}

#[tokio::test]
async fn the_error_of_a_redirect_has_its_target_without_the_query() -> Result<()> {
    let it = Fixture::start(1).await?;
    let flag = app().await?;
    let _worker = it.work(&[&flag]).await?;
    it.create(task("one", "moved")).await?;
    let expected = format!("HTTP 302 to {}login", flag.trim_start_matches("--url="));
    assert_eq!(it.until_state("one", Discarded).await?.error, expected);
    Ok(())
}

#[tokio::test]
async fn output_over_the_limit_is_dead_lettered_unless_it_is_no_result() -> Result<()> {
    let it = Fixture::start(1).await?;
    let large = |id| NewTask {
        payload: "[INFO] ".repeat(10_000).into(),
        max_attempts: 5,
        ..task(id, "")
    };
    let worker = it.work(&["--no-result", "--", "cat"]).await?;
    it.create(large("log")).await?;
    assert_eq!(it.until_state("log", Completed).await?.result, "");
    drop(worker);

    let _worker = it.work(&["--", "cat"]).await?;
    it.create(large("result")).await?;
    let dead = it.until_task("result", |task| task.finished_ms > 0).await?;
    assert_eq!((dead.state(), dead.attempts), (Discarded, 1));
    assert!(dead.error.contains("--no-result"), "{}", dead.error);
    Ok(())
}
