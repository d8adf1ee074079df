//! A volume of a given size for one member, so that a test does not depend on the machine's free space.

use std::io::Read;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// `cat` keeps the mount namespace alive until its input closes.
const SCRIPT: &str = r#"mount -t tmpfs -o size="$1" tmpfs "$2" && echo && exec cat"#;

/// A tmpfs that only processes started by `enter` see. It keeps its files while they restart.
pub struct Tmpfs(Child);

impl Tmpfs {
    pub fn mount(dir: &Path, bytes: usize) -> Tmpfs {
        std::fs::create_dir_all(dir).unwrap();
        let mut command = Command::new("unshare");
        command
            .args((!is_root()).then_some("--map-root-user"))
            .args(["--mount", "sh", "-c", SCRIPT, "volume", &bytes.to_string()])
            .arg(dir)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut volume = Tmpfs(command.spawn().unwrap());
        let mounted = volume.0.stdout.take().unwrap().read_exact(&mut [0]);
        mounted.expect("cannot mount a tmpfs");
        volume
    }

    /// Returns a wrapper for `Cluster::start_within`.
    pub fn enter(&self) -> Command {
        let mut command = Command::new("nsenter");
        command.args(["--mount", "--target", &self.0.id().to_string()]);
        if !is_root() {
            command.args(["--user", "--preserve-credentials"]);
        }
        command
    }
}

impl Drop for Tmpfs {
    fn drop(&mut self) {
        // This closes its input first.
        let _ = self.0.wait();
    }
}

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}
