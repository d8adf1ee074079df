//! Fault injection for everything but the log. Whatever happens to the snapshots, the install marker or the identity,
//! at rest or while a member runs, the next start follows the table in `taskstore_storage::start` and never loses data silently.

#[path = "../support/faults.rs"]
#[allow(dead_code, reason = "the log's own trials use the rest")]
mod faults;
#[path = "../support/tally.rs"]
mod tally;
#[path = "../support/volume.rs"]
#[allow(dead_code, reason = "the log's own tests use the rest")]
mod volume;

mod case;
mod damage;
mod fixture;
mod identity;
mod running;
mod snapshots;

use fixture::{Fixture, KINDS};
use tally::Tally;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn all_damage_to_storage_is_detected_and_handled_as_the_start_table_says() {
    let seed = trials::seed("--test storage_faults");
    let mut rng = fastrand::Rng::with_seed(seed);
    let fixtures = futures::future::join_all(KINDS.map(Fixture::new)).await;
    let mut tally = Tally::default();
    // Every kind of case belongs in this list, so that one line sums up all of them.
    let kinds = [
        ("snapshots", snapshots::trials(&fixtures, &mut rng).await),
        ("identity", identity::trials(&fixtures, &mut rng).await),
        ("running", running::trials(&fixtures, &mut rng).await),
    ];
    for (kind, of_kind) in kinds {
        println!("{kind}: trials={} {:?}", of_kind.trials, of_kind.rows);
        tally.add(of_kind);
    }
    println!(
        "storage faults: trials={} silent={} seed={seed}",
        tally.trials, tally.silent
    );
    tally.check();
    assert!(tally.trials >= 1_200);
}
