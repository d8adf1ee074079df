//! A cgroup with a memory limit, which is removed when it is dropped. Creating one needs root.

use std::fs;
use std::path::{Path, PathBuf};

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
        if cgroup.version == Version::V1 {
            // v1 counts socket buffers only once they have a limit.
            let file = cgroup.directory.join("memory.kmem.tcp.limit_in_bytes");
            fs::write(file, (1_u64 << 40).to_string()).unwrap();
        }
        cgroup
    }

    pub fn set_limit(&self, bytes: u64) {
        let file = self.directory.join(self.version.limit_file());
        fs::write(file, bytes.to_string()).unwrap();
    }

    /// A process joins the cgroup by writing its id to this file.
    pub fn processes_file(&self) -> PathBuf {
        self.directory.join("cgroup.procs")
    }

    pub fn oom_kills(&self) -> u64 {
        sum(
            &self.file("memory.oom_control", "memory.events"),
            &["oom_kill"],
        )
    }

    /// Anonymous memory and socket buffers. The kernel can reclaim the page cache.
    pub fn unreclaimable_bytes(&self) -> u64 {
        let stat = self.directory.join("memory.stat");
        match self.version {
            Version::V1 => {
                let sockets = self.directory.join("memory.kmem.tcp.usage_in_bytes");
                let sockets = fs::read_to_string(sockets).unwrap();
                sum(&stat, &["rss"]) + sockets.trim().parse::<u64>().unwrap()
            }
            Version::V2 => sum(&stat, &["anon", "sock"]),
        }
    }

    fn file(&self, v1: &str, v2: &str) -> PathBuf {
        self.directory.join(match self.version {
            Version::V1 => v1,
            Version::V2 => v2,
        })
    }
}

fn sum(file: &Path, keys: &[&str]) -> u64 {
    let text = fs::read_to_string(file).unwrap();
    let value = |key: &&str| {
        let mut lines = text.lines();
        let value = lines.find_map(|line| line.strip_prefix(key)?.strip_prefix(' '));
        value.unwrap().parse::<u64>().unwrap()
    };
    keys.iter().map(value).sum()
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir(&self.directory) {
            eprintln!("cannot remove {}: {error}", self.directory.display());
        }
    }
}
