//! A transient read error is not damage. The process exits so that it is restarted.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::{Command, Stdio};

#[test]
fn a_transient_read_error_exits_the_process() {
    let dir = tempfile::tempdir().unwrap();
    let volume = dir.path().join("store");
    fs::create_dir(&volume).unwrap();
    // A link to itself gives an error, as too many open files would: the disk's content is unknown.
    symlink("CURRENT", volume.join("CURRENT")).unwrap();
    let ended = Command::new(env!("CARGO_BIN_EXE_taskstore"))
        .args(["dev", "--client-port", "0", "--health-port", "0"])
        .arg("--data-dir")
        .arg(dir.path())
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&ended.stderr);
    assert_eq!(ended.status.code(), Some(74), "{said}");
    assert!(said.contains("cannot run the member; exiting"), "{said}");
}
