//! Three members, each in its own cgroup and on its own volume, and their peak memory.

use std::fs::File;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use overload::tenant::DEADLINE;
use rustix::process::{Resource, getrlimit, setrlimit};
use tokio::time::{sleep, timeout};

use super::cgroup::Cgroup;
use crate::support::Cluster;

pub const LIMIT_BYTES: u64 = 512 << 20;
const VOLUME_BYTES: u64 = 4 << 30;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);
/// Ends a test that makes no progress.
const TEST_TIMEOUT: Duration = Duration::from_mins(30);
/// Runs in a mount namespace, so that the volume is unmounted however the member ends.
const START: &str = r#"mount -o loop,discard "$1" "$2" && echo $$ > "$3" && shift 3 && exec "$@""#;

pub struct Limited {
    // The processes must end before their cgroups are removed.
    pub cluster: Cluster,
    pub cgroups: Arc<[Cgroup; 3]>,
    peak_bytes: Arc<[AtomicU64; 3]>,
    started: Instant,
}

impl Limited {
    pub async fn serving(limit_bytes: u64, arguments: &[&str]) -> Limited {
        // For thousands of connections. The members inherit it.
        let mut files = getrlimit(Resource::Nofile);
        files.current = files.maximum;
        setrlimit(Resource::Nofile, files).unwrap();

        let mut limited = Limited {
            cluster: Cluster::blank(3),
            cgroups: Arc::new([limit_bytes; 3].map(Cgroup::create)),
            peak_bytes: Arc::default(),
            started: Instant::now(),
        };
        // The log has its default size. A busy machine must not cause elections.
        let timeouts = ["--election-ms-min=3000", "--election-ms-max=5000"];
        let arguments = timeouts.iter().chain(arguments).map(|it| it.to_string());
        limited.cluster.arguments = arguments.collect();
        limited.cluster.timeout = DEADLINE;
        for index in 0..3 {
            let image = limited.image(index);
            File::create(&image).unwrap().set_len(VOLUME_BYTES).unwrap();
            let mut format = Command::new("mkfs.ext4");
            let formatted = format.args(["-q", "-F", "-m0"]).arg(image).status();
            assert!(formatted.expect("mkfs.ext4 is installed").success());
            limited.start(index);
        }
        limited.sample_memory();
        limited.cluster.bootstrap().await.unwrap();
        limited
    }

    pub fn start(&mut self, index: usize) {
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", START, "start"]);
        command.args([self.image(index), self.cluster.data_dir(index)]);
        command.arg(self.cgroups[index].processes_file());
        self.cluster.start_within(index, &mut command);
    }

    fn image(&self, index: usize) -> PathBuf {
        self.cluster.data_dir(index).with_extension("img")
    }

    /// Returns the path of a running member's volume, from outside its mount namespace.
    pub fn volume(&self, index: usize) -> PathBuf {
        let pid = self.cluster.process(index).unwrap().pid();
        format!("/proc/{pid}/root{}", self.cluster.data_dir(index).display()).into()
    }

    /// Samples on a thread, because the load would delay a task. The kernel's own peak includes the page cache.
    fn sample_memory(&self) {
        let (cgroups, peaks) = (Arc::downgrade(&self.cgroups), self.peak_bytes.clone());
        thread::spawn(move || {
            while let Some(cgroups) = cgroups.upgrade() {
                for (cgroup, peak) in cgroups.iter().zip(&*peaks) {
                    peak.fetch_max(cgroup.unreclaimable_bytes(), Ordering::Relaxed);
                }
                drop(cgroups);
                thread::sleep(SAMPLE_INTERVAL);
            }
        });
    }

    fn peak_mib(&self) -> [u64; 3] {
        let peaks = self.peak_bytes.each_ref();
        peaks.map(|peak| peak.load(Ordering::Relaxed) >> 20)
    }

    /// Runs a test. Fails at the first OOM kill, or at the end if a member has used 90% of `LIMIT_BYTES`.
    pub async fn watch(mut self, test: impl AsyncFnOnce(&mut Limited)) {
        let cgroups = self.cgroups.clone();
        let is_killed = || cgroups.iter().any(|cgroup| cgroup.oom_kills() > 0);
        let killed = async {
            while !is_killed() {
                sleep(SAMPLE_INTERVAL).await;
            }
        };
        tokio::select! {
            () = killed => {}
            ended = timeout(TEST_TIMEOUT, test(&mut self)) => ended.expect("the test ends"),
        }
        assert!(!is_killed(), "a member was OOM-killed");
        let is_safe = |mib: &u64| (1..(LIMIT_BYTES >> 20) * 9 / 10).contains(mib);
        let peaks = self.peak_mib();
        assert!(peaks.iter().all(is_safe), "peak memory is {peaks:?} MiB");
    }
}

impl Drop for Limited {
    fn drop(&mut self) {
        let (peaks, seconds) = (self.peak_mib(), self.started.elapsed().as_secs());
        println!("peak memory {peaks:?} MiB, {seconds} s");
        if thread::panicking() {
            println!("{}", self.cluster.log_tails());
        }
    }
}
