//! Tests that a leader proposes nothing else until the store has its feature level and budgets.

use super::{Cluster, Serving, create, set_budgets};
use crate::request::{Error, Request, UnavailableCause};
use state::commands::Command;
use state::model::Level;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_level_comes_first_then_the_budgets_and_then_any_other_command() {
    let cluster = Cluster::start(1).await;
    let call = async |request| cluster.call(1, request).await;
    let assert_waits = async |request| {
        let before = cluster.last_applied(1);
        let result = call(request).await;
        assert!(
            matches!(
                result,
                Err(Error::Unavailable {
                    cause: UnavailableCause::NotReady,
                    ..
                })
            ),
            "{result:?}"
        );
        assert_eq!(cluster.last_applied(1), before);
    };
    call(Request::Write(Command::SetLevel(Level(9))))
        .await
        .unwrap();
    assert_waits(Request::Write(Command::Tick)).await;
    assert_waits(Request::Write(set_budgets())).await;

    call(Request::Write(Command::SetLevel(Level::FIRST_SERVED)))
        .await
        .unwrap();
    assert_waits(Request::Write(Command::Tick)).await;
    assert_waits(create("a")).await;

    call(Request::Write(set_budgets())).await.unwrap();
    call(create("a")).await.unwrap();
}
