//! Tests how much memory sled holds for payloads on the disk. It is the only test of its process, because the calls
//! of another test would free that memory too.

use std::sync::mpsc::channel;

use bytes::Bytes;
use taskstore_storage::spill::Spill;
use tempfile::TempDir;

#[test]
fn a_put_frees_the_memory_that_it_replaces() {
    let dir = TempDir::new().expect("a directory");
    let spill = Spill::create(&dir.path().join("spill"), &Default::default()).expect("created");
    let put = |seqs: std::ops::Range<u64>| {
        let payloads: Vec<_> = seqs.map(|seq| (seq, Bytes::from(vec![7; 100]))).collect();
        spill.put(&payloads).expect("put");
    };
    put(0..20_000);
    put(20_000..40_000);
    // crossbeam runs this closure only after it has freed everything that was retired earlier.
    let (freed, is_freed) = channel();
    crossbeam_epoch::pin().defer(move || freed.send(()));
    put(40_000..40_001);
    assert!(
        is_freed.try_recv().is_ok(),
        "the pages that 40,000 payloads have replaced are kept"
    );
}
