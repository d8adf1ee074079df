//! Tests that nothing a producer does delays what frees space or keeps a lease.

use super::*;
use crate::commands::{ExtendLease, Release};
use crate::model::{CreateEffect, Token};
use crate::testing::records::{acquire, add, delete, held, key};

fn create(number: u64) -> Effect {
    let new = Creation::new(v1::NewTask {
        id: format!("new{number}"),
        ..plain()
    });
    Effect::CreateTask(CreateEffect {
        queue: name("q"),
        new,
    })
}

#[test]
fn workers_continue_while_producers_flood_a_full_namespace() {
    let floods: [fn(u64) -> Effect; 2] = [create, |_| add("count", 1)];
    for (flood, is_rejected) in floods.into_iter().zip([true, false]) {
        let mut world = world();
        world.one(quota("ns", 512 << 10));
        let mut client = world.client("ns");
        client
            .write(vec![put("old", "value"), add("count", 1)])
            .unwrap();
        let token = client
            .write(vec![acquire("lock", "me", true)])
            .unwrap()
            .revision;
        let parent = v1::NewTask {
            id: "parent".into(),
            ..plain()
        };
        let child = v1::NewTask {
            parent: "parent".into(),
            ..plain()
        };
        client.create_all(vec![parent, child]).unwrap();
        client.fill(plain());
        let leases = client.claim(2);
        for number in 0..2_000 {
            let _ = client.write(vec![flood(number)]);
        }
        assert!(client.write(vec![flood(2_000)]).unwrap_err().is_temporary());

        for _ in 0..2_000 {
            let extend = ExtendLease {
                held: held("lock", token),
                lease_ms: 0,
            };
            assert!(client.write(vec![Effect::Extend(extend)]).unwrap().done);
        }
        client.settle(&leases[0], result_of(1_000)).unwrap();
        let complete = settle_effect(&leases[1].id.to_text(), leases[1].token, result_of(10));
        let release = Effect::Release(Release {
            key: key("lock"),
            token: Token(token),
        });
        if is_rejected {
            client.write(vec![put("old", "other")]).unwrap();
        }
        for effect in [complete, delete("old"), release] {
            assert!(client.write(vec![effect]).unwrap().done);
        }
        assert!(world.state.total_bytes(Resource::Memory) < 560 << 10);
        world.check();
    }
}

#[test]
fn a_task_that_cannot_get_a_lease_says_why() {
    let mut world = world();
    world
        .client("ns")
        .in_queue("other")
        .create(v1::NewTask {
            id: "waits".into(),
            ..plain()
        })
        .unwrap();
    world.client("ns").fill(plain());
    world.client("ns").claim(1_000);
    assert!(world.message("waits").namespace_full);
}

#[test]
fn eviction_takes_recent_tasks_last_whichever_queue_is_largest() {
    let mut world = world();
    for queue in 0..20 {
        for _ in 0..4 {
            world
                .client("ns")
                .in_queue(&format!("q{queue}"))
                .run(result_of(10_000));
        }
    }
    world.pass(65_000);
    let recent =
        Vec::from_iter((0..50).map(|_| world.client("ns").in_queue("busy").run(result_of(10_000))));
    assert!(world.evicted(Evicted::Tasks) > 20);
    assert!(recent.iter().all(|id| world.client("ns").get(id).is_some()));
}

#[test]
fn a_request_larger_than_the_quota_is_not_told_to_retry() {
    let mut world = world();
    world.one(quota("ns", 64 << 10));
    let rejected = world
        .client("ns")
        .write(vec![put("large", &"x".repeat(100_000))]);
    assert_eq!(
        rejected.unwrap_err().to_string(),
        "the request does not fit into the memory quota of 64 KiB of namespace ns; make it smaller, or raise spec.quotas"
    );
}
