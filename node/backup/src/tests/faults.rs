//! An object store with every kind of transient failure. However often it fails, every listed backup is complete, and
//! in the end there is exactly one.

use std::sync::{Arc, Mutex};

use object_store::memory::InMemory;

use super::rig::{Cut, back_up, cut, objects, order, ours, proven};
use crate::error::Error;
use crate::progress::ProgressReporter;
use crate::testing::{FaultyStore, bucket_over, random_faults};
use crate::write::write;

const RUNS: u64 = 120;
/// How many attempts a run may need.
const ORDERS_MAX: usize = 60;

/// Returns a store that fails one request in six, in a way that fits the kind of request.
pub fn unreliable(memory: &Arc<InMemory>, seed: u64) -> Arc<FaultyStore> {
    let fault = Mutex::new(random_faults(seed, 6));
    FaultyStore::new(memory.clone(), move |access, _| {
        fault.lock().expect("no panic under it")(access)
    })
}

async fn run(seed: u64, cuts: [&Cut; 2]) {
    let memory = Arc::new(InMemory::new());
    let archive = ours(&bucket_over(unreliable(&memory, seed)));
    let (asked, reporter) = (order("b-1"), ProgressReporter::default());
    let mut ordered = 0;
    let manifest = loop {
        assert!(ordered < ORDERS_MAX, "seed {seed}: never done");
        // Two members work at once, as if the operator had lost sight of the first.
        let (one, two) = tokio::join!(
            write(&archive, &cuts[ordered % 2].handle, &asked, &reporter),
            write(&archive, &cuts[(ordered + 1) % 2].handle, &asked, &reporter),
        );
        ordered += 1;
        let listed = proven(&memory).await;
        assert!(listed.len() <= 1, "seed {seed}");
        for response in [&one, &two] {
            match response {
                Ok(manifest) => assert_eq!(listed.first(), Some(manifest), "seed {seed}"),
                Err(Error::Unavailable { .. }) => {}
                Err(error) => panic!("seed {seed}: not its own fault, and yet: {error}"),
            }
        }
        if let Ok(manifest) = one.or(two) {
            break manifest;
        }
    };
    let again = back_up(&bucket_over(memory.clone()), cuts[0], &asked).await;
    assert_eq!(again.expect("there is one"), manifest, "seed {seed}");
    let manifests = objects(&memory).await;
    let manifests = manifests
        .keys()
        .filter(|path| path.filename() == Some("manifest.json"));
    assert_eq!(manifests.count(), 1, "seed {seed}");
}

#[tokio::test]
async fn random_faults_end_with_one_backup_and_never_a_partial_one() {
    let first = trials::seed("--lib backup::tests::faults");
    let (one, two) = (cut("one", 5), cut("two", 5));
    for seed in first..first + trials::count(RUNS / 6, RUNS) {
        run(seed, [&one, &two]).await;
    }
}
