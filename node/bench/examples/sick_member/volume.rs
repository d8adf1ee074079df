//! An ext4 volume on a loop device, which can be frozen or given an I/O limit.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};

const IMAGE_BYTES: u64 = 10 << 30;
const CGROUP_V1: &str = "/sys/fs/cgroup/blkio";
const CGROUP_V2: &str = "/sys/fs/cgroup";

#[derive(Clone, Copy)]
pub enum Limit {
    ReadBytes,
    Writes,
}

pub struct Volume {
    path: PathBuf,
    /// As `major:minor`.
    device: String,
    cgroup: PathBuf,
}

impl Volume {
    pub fn mount(path: PathBuf) -> Result<Volume> {
        let image = path.with_extension("image");
        File::create(&image)?.set_len(IMAGE_BYTES)?;
        fs::create_dir(&path)?;
        run(Command::new("mkfs.ext4").arg("-q").arg(&image))?;
        run(Command::new("mount")
            .arg("-oloop,noinit_itable")
            .args([&image, &path]))?;
        let device = run(Command::new("mountpoint").arg("-d").arg(&path))?;
        let root = if Path::new(CGROUP_V1).exists() {
            CGROUP_V1
        } else {
            CGROUP_V2
        };
        let cgroup = Path::new(root).join(format!("taskstore-bench-{device}"));
        let volume = Volume {
            path,
            device,
            cgroup,
        };
        fs::create_dir_all(&volume.cgroup)?;
        Ok(volume)
    }

    pub fn freeze(&self) -> Result<()> {
        run(Command::new("fsfreeze").arg("--freeze").arg(&self.path)).map(drop)
    }

    pub fn limit(&self, pid: u32, limit: Limit, per_second: u64) -> Result<()> {
        fs::write(self.cgroup.join("cgroup.procs"), pid.to_string())?;
        self.set(limit, Some(per_second))
    }

    /// Makes the next reads go to the disk.
    pub fn drop_cache(&self) -> Result<()> {
        run(Command::new("sync").arg("-f").arg(&self.path))?;
        let each_file = "-type f -exec dd if={} iflag=nocache count=0 ;".split(' ');
        run(Command::new("find").arg(&self.path).args(each_file)).map(drop)
    }

    /// A process cannot be killed while it waits for the disk.
    pub fn heal(&self) {
        let _ = [Limit::ReadBytes, Limit::Writes].map(|limit| self.set(limit, None));
        let _ = run(Command::new("fsfreeze").arg("--unfreeze").arg(&self.path));
    }

    fn set(&self, limit: Limit, per_second: Option<u64>) -> Result<()> {
        let (file, key, none) = match (self.cgroup.starts_with(CGROUP_V1), limit) {
            (true, Limit::ReadBytes) => ("blkio.throttle.read_bps_device", "", "0"),
            (true, Limit::Writes) => ("blkio.throttle.write_iops_device", "", "0"),
            (false, Limit::ReadBytes) => ("io.max", "rbps=", "max"),
            (false, Limit::Writes) => ("io.max", "wiops=", "max"),
        };
        let value = per_second.map_or(none.into(), |it| it.to_string());
        Ok(fs::write(
            self.cgroup.join(file),
            format!("{} {key}{value}", self.device),
        )?)
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        let _ = run(Command::new("umount").arg("--lazy").arg(&self.path));
        let _ = fs::remove_dir(&self.cgroup);
    }
}

fn run(command: &mut Command) -> Result<String> {
    let output = command.output()?;
    ensure!(
        output.status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8(output.stdout)?.trim().into())
}
