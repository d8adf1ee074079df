//! Packs and unpacks the archives in this directory.

use std::path::Path;
use std::process::Command;

use crate::support::Cluster;

fn tar(mode: &str, name: &str, dir: &Path) -> Command {
    let mut tar = Command::new("tar");
    tar.args([mode, "--gzip", "--no-same-owner"])
        .arg(format!(
            "--file=tests/members/data_directories/{name}.tar.gz"
        ))
        .arg("--directory")
        .arg(dir);
    tar
}

pub fn create(name: &str, dir: &Path) {
    let status = tar("--create", name, dir).arg(".").status();
    assert!(status.unwrap().success());
}

pub fn extract(name: &str, dir: &Path) {
    assert!(tar("--extract", name, dir).status().unwrap().success());
}

/// Returns a store of one member with this volume. The member is not running.
pub fn volume(name: &str) -> Cluster {
    let mut cluster = Cluster::blank(1);
    cluster.kill(0);
    extract(name, &cluster.data_dir(0));
    cluster
}
