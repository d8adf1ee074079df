//! Tests a volume that is handed to a new member while it has no space for a second directory. The small disk is
//! mounted for that process alone and vanishes with it.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use cluster::member_id;

use crate::support::{Cluster, TIMEOUT, create_with, get};

const NEW: u64 = member_id(2, 2);
const PAYLOAD_BYTES: usize = 256 << 10;
/// The task after which a snapshot is taken, and the number of all tasks.
const SNAPSHOT_AFTER: usize = 120;
const TASKS: usize = 160;
const SCRATCH: &str = "store-1/image";
/// The free space of the small disk: less than the new directory needs while the old one is still there.
const FREE_BYTES: u64 = 8 << 20;

/// Mounts a disk of $1 bytes at $2 and copies the contents of $3 to it. The rewrite runs until the file $4
/// exists. If the rewrite ends earlier, the script runs it again with more space. Then the new member starts.
const SCRIPT: &str = r#"
mount -t tmpfs -o size="$1" tmpfs "$2" || exit 90
cp -a --sparse=never "$3/." "$2/" || exit 91
bytes=$1 volume=$2 prepared=$3 go=$4 from=$5
shift 5
"$@" "$from" & pid=$!
while [ ! -e "$go" ] && kill -0 $pid 2> /dev/null; do sleep 0.05; done
if [ ! -e "$go" ]; then
    wait $pid
    echo "ended with code $?"
    diff -rq "$prepared" "$volume" && echo "everything is as before"
    mount --options-mode ignore -o remount,size=$((bytes + (64 << 20))) "$volume"
    "$@" "$from" & pid=$!
    while [ ! -e "$go" ]; do sleep 0.05; done
fi
kill $pid
wait $pid
exec "$@"
"#;

fn id(number: usize) -> String {
    format!("t{number}")
}

fn payload(number: usize) -> Vec<u8> {
    vec![number as u8; PAYLOAD_BYTES]
}

/// Prepares the volume of one member: a snapshot, a log that continues behind it, and scratch data.
async fn prepared() -> (Cluster, PathBuf) {
    let mut cluster = Cluster::serving(1).await;
    let client = cluster.client(&[0]).with_deadline(TIMEOUT);
    for number in 0..TASKS {
        let request = create_with(&id(number), payload(number));
        client.create(request).await.unwrap();
        if number == SNAPSHOT_AFTER {
            cluster.snapshot(0).await.unwrap();
        }
    }
    cluster.terminate(0);
    cluster.exit(0, Duration::from_secs(20)).await;
    let (volume, prepared) = (cluster.data_dir(0), cluster.dir.path().join("prepared"));
    fs::rename(&volume, &prepared).unwrap();
    fs::create_dir_all(prepared.join(SCRATCH)).unwrap();
    fs::write(prepared.join(SCRATCH).join("db"), vec![1; 100 << 20]).unwrap();
    fs::create_dir(&volume).unwrap();
    (cluster, prepared)
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let files = bench::disk::files(directory).unwrap();
    files.into_iter().map(|(path, _)| path).collect()
}

fn bytes(directory: &Path) -> u64 {
    let pages = |path: &PathBuf| fs::metadata(path).unwrap().len().next_multiple_of(4096);
    files(directory).iter().map(pages).sum()
}

/// Rewrites the volume on a disk with little free space, and starts the new member.
async fn rewritten(cluster: &mut Cluster, prepared: &Path, is_too_small: bool) {
    let from = cluster.members[0].id;
    let (volume, go) = (cluster.data_dir(0), cluster.dir.path().join("go"));
    let mut command = Command::new("unshare");
    if !rustix::process::geteuid().is_root() {
        command.arg("--map-root-user");
    }
    command
        .args(["--mount", "--propagation", "private"])
        .args(["--pid", "--fork", "--kill-child", "bash", "-c", SCRIPT])
        .args(["small-disk", &(bytes(prepared) + FREE_BYTES).to_string()])
        .args([&volume, prepared, &go])
        .arg(format!("--rewrite-from={from}"));
    cluster.members[0].id = NEW;
    cluster.start_within(0, &mut command);
    if is_too_small {
        cluster.until_logged(0, "everything is as before").await;
        let output = cluster.log(0);
        assert!(output.contains("has no space for a second directory"));
        assert!(output.contains("ended with code 74"));
    }
    cluster.until_raft(0, |_| true).await;
    fs::write(&go, "").unwrap();
    let status = cluster.until_ready(0).await;
    assert!(status.raft.unwrap().leads);
    let client = cluster.client(&[0]).with_deadline(TIMEOUT);
    for number in 0..TASKS {
        let task = client.get(get(&id(number))).await;
        let task = task.unwrap_or_else(|error| panic!("{error}\n{}", cluster.log_tails()));
        assert!(task.payload[..] == payload(number), "task {number}");
    }
    // Only the process and its children see the mounted disk.
    let root = PathBuf::from(format!("/proc/{}/root", cluster.pids()[0]));
    let inside = root.join(volume.strip_prefix("/").unwrap());
    assert!(!inside.join("store-1").exists());
    let segments = files(&inside.join("store-2/log"));
    assert_eq!(segments.len(), 9);
    for segment in segments {
        let metadata = fs::metadata(&segment).unwrap();
        assert!(metadata.blocks() * 512 >= metadata.len(), "reserved");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn redundant_data_is_removed_to_fit_the_new_directory() {
    let (mut cluster, prepared) = prepared().await;
    rewritten(&mut cluster, &prepared, false).await;
    assert!(
        cluster
            .log(0)
            .contains("deleting files that can be rebuilt")
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_disk_that_is_too_small_is_unchanged_until_it_has_space() {
    let (mut cluster, prepared) = prepared().await;
    fs::remove_dir_all(prepared.join(SCRATCH)).unwrap();
    let mut snapshots = files(&prepared.join("store-1/snapshots"));
    snapshots.sort();
    // By name the newest snapshot comes last, apart from the ballast.
    let is_snapshot = |path: &PathBuf| path.extension().is_some_and(|is| is == "snapshot");
    let newest = snapshots.iter().rfind(|path| is_snapshot(path)).cloned();
    for path in snapshots
        .iter()
        .filter(|path| Some(*path) != newest.as_ref())
        .filter(|path| path.extension().is_none_or(|is| is != "payloads"))
    {
        fs::remove_file(path).unwrap();
    }
    rewritten(&mut cluster, &prepared, true).await;
}
