//! A QEMU virtual machine with Debian's kernel, only cgroup v2 and no network device. Its root is a temporary disk
//! image. It runs the tools of the host, whose `/usr` and `/etc` it sees read-only.

mod kernel;

use crate::host::ensure_packages;
use crate::process::{output, program, succeeded};
use crate::progress::{say, step};
use anyhow::{Context, Result, bail};
use kernel::Kernel;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::timeout;

const QEMU: &str = "qemu-system-x86_64";
const PACKAGES: &[(&str, &str)] = &[
    ("e2fsprogs", "mkfs.ext4"),
    ("kmod", "depmod"),
    ("qemu-system-x86", QEMU),
];
const MEMORY: &str = "6G";
/// The image is sparse.
const DISK: &str = "32G";
const COMMAND_LINE: &str = "console=ttyS0 loglevel=3 panic=-1 cgroup_no_v1=all mitigations=off";
const KVM: &str = "-accel kvm -cpu host -smp 2";
/// With `-icount`, the guest's clock advances by 1 ns per instruction, so slow emulation causes no timeouts.
const EMULATION: &str = "-accel tcg -cpu Westmere -icount shift=0";
const KVM_BOOT_TIMEOUT: Duration = Duration::from_secs(20);
const RUN_TIMEOUT: Duration = Duration::from_hours(2);

pub struct Vm {
    kernel: Kernel,
    dir: TempDir,
}

impl Vm {
    pub async fn new() -> Result<Self> {
        ensure_packages(PACKAGES).await?;
        Ok(Self {
            kernel: Kernel::fetch().await?,
            // /tmp may be in memory.
            dir: TempDir::with_prefix_in("taskstore-vm-", "/var/tmp")?,
        })
    }

    /// Copies a file to an absolute path in the guest.
    pub fn copy(&self, from: &Path, to: impl AsRef<Path>) -> Result<()> {
        let copied = fs::copy(from, self.staged(to.as_ref())?);
        copied.with_context(|| format!("copy {}", from.display()))?;
        Ok(())
    }

    pub fn write(&self, to: &str, text: &str) -> Result<()> {
        Ok(fs::write(self.staged(Path::new(to))?, text)?)
    }

    fn staged(&self, path: &Path) -> Result<PathBuf> {
        let file = self.dir.path().join("root").join(path.strip_prefix("/")?);
        fs::create_dir_all(file.parent().context("a file has a directory")?)?;
        Ok(file)
    }

    /// Boots, runs a Bash script as root, and powers off. The console goes to stdout.
    pub async fn run(self, script: &str) -> Result<()> {
        let dir = self.dir.path();
        self.write("/job.sh", script)?;
        let mut format = program("mkfs.ext4", ["-q", "-d", "root", "disk", DISK]);
        step("Create the disk image", output(format.current_dir(dir))).await?;
        fs::remove_dir_all(dir.join("root"))?;
        self.kernel.write_initramfs(&dir.join("initramfs")).await?;

        let (accelerator, name) = match self.has_kvm().await {
            true => (KVM, "KVM"),
            false => (EMULATION, "software emulation"),
        };
        say(&format!("Boot Linux {} with {name}", self.kernel.release));
        let mut qemu = self.qemu(accelerator);
        qemu.args(["-initrd", "initramfs", "-serial", "file:status", "-drive"]);
        qemu.arg("file=disk,format=raw,if=virtio,cache=unsafe,discard=unmap");
        let kernel = self.kernel.dir.to_string_lossy();
        for (tag, path) in [("usr", "/usr"), ("etc", "/etc"), ("kernel", &kernel)] {
            qemu.arg("-virtfs").arg(format!(
                "local,mount_tag={tag},path={path},readonly=on,security_model=none,multidevs=remap"
            ));
        }
        let ended = timeout(RUN_TIMEOUT, succeeded(&mut qemu)).await;
        ended.context("the virtual machine timed out")??;
        match fs::read_to_string(dir.join("status"))?.trim() {
            "0" => Ok(()),
            "" => bail!("the virtual machine stopped early: see above"),
            status => bail!("the guest failed (exit status {status}): see above"),
        }
    }

    /// Boots without a disk, because `/dev/kvm` may exist and still be unable to run a kernel.
    async fn has_kvm(&self) -> bool {
        let console = timeout(KVM_BOOT_TIMEOUT, output(&mut self.qemu(KVM))).await;
        matches!(console, Ok(Ok(text)) if text.contains("Unable to mount root fs"))
    }

    fn qemu(&self, accelerator: &str) -> Command {
        let mut qemu = program(QEMU, accelerator.split(' '));
        qemu.args("-nodefaults -nic none -display none -no-reboot -serial stdio".split(' '));
        qemu.args(["-m", MEMORY, "-append", COMMAND_LINE, "-kernel"]);
        qemu.arg(self.kernel.image()).current_dir(self.dir.path());
        qemu
    }
}
