//! Checks that a released binary looks up host names on any Linux: among the NSS modules of another glibc version, and
//! without any C library.

use crate::build::cargo::PLUGIN;
use crate::build::tools;
use crate::host;
use crate::process::{output, program, search_path};
use anyhow::{Result, ensure};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// The `hosts` lines of `nsswitch.conf` in containers, on Debian and Ubuntu desktops, on Fedora and on Arch.
const SOURCES: [&str; 4] = [
    "files dns",
    "files mdns4_minimal [NOTFOUND=return] dns",
    "files myhostname resolve [!UNAVAIL=return] dns",
    "mymachines resolve [!UNAVAIL=return] files myhostname dns",
];
const MODULES: &str = "--include=libnss-mdns,libnss-myhostname,libnss-mymachines,libnss-resolve";
/// Runs its arguments beside a DNS server, and prints their exit code. Nothing listens on the ports that they use.
const SCRIPT: &str = r#"
    ip link set lo up
    dnsmasq --conf-file=/dev/null --pid-file= --no-resolv --no-hosts --local=/test/ --host-record=store.test,127.0.0.1
    "$@" 2>&1 || echo "exit code $?"
"#;
/// Only a client that has found the address gets this far.
const RESOLVED: &str = "Connection refused";

/// `name` says whether the binary is `taskstore` or the kubectl plugin.
pub async fn check(binary: &Path, name: &str) -> Result<()> {
    host::ensure_packages(&[("dnsmasq-base", "dnsmasq"), ("iproute2", "ip")]).await?;
    let (desktop, empty) = (desktop().await?, tempfile::tempdir()?);
    let mut cases = SOURCES.map(|sources| (desktop.path(), sources)).to_vec();
    cases.push((empty.path(), SOURCES[0]));
    let mut failures = String::new();
    for (root, sources) in cases {
        fs::copy(binary, root.join(name))?;
        fs::set_permissions(root.join(name), Permissions::from_mode(0o755))?;
        let etc = root.join("etc");
        fs::create_dir_all(&etc)?;
        fs::write(etc.join("hosts"), "127.0.0.1 localhost\n")?;
        fs::write(etc.join("resolv.conf"), "nameserver 127.0.0.1\n")?;
        fs::write(etc.join("nsswitch.conf"), format!("hosts: {sources}\n"))?;
        for host in ["localhost", "store.test"] {
            let printed = connect(root, name, host).await?;
            if !printed.contains(RESOLVED) {
                failures += &format!("{host} with `hosts: {sources}`: {printed}");
            }
        }
    }
    ensure!(
        failures.is_empty(),
        "{} cannot look up these hosts:\n{failures}",
        binary.display()
    );
    Ok(())
}

/// Runs the binary in `root` and in its own network, and returns what it printed.
async fn connect(root: &Path, name: &str, host: &str) -> Result<String> {
    let mut command = program("unshare", ["--net", "--pid", "--kill-child"]);
    command.env_clear().env("PATH", search_path());
    command.args(["sh", "-ec", SCRIPT, "sh", "chroot"]);
    command.arg(root).arg(format!("/{name}"));
    if name == PLUGIN {
        let kubeconfig = format!(
            "current-context: test\n\
             contexts: [{{name: test, context: {{cluster: test}}}}]\n\
             clusters: [{{name: test, cluster: {{server: 'http://{host}:6443'}}}}]\n"
        );
        fs::write(root.join("kubeconfig"), kubeconfig)?;
        command.args(["--kubeconfig=/kubeconfig", "status", "demo"]);
    } else {
        command.args(["task", "stats", "mail", &format!("--endpoint={host}:7400")]);
    }
    output(&mut command).await
}

/// Returns a root directory with the NSS modules of a Debian release that this machine does not run.
async fn desktop() -> Result<tempfile::TempDir> {
    let own = fs::read_to_string("/etc/os-release")?;
    let release = match own.contains("trixie") {
        true => "bookworm",
        false => "trixie",
    };
    let archive =
        tools::debian_root("nss-modules", &["--variant=extract", MODULES, release]).await?;
    let root = tempfile::tempdir()?;
    let mut unpack = program("tar", ["-xf"]);
    output(unpack.arg(archive).current_dir(&root)).await?;
    Ok(root)
}
