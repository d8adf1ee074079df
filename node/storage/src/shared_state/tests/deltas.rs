//! Tests the transfer of deltas between two stores.

use std::fs;

use super::*;
use crate::files::paths_in;
use crate::snapshot::DeltaStart;

const BYTES: usize = 10_000;

impl Member {
    /// Returns how many payloads were sent, and the checkpoint unless the transfer stopped after `chunks_max`.
    fn receive(
        &self,
        from: &SnapshotHandle,
        chunks_max: usize,
    ) -> io::Result<(usize, Option<SnapshotHandle>)> {
        let mut receiver = DeltaReceiver::begin(&self.store);
        let (mut delta, mut sent) = (from.delta(receiver.last_seq())?, 0);
        for _ in 0..chunks_max {
            let chunk = delta.read(BYTES)?;
            if chunk.is_empty() {
                assert_eq!(delta.bytes as usize / BYTES, sent / BYTES);
                return Ok((sent / BYTES, Some(receiver.finish()?)));
            }
            sent += chunk.len();
            receiver.write(&chunk)?;
        }
        Ok((sent / BYTES, None))
    }

    async fn catch_up(&self, from: &SnapshotHandle) -> io::Result<usize> {
        let (payloads, received) = self.receive(from, usize::MAX)?;
        let received = with_meta(received.unwrap())?;
        self.store.install(received.meta, received.snapshot).await?;
        assert_eq!(self.store.read(State::hash), from.header.state_hash);
        assert_eq!(self.temporary_files(), 0);
        Ok(payloads)
    }

    fn temporary_files(&self) -> usize {
        let paths = paths_in(self.store.snapshots().dir()).unwrap().into_iter();
        paths
            .filter(|it| it.extension().is_some_and(|it| it == "tmp"))
            .count()
    }
}

async fn with_tasks(count: usize) -> Member {
    let mut member = Member::with_checkpoints().await;
    member.create(0..count, BYTES).await;
    member
}

#[tokio::test]
async fn each_round_sends_only_the_new_payloads() {
    let (mut leader, follower) = (with_tasks(20).await, Member::new());
    leader.create(100..102, 0).await;
    assert_eq!(
        follower
            .catch_up(&leader.cut().await.unwrap())
            .await
            .unwrap(),
        20
    );
    leader.finish(15).await;
    leader.create(20..23, BYTES).await;
    assert_eq!(
        follower
            .catch_up(&leader.cut().await.unwrap())
            .await
            .unwrap(),
        3
    );
    leader.create(102..103, 0).await;
    let sent = leader.cut().await.unwrap();
    assert_eq!(follower.catch_up(&sent).await.unwrap(), 0);
    follower.has_payloads(15..23, BYTES).await;

    let follower = follower.restart();
    follower.has_payloads(100..103, 0).await;
    let backup = follower
        .store
        .snapshots()
        .newest()
        .unwrap()
        .export()
        .unwrap();
    assert_eq!(backup.id, sent.export().unwrap().id);
}

#[tokio::test]
async fn payloads_after_the_receivers_checkpoint_are_sent_again() {
    let (leader, mut follower) = (with_tasks(20).await, with_tasks(5).await);
    follower.cut().await.unwrap();
    follower.create(5..15, BYTES).await;
    assert_eq!(
        follower
            .catch_up(&leader.cut().await.unwrap())
            .await
            .unwrap(),
        15
    );
    follower.has_payloads(0..20, BYTES).await;
}

#[tokio::test]
async fn an_interrupted_transfer_resumes_with_a_newer_state() {
    let (mut leader, follower) = (with_tasks(20).await, Member::new());
    assert_eq!(
        follower
            .receive(&leader.cut().await.unwrap(), 13)
            .unwrap()
            .0,
        12
    );
    leader.finish(2).await;
    let (payloads, never_installed) = follower
        .receive(&leader.cut().await.unwrap(), usize::MAX)
        .unwrap();
    assert_eq!(payloads, 8);
    drop(never_installed);
    leader.create(20..21, BYTES).await;
    assert_eq!(
        follower
            .catch_up(&leader.cut().await.unwrap())
            .await
            .unwrap(),
        1
    );
    follower.restart().has_payloads(2..21, BYTES).await;
}

#[tokio::test]
async fn an_interrupted_transfer_starts_over_for_an_older_state_with_other_tasks() {
    let (mut leader, follower) = (with_tasks(20).await, Member::new());
    let older = leader.cut().await.unwrap();
    leader.finish(2).await;
    follower.receive(&leader.cut().await.unwrap(), 5).unwrap();
    follower.catch_up(&older).await.unwrap_err();
    assert_eq!(follower.catch_up(&older).await.unwrap(), 20);
    follower.has_payloads(0..20, BYTES).await;
}

#[tokio::test]
async fn an_abandoned_transfer_is_removed_once_the_log_has_delivered_its_tasks() {
    let (leader, mut follower) = (with_tasks(20).await, with_tasks(1).await);
    follower.receive(&leader.cut().await.unwrap(), 5).unwrap();
    follower.cut().await.unwrap();
    assert_eq!(follower.temporary_files(), 1);
    follower.create(1..20, BYTES).await;
    follower.cut().await.unwrap();
    assert_eq!(follower.temporary_files(), 0);
}

#[tokio::test]
async fn a_receiver_whose_task_differs_requests_everything() {
    let (leader, mut follower) = (with_tasks(20).await, with_tasks(4).await);
    follower.create(99..100, BYTES).await;
    follower.cut().await.unwrap();
    let sent = leader.cut().await.unwrap();
    let error = follower.catch_up(&sent).await.unwrap_err();
    assert!(error.to_string().contains("differs"), "{error}");
    assert_eq!(follower.catch_up(&sent).await.unwrap(), 20);
    follower.has_payloads(0..20, BYTES).await;
}

#[tokio::test]
async fn a_kept_file_keeps_its_damage_marks() {
    let (leader, follower) = (with_tasks(20).await, with_tasks(5).await);
    let own = follower.cut().await.unwrap();
    let file = own.paths().into_iter().find(|it| it != own.path()).unwrap();
    let follower = follower.restart();
    fs::write(file, vec![0; 5 * BYTES]).unwrap();
    assert_eq!(follower.payload(1).await.unwrap(), None);
    follower
        .catch_up(&leader.cut().await.unwrap())
        .await
        .unwrap();
    assert_eq!(follower.store.damaged_payloads().await.unwrap().len(), 4);
}

#[tokio::test]
async fn a_changed_or_truncated_delta_is_rejected() {
    let (leader, follower) = (with_tasks(2).await, Member::new());
    let mut delta = leader.cut().await.unwrap().delta(0).unwrap();
    let [start, mut first] = [(); 2].map(|()| delta.read(BYTES).unwrap());
    let begin = || {
        let mut receiver = DeltaReceiver::begin(&follower.store);
        receiver.write(&start).unwrap();
        receiver
    };
    first[BYTES / 2] ^= 1;
    begin().write(&first).unwrap_err();
    first[BYTES / 2] ^= 1;
    let mut receiver = begin();
    receiver.write(&first).unwrap();
    receiver.finish().unwrap_err();
}

#[tokio::test]
async fn a_delta_that_does_not_fit_is_rejected_before_its_data() {
    let header = Header::clone(&with_tasks(1).await.cut().await.unwrap().header);
    let start = postcard::to_vec(&DeltaStart {
        header,
        bytes: 1 << 60,
    })
    .unwrap();
    let error = DeltaReceiver::begin(&Member::new().store)
        .write(&start)
        .unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::StorageFull);
}
