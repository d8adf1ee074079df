//! The three slots of the cluster under test. A replacement puts a new member in a slot.

use std::cell::RefCell;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail, ensure};
use cluster::{Network, member_id};
use futures::future::try_join_all;
use taskstore_api::Endpoints;
use tempfile::TempDir;
use tokio::sync::watch;

use crate::schedule::{ON_SMALL_VOLUME, SLOTS, Slot};
use crate::store::unique_id;
use crate::verdict::hashes::Hashes;
use crate::volume::SmallVolume;
use crate::wait::{STALL_LIMIT, eventually};

/// A snapshot is due after a quarter of this, which is more than the payloads that stay in memory. So payloads spill.
pub const LOG_BUDGET_BYTES: u64 = 256 << 20;
/// The highest limit with the smallest caches, which fill soon and so hide little of a leak.
const MEMORY_LIMIT: &str = "1GiB";
/// A member's output is rotated at this size.
const OUTPUT_BYTES_MAX: u64 = 8 << 20;

pub struct Cluster {
    /// Kept from output that was deleted.
    stall_lines: RefCell<Vec<String>>,
    pub local: cluster::Cluster,
    /// The index in `local` of the member in each slot.
    pub members: [usize; SLOTS.len()],
    /// The data directory of each slot.
    pub volumes: watch::Sender<[PathBuf; SLOTS.len()]>,
    /// Declared after `local`, so that it is unmounted after the members have exited.
    pub small_volume: Option<SmallVolume>,
}

impl Cluster {
    /// Creates a cluster without members.
    pub fn new(
        binary: PathBuf,
        dir: TempDir,
        tokens_dir: &Path,
        small_volume: Option<SmallVolume>,
    ) -> Result<Cluster> {
        let mut local = cluster::Cluster::new(binary, dir, &unique_id())?;
        (local.network, local.timeout) = (Network::Proxied, STALL_LIMIT);
        local.arguments = vec![
            format!("--log-budget-bytes={LOG_BUDGET_BYTES}"),
            format!("--memory-limit={MEMORY_LIMIT}"),
            format!("--tokens-dir={}", tokens_dir.display()),
        ];
        Ok(Cluster {
            stall_lines: RefCell::default(),
            local,
            members: SLOTS,
            volumes: watch::Sender::default(),
            small_volume,
        })
    }

    pub async fn bootstrap(&mut self) -> Result<()> {
        for slot in SLOTS {
            self.add(slot)?;
        }
        self.local.bootstrap().await
    }

    /// Starts a new member in this slot.
    fn add(&mut self, slot: Slot) -> Result<()> {
        let index = self.local.members.len();
        let mut volume = self.local.data_dir(index);
        if let (Some(small), ON_SMALL_VOLUME) = (&self.small_volume, slot) {
            let link = std::mem::replace(&mut volume, small.path.join(index.to_string()));
            fs::create_dir(&volume)?;
            std::os::unix::fs::symlink(&volume, link)?;
        }
        self.members[slot] = self.local.add(member_id(1, index as u64 + 1))?;
        self.volumes.send_modify(|all| all[slot] = volume);
        Ok(())
    }

    pub fn name(&self, slot: Slot) -> String {
        format!("member {}", self.members[slot] + 1)
    }

    pub fn endpoints(&self) -> Endpoints {
        self.local.endpoints(&self.members)
    }

    pub fn kill(&mut self, slot: Slot) -> Result<()> {
        self.check_running(slot)?;
        self.local.kill(self.members[slot]);
        Ok(())
    }

    pub fn start(&mut self, slot: Slot) -> Result<()> {
        self.local.start(self.members[slot])
    }

    /// Fails if the member has exited on its own.
    fn check_running(&mut self, slot: Slot) -> Result<()> {
        let process = self.local.members[self.members[slot]].process.as_mut();
        match process.map_or(Ok(None), |it| it.0.try_wait())? {
            Some(status) => bail!("{} exited unexpectedly ({status})", self.name(slot)),
            None => Ok(()),
        }
    }

