//! Tests installing the client from a git URL.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;
use std::{env, fs};

const MANUAL: &str = include_str!("../../../../../docs/rust.md");

/// Commits the work tree's crates to a new repository, and creates an application.
const SETUP: &str = r#"
git init -q --bare repository
(
  export GIT_DIR="$PWD/repository" GIT_WORK_TREE="$ROOT"
  cd "$ROOT"
  git add '*Cargo.toml' '*/lib.rs' '*/main.rs'
  git -c user.name=test -c user.email=test@example.org commit -qm crates
)
REPOSITORY="file://$PWD/repository"
mkdir -p app/src
cd app
touch src/lib.rs
printf '[package]\nname = "app"\nedition = "2024"\n[workspace]\n' > Cargo.toml
"#;

/// Our lock file selects the versions that are already downloaded.
const RESOLVE: &str = r#"
cp "$ROOT/Cargo.lock" .
cargo tree --offline --prefix none
"#;

#[test]
fn the_manuals_git_dependency_resolves() {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("git-install");
    let _ = fs::remove_dir_all(&dir);
    // A separate Cargo home keeps the clone out of the developer's.
    let home = dir.join("home");
    fs::create_dir_all(&home).unwrap();
    let real_home = env::var_os("CARGO_HOME")
        .map_or_else(|| env::home_dir().unwrap().join(".cargo"), Into::into);
    for shared in ["registry", "config.toml"] {
        symlink(real_home.join(shared), home.join(shared)).unwrap();
    }
    let add = MANUAL.lines().find(|line| line.contains("--git")).unwrap();
    let output = Command::new("sh")
        .args(["-ec", &[SETUP, add, RESOLVE].concat()])
        .current_dir(&dir)
        .env("ROOT", concat!(env!("CARGO_MANIFEST_DIR"), "/../../.."))
        .env("CARGO_HOME", home)
        .env("CARGO_NET_OFFLINE", "false")
        .env("GIT_CONFIG_GLOBAL", "/dev/null")
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let tree = String::from_utf8(output.stdout).unwrap();
    let is_client = |line: &str| line.starts_with("taskstore-client ") && line.contains("(file://");
    assert!(tree.lines().any(is_client), "{tree}");
    assert!(
        !tree.contains("taskstore-storage"),
        "the client depends on the server: {tree}"
    );
    fs::remove_dir_all(dir).unwrap();
}
