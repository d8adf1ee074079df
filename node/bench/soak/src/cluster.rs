//! The three members under test, with proxies between them, managed as the operator would.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use bench::cluster::LocalCluster;
use futures::future::try_join_all;
use load::proxies::Proxies;
use member::config::Ports;
use rustix::process::{Pid, Signal, kill_process};
use taskstore_api::v1::change_membership_request::Change;
use taskstore_api::{Endpoints, admin, v1};
use tokio::sync::watch;

use crate::schedule::{ON_SMALL_VOLUME, SLOTS, Slot};
use crate::verdict::hashes::Hashes;
use crate::volume::SmallVolume;
use crate::wait::eventually;

/// Members listen here. Their proxies have the default peer port.
const PEER_PORT: u16 = 7404;
/// A snapshot is due after a quarter of this, which is more than the payloads that stay in memory. So payloads spill.
const LOG_BUDGET_BYTES: u64 = 256 << 20;
/// A member's output is rotated at this size.
const OUTPUT_BYTES_MAX: u64 = 8 << 20;

pub struct Cluster {
    pub local: LocalCluster,
    pub proxies: Proxies,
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
        dir: PathBuf,
        tokens_dir: &Path,
        small_volume: Option<SmallVolume>,
    ) -> Result<Cluster> {
        let arguments = vec![
            format!("--peer-port={PEER_PORT}"),
            format!("--log-budget-bytes={LOG_BUDGET_BYTES}"),
            format!("--tokens-dir={}", tokens_dir.display()),
        ];
        Ok(Cluster {
            local: LocalCluster::empty(binary, dir, arguments)?,
            proxies: Proxies::default(),
            members: SLOTS,
            volumes: watch::Sender::default(),
            small_volume,
        })
    }

    pub async fn bootstrap(&mut self) -> Result<()> {
        for slot in SLOTS {
            self.add(slot).await?;
        }
        let voters = Vec::from(self.members.map(|index| self.local.descriptor(index)));
        for slot in SLOTS {
            let initialize = async || {
                let voters = voters.clone();
                let mut admin = self.admin(slot).await?;
                Ok(admin.initialize(v1::InitializeRequest { voters }).await?)
            };
            eventually("the bootstrap", initialize).await?;
        }
        self.until_ready().await?;
        // On a slow machine, a new store gives up on raising its own level.
        let raise = async || {
            let (leader, _) = self.leader().await?;
            let level = self.status(leader).await?.feature_level_max;
            let request = v1::RaiseFeatureLevelRequest { level };
            let mut admin = self.admin(leader).await?;
            Ok(admin.raise_feature_level(request).await?)
        };
        eventually("the feature level", raise).await.map(drop)
    }

    /// Starts and formats a new member in this slot.
    async fn add(&mut self, slot: Slot) -> Result<()> {
        let index = self.local.members();
        let mut volume = self.local.data_dir(index);
        if let (Some(small), ON_SMALL_VOLUME) = (&self.small_volume, slot) {
            let link = std::mem::replace(&mut volume, small.path.join(index.to_string()));
            fs::create_dir(&volume)?;
            std::os::unix::fs::symlink(&volume, link)?;
        }
        self.members[slot] = self.local.add()?;
        self.volumes.send_modify(|all| all[slot] = volume);
        let pid = self.pid(slot)?;
        self.proxies.set_process(index, pid);
        let ip = self.local.descriptor(index).name.parse()?;
        let at = |port: u16| SocketAddr::new(ip, port);
        let (proxy, target) = (at(Ports::default().peer), at(PEER_PORT));
        self.proxies.add(index, proxy, target).await?;
        let format = async || self.local.format(index).await;
        eventually("a new member to start", format).await
    }

    pub fn pid(&mut self, slot: Slot) -> Result<u32> {
        let pid = self.local.process(self.members[slot]).id();
        pid.with_context(|| format!("{} has exited", self.name(slot)))
    }

    pub fn name(&self, slot: Slot) -> String {
        format!("member {}", self.members[slot] + 1)
    }

    fn id(&self, slot: Slot) -> u64 {
        self.local.descriptor(self.members[slot]).id
    }

    pub fn endpoints(&self) -> Endpoints {
        let all = self.local.addresses(Ports::default().client);
        Endpoints {
            addresses: self.members.map(|index| all[index].clone()).into(),
            trust: self.local.trust(),
        }
    }

    pub fn signal(&mut self, slot: Slot, signal: Signal) -> Result<()> {
        let pid = Pid::from_raw(self.pid(slot)?.try_into()?).context("not a process id")?;
        Ok(kill_process(pid, signal)?)
    }

    pub async fn kill(&mut self, slot: Slot) -> Result<()> {
        self.check_running(slot)?;
        self.local.kill(self.members[slot]).await
    }

    pub fn start(&mut self, slot: Slot) -> Result<()> {
        self.local.respawn(self.members[slot])?;
        let pid = self.pid(slot)?;
        self.proxies.set_process(self.members[slot], pid);
        Ok(())
    }

    /// Fails if the member has exited on its own.
    fn check_running(&mut self, slot: Slot) -> Result<()> {
        match self.local.process(self.members[slot]).try_wait()? {
            Some(status) => bail!("{} exited unexpectedly ({status})", self.name(slot)),
            None => Ok(()),
        }
    }

    pub async fn admin(&self, slot: Slot) -> Result<admin::Client> {
        self.local.connect(self.members[slot]).await
    }

    pub async fn status(&self, slot: Slot) -> Result<v1::MemberStatus> {
        status(self.admin(slot).await?).await
    }

    /// Fails if there is no leader at the moment.
    pub async fn leader(&self) -> Result<(Slot, v1::RaftStatus)> {
        for slot in SLOTS {
            let raft = self.status(slot).await.ok().and_then(|status| status.raft);
            if let Some(raft) = raft.filter(|raft| raft.leads) {
                return Ok((slot, raft));
            }
        }
        bail!("there is no leader")
    }

    pub async fn until_ready(&mut self) -> Result<()> {
        for slot in SLOTS {
            let what = format!("{} to be ready", self.name(slot));
            let ready_or_exited = async || {
                if let Err(exited) = self.check_running(slot) {
                    return Ok(Err(exited));
                }
                let status = self.status(slot).await?;
                ensure!(status.ready, "it is {:?} {}", status.phase(), status.damage);
                ensure!(!status.disk_high_water, "its disk is nearly full");
                Ok(Ok(()))
            };
            eventually(&what, ready_or_exited).await??;
        }
        Ok(())
    }

    pub async fn compare_hashes(&self) -> Result<()> {
        let connect = async || try_join_all(SLOTS.map(|slot| self.admin(slot))).await;
        let mut admins = eventually("the admin ports", connect).await?;
        let mut hashes = Hashes::default();
        let compare = async || {
            let statuses = try_join_all(admins.iter().cloned().map(status)).await;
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
        let transfer = async || {
            let (leader, raft) = self.leader().await?;
            if leader != to {
                let request = v1::TransferLeaderRequest {
                    to: self.id(to),
                    expected_term: raft.term,
                };
                self.admin(leader).await?.transfer_leader(request).await?;
            }
            Ok(())
        };
        eventually("a leadership transfer", transfer).await
    }

    /// Deletes a member that has exited, with its volume, and makes a new member a voter in its place.
    pub async fn replace(&mut self, slot: Slot) -> Result<()> {
        let old = self.members[slot];
        self.proxies.remove(old);
        fs::remove_dir_all(&self.volumes.borrow()[slot])?;
        self.add(slot).await?;
        let promote = async || self.promote(slot).await;
        eventually("a new member to become a voter", promote).await?;
        Ok(fs::remove_file(self.local.log_file(old))?)
    }

    /// Takes the next step towards making the member a voter. Fails until it is one.
    async fn promote(&self, slot: Slot) -> Result<()> {
        let (leader, raft) = self.leader().await?;
        let membership = raft.membership.unwrap_or_default();
        let id = self.id(slot);
        let is_settled = membership.committed && membership.voters_outgoing.is_empty();
        if is_settled && membership.voters.contains(&id) {
            return Ok(());
        }
        let change = if membership.members.iter().any(|member| member.id == id) {
            ensure!(self.status(slot).await?.ready, "it has not caught up");
            let voters = SLOTS.map(|slot| self.id(slot)).into();
            Change::SetVoters(v1::SetVoters { voters })
        } else {
            let members = vec![self.local.descriptor(self.members[slot])];
            Change::AddLearners(v1::AddLearners { members })
        };
        let request = v1::ChangeMembershipRequest {
            change: Some(change),
            expected_membership: membership.log_id,
            expected_term: raft.term,
        };
        self.admin(leader).await?.change_membership(request).await?;
        bail!("the membership is still changing")
    }

    /// Keeps the members' output bounded. They append, so a file can be truncated while it is open.
    pub fn rotate_output(&self) -> Result<()> {
        for path in self.members.map(|index| self.local.log_file(index)) {
            if fs::metadata(&path)?.len() > OUTPUT_BYTES_MAX {
                fs::copy(&path, path.with_extension("log.1"))?;
                fs::File::create(&path)?;
            }
        }
        Ok(())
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

async fn status(mut admin: admin::Client) -> Result<v1::MemberStatus> {
    let watched = admin.watch_status(v1::WatchStatusRequest {}).await?;
    let status = watched.into_inner().message().await?;
    status.context("the status stream ended")
}