    pub async fn until_ready(&mut self) -> Result<()> {
        for slot in SLOTS {
            let what = format!("{} to be ready", self.name(slot));
            let ready_or_exited = async || {
                if let Err(exited) = self.check_running(slot) {
                    return Ok(Err(exited));
                }
                let status = self.local.status(self.members[slot]).await?;
                ensure!(status.ready, "it is {:?} {}", status.phase(), status.damage);
                ensure!(!status.disk_high_water, "its disk is nearly full");
                Ok(Ok(()))
            };
            eventually(&what, ready_or_exited).await??;
        }
        Ok(())
    }

    pub async fn compare_hashes(&self) -> Result<()> {
        let connect =
            async || try_join_all(self.members.map(|index| self.local.connect(index))).await;
        let mut admins = eventually("the admin ports", connect).await?;
        let mut hashes = Hashes::default();
        let compare = async || {
            let statuses = try_join_all(admins.iter().cloned().map(cluster::status)).await;
            if statuses.is_err() {
                admins = connect().await?;
            }
            let mut latest = Vec::new();
            for (slot, status) in statuses?.into_iter().enumerate() {
                let raft = status.raft.unwrap_or_default();
                latest.push(format!("{} at {}", raft.state_hash, raft.applied_index));
                hashes.record(slot, raft.state_hash);
            }
            ensure!(hashes.agree(), "they differ: {}", latest.join(", "));
            Ok(())
        };
        eventually("equal state hashes", compare).await
    }

    pub async fn transfer_leadership(&self, to: Slot) -> Result<()> {
        let transfer = async || self.local.transfer_leadership(self.members[to]).await;
        eventually("a leadership transfer", transfer).await
    }

    /// Deletes a member that has exited, with its volume, and makes a new member a voter in its place.
    pub async fn replace(&mut self, slot: Slot) -> Result<()> {
        self.keep_stall_lines(self.members[slot]);
        self.local.remove(self.members[slot])?;
        fs::remove_dir_all(&self.volumes.borrow()[slot])?;
        self.add(slot)?;
        self.local.format(self.members[slot]).await?;
        let promote = async || self.promote(slot).await;
        eventually("a new member to become a voter", promote).await
    }

    /// Takes the next step towards making the member a voter. Fails until it is one.
    async fn promote(&self, slot: Slot) -> Result<()> {
        let (leader, index) = (self.local.leader().await?, self.members[slot]);
        let membership = self
            .local
            .raft(leader)
            .await?
            .membership
            .unwrap_or_default();
        let id = self.local.members[index].id;
        let is_settled = membership.committed && membership.voters_outgoing.is_empty();
        if is_settled && membership.voters.contains(&id) {
            return Ok(());
        }
        if membership.members.iter().any(|member| member.id == id) {
            let status = self.local.status(index).await?;
            ensure!(status.ready, "it has not caught up");
            self.local.set_voters(leader, &self.members).await?;
        } else {
            self.local.add_learners(leader, &[index]).await?;
        }
        bail!("the membership is still changing")
    }

    /// Keeps the members' output bounded. They append, so a file can be truncated while it is open.
    pub fn rotate_output(&self) -> Result<()> {
        for index in self.members {
            let path = self.local.log_file(index);
            if fs::metadata(&path)?.len() > OUTPUT_BYTES_MAX {
                self.keep_stall_lines(index);
                fs::copy(&path, path.with_extension("log.1"))?;
                fs::File::create(&path)?;
            }
        }
        Ok(())
    }

    /// Returns how often a member took its disk for stalled, and how often it then transferred leadership. Call it once.
    pub fn count_stalls(&self) -> (u64, u64) {
        self.members
            .into_iter()
            .for_each(|index| self.keep_stall_lines(index));
        let lines = self.stall_lines.take();
        let count = |text| lines.iter().filter(|it| it.contains(text)).count() as u64;
        (count("storage::watchdog"), count("transferred leadership"))
    }

    fn keep_stall_lines(&self, index: usize) {
        let output = self.local.log(index);
        let lines = output
            .lines()
            .filter(|it| it.contains("the disk is stalled"));
        self.stall_lines
            .borrow_mut()
            .extend(lines.map(String::from));
    }

    /// Copies the output of the current members to this directory.
    pub fn save_output(&self, dir: &Path) -> Result<()> {
        for (slot, index) in self.members.into_iter().enumerate() {
            let path = self.local.log_file(index);
            if path.exists() {
                fs::copy(path, dir.join(format!("slot-{}.log", slot + 1)))?;
            }
        }
        Ok(())
    }
}
