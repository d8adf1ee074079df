//! The content from feature level 9 on: a fan-out whose first step found no handler, in a paused group with limits.

use taskstore_api::{TaskStoreClient, v1};

use crate::support::{Cluster, claim, get, lease_of};

const SETTINGS: v1::GroupSettings = v1::GroupSettings {
    max_concurrency: 2,
    rate_limit: 5,
    rate_period_ms: 3_600_000,
};

pub async fn write(cluster: &Cluster, queue: &str) {
    let client = cluster.client(&[0]);
    let id = |step: &str| match step {
        "" => String::new(),
        step => format!("{queue}-{step}"),
    };
    let steps = [
        ("last", "", ""),
        ("left", "last", ""),
        ("right", "last", "left"),
        ("first", "left", ""),
    ];
    let effects = steps.map(|(step, parent, waits_with)| {
        let task = Some(v1::NewTask {
            id: id(step),
            parent: id(parent),
            waits_with: id(waits_with),
            cleanup: step == "right",
            group: "customer".into(),
            ..Default::default()
        });
        v1::Effect {
            effect: Some(v1::effect::Effect::Create(v1::CreateTask {
                queue: queue.into(),
                task,
            })),
        }
    });
    let create = v1::WriteRequest {
        namespace: "shop".into(),
        request_id: queue.into(),
        effects: effects.into(),
        ..Default::default()
    };
    assert!(client.call(create).await.unwrap().done);
    let limit = v1::SetGroupRequest {
        namespace: "shop".into(),
        queue: queue.into(),
        group: "customer".into(),
        settings: Some(SETTINGS),
    };
    client.call(limit).await.unwrap();
    let claim = v1::ClaimRequest {
        queues: vec![queue.into()],
        ..claim(0)
    };
    let release = v1::ReleaseRequest {
        lease: Some(lease_of(client.claim(claim).await.unwrap().tasks.remove(0))),
        delay_ms: 5_000,
        unhandled: true,
        ..Default::default()
    };
    client.call(release).await.unwrap();
    let pause = v1::PauseGroupRequest {
        namespace: "shop".into(),
        queue: queue.into(),
        group: "customer".into(),
        duration_ms: 0,
    };
    client.call(pause).await.unwrap();
}

pub async fn check(client: &TaskStoreClient, queue: &str) {
    let right = client.get(get(&format!("{queue}-right"))).await.unwrap();
    assert_eq!(
        (right.state(), right.cleanup, right.waits_with),
        (v1::TaskState::Pending, true, format!("{queue}-left"))
    );
    let first = client.get(get(&format!("{queue}-first"))).await.unwrap();
    assert_eq!(first.unhandled_ms, Some(5_000));
    let list = v1::ListGroupsRequest {
        namespace: "shop".into(),
        queue: queue.into(),
        ..Default::default()
    };
    let group = client.call(list).await.unwrap().groups.remove(0);
    assert_eq!(
        (group.paused, group.settings, group.unfinished),
        (true, Some(SETTINGS), 4)
    );
}
