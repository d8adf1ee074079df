//! Tests the admin call behind TaskStoreNamespace.

use taskstore_api::v1;
use taskstore_api::v1::declared_item::Desired;

use crate::support::Cluster;

#[tokio::test(flavor = "multi_thread")]
async fn nothing_changes_unless_every_item_is_accepted() {
    let cluster = Cluster::serving(1).await;
    let mut admin = cluster.admin(0).await;
    let mut apply = async |dry_run, items: &[(&str, &Desired)]| {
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
        let items = admin
            .apply_namespace(request)
            .await
            .unwrap()
            .into_inner()
            .items;
        Vec::from_iter(
            items
                .into_iter()
                .map(|it| it.changes.join(", ") + &it.error),
        )
    };
    let queue = Desired::Queue("{maxConcurrency: 3, retention: 2d}".into());
    let schedule = Desired::Schedule("{cron: '@yearly', queue: q}".into());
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
    assert_eq!(
        results[3],
        "backoffInitial must not exceed backoffMax (1000 ms)"
    );
    assert_eq!(apply(true, &valid).await, changes);
    assert_eq!(apply(false, &valid).await, changes);
    assert_eq!(apply(false, &valid).await, ["", ""]);

    let (pause, delete) = (Desired::PauseSchedule(true), Desired::DeleteSchedule(true));
    assert_eq!(
        apply(false, &[("s", &pause), ("none", &pause)]).await,
        ["paused false -> true", ""]
    );
    assert_eq!(apply(false, &valid).await, ["", ""], "the pause stays");
    assert_eq!(
        apply(false, &[("s", &delete), ("none", &delete)]).await,
        ["deleted", ""]
    );
}
