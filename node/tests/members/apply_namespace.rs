//! Tests the admin call behind TaskStoreNamespace.

use taskstore_api::v1;
use taskstore_api::v1::declared_item::Desired;

use crate::support::{Cluster, create_in};

/// Returns the changes or the error of each item.
pub async fn send(cluster: &Cluster, dry_run: bool, items: &[(&str, &Desired)]) -> Vec<String> {
    let items = items.iter().map(|(name, desired)| v1::DeclaredItem {
        name: (*name).into(),
        desired: Some((*desired).clone()),
    });
    let request = v1::ApplyNamespaceRequest {
        namespace: "billing".into(),
        items: items.collect(),
        dry_run,
        caller: "test".into(),
    };
    let response = cluster.admin(0).await.apply_namespace(request).await;
    let results = response.unwrap().into_inner().items.into_iter();
    results
        .map(|it| it.changes.join(", ") + &it.error)
        .collect()
}

fn yearly() -> Desired {
    Desired::Schedule("{cron: '@yearly', queue: q}".into())
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_changes_unless_every_item_is_valid() {
    let cluster = Cluster::serving(1).await;
    let apply = async |dry_run, items: &[(&str, &Desired)]| send(&cluster, dry_run, items).await;
    let queue = Desired::Queue("{maxConcurrency: 3, retention: 2d}".into());
    let schedule = yearly();
    let valid = [("q", &queue), ("s", &schedule)];
    let changes = [
        "maxConcurrency default -> 3, retention default -> 2d",
        "created",
    ];

    let newer = Desired::Queue("{maxConcurrency2: 1}".into());
    let reversed = Desired::Queue("{backoffInitial: 2s, backoffMax: 1s}".into());
    let results = apply(
        false,
        &[&valid[..], &[("n", &newer), ("r", &reversed)]].concat(),
    )
    .await;
    assert_eq!(
        results[2],
        "unknown field maxConcurrency2 (did you mean maxConcurrency?)"
    );
    assert_eq!(results[3], "backoffInitial must not exceed backoffMax (1s)");
    assert_eq!(apply(true, &valid).await, changes);
    assert_eq!(apply(false, &valid).await, changes);
    assert_eq!(apply(false, &valid).await, ["", ""]);

    let (pause, delete) = (Desired::PauseSchedule(true), Desired::DeleteSchedule(true));
    assert_eq!(
        apply(false, &[("s", &pause), ("none", &pause)]).await,
        ["paused false -> true", ""]
    );
    assert_eq!(
        apply(false, &[("s", &delete), ("none", &delete)]).await,
        ["deleted", ""]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_owner_resumes_what_a_revocation_has_paused_but_not_a_manual_pause() {
    let cluster = Cluster::serving(1).await;
    let (schedule, pause) = (yearly(), Desired::PauseSchedule(true));
    let declared = [("manual", &schedule), ("revoked", &schedule)];
    send(&cluster, false, &declared).await;
    let by_hand = v1::SetScheduleRequest {
        namespace: "billing".into(),
        name: "manual".into(),
        queue: "q".into(),
        cron: "0 0 1 1 *".into(),
        paused: Some(true),
        ..Default::default()
    };
    cluster.client(&[0]).call(by_hand).await.unwrap();
    send(&cluster, false, &[("manual", &pause), ("revoked", &pause)]).await;
    assert_eq!(
        send(&cluster, false, &declared).await,
        ["", "paused true -> false"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renamed_schedule_stays_until_its_replacement_fits() {
    let cluster = Cluster::serving(1).await;
    let set_quota = async |memory_bytes| {
        let quotas = vec![v1::Quota {
            namespaces: vec!["billing".into()],
            memory_bytes,
            ..Default::default()
        }];
        cluster
            .admin(0)
            .await
            .set_quotas(v1::SetQuotasRequest { quotas })
            .await
            .unwrap();
    };
    let [before, after] = [1, 2].map(|it| Desired::Queue(format!("{{maxConcurrency: {it}}}")));
    let (schedule, delete) = (yearly(), Desired::DeleteSchedule(true));
    send(&cluster, false, &[("q", &before), ("nightly", &schedule)]).await;
    set_quota(1).await;
    let renamed = [
        ("q", &after),
        ("nightly", &delete),
        ("nightly-report", &schedule),
    ];
    let results = send(&cluster, false, &renamed).await;
    let kept = "it is removed once schedule nightly-report has been applied";
    assert_eq!(results[..2], ["maxConcurrency 1 -> 2", kept]);
    assert!(results[2].contains("quota"), "{results:?}");
    set_quota(1 << 20).await;
    assert_eq!(
        send(&cluster, false, &renamed).await,
        ["", "deleted", "created"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_that_must_drain_first_holds_up_no_other_item() {
    let cluster = Cluster::serving(1).await;
    let task = create_in("billing", "early");
    cluster.client(&[0]).create(task.clone()).await.unwrap();
    let (fifo, schedule) = (Desired::Queue("{ordered: true}".into()), yearly());
    let items = [(&*task.queue, &fifo), ("s", &schedule)];
    send(&cluster, false, &items).await;
    let waits = "ordered can change only while it has no unfinished tasks";
    assert_eq!(send(&cluster, true, &items).await, [waits, ""]);
}
