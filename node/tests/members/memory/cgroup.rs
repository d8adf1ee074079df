//! A cgroup with a memory limit, which is removed when it is dropped. Creating one needs root.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use member::cgroup::{MemoryCgroup, Version};

pub struct Cgroup {
    directory: PathBuf,
    version: Version,
}

impl Cgroup {
    pub fn create(limit_bytes: u64) -> Cgroup {
        let own = MemoryCgroup::own().expect("the memory controller is mounted");
        // In v2, a cgroup that has processes cannot pass controllers on to its children.
        let is_usable = |parent: &&Path| {
            let controllers = fs::read_to_string(parent.join("cgroup.subtree_control"));
            own.version == Version::V1 || controllers.is_ok_and(|all| all.contains("memory"))
        };
        let parent = own.directories().find(is_usable);
        let parent = parent.expect("a cgroup enables the memory controller for its children");
        let cgroup = Cgroup {
            directory: parent.join(format!("taskstore-test-{}", uuid::Uuid::new_v4())),
            version: own.version,
        };
        fs::create_dir(&cgroup.directory).unwrap();
        cgroup.set_limit(limit_bytes);
        let swap = cgroup.file("memory.swappiness", "memory.swap.max");
        if swap.exists() {
            fs::write(swap, "0").unwrap();
        }
        cgroup
    }

    pub fn set_limit(&self, bytes: u64) {
        let file = self.directory.join(self.version.limit_file());
        fs::write(file, bytes.to_string()).unwrap();
    }

    /// Returns a command that runs its arguments in this cgroup.
    pub fn command(&self) -> Command {
        let mut command = Command::new("sh");
        command
            .args(["-c", r#"echo $$ > "$0" && exec "$@""#])
            .arg(self.directory.join("cgroup.procs"));
        command
    }

    pub fn oom_kills(&self) -> u64 {
        let events = fs::read_to_string(self.file("memory.oom_control", "memory.events")).unwrap();
        let kills = events
            .lines()
            .find_map(|line| line.strip_prefix("oom_kill "));
        kills.unwrap().parse().unwrap()
    }

    fn file(&self, v1: &str, v2: &str) -> PathBuf {
        self.directory.join(match self.version {
            Version::V1 => v1,
            Version::V2 => v2,
        })
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir(&self.directory) {
            eprintln!("cannot remove {}: {error}", self.directory.display());
        }
    }
}
