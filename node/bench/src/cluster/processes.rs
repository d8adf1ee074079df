//! Direct control over the members' processes, for callers that bootstrap the cluster and inject faults themselves.

use std::path::PathBuf;

use taskstore_api::{Pem, Trust};
use tokio::process::Child;

use super::{INCARNATION, LocalCluster, SERVER_NAME};

impl LocalCluster {
    /// Creates a cluster without members. `arguments` are added to the command line of each member.
    pub fn empty(
        binary: PathBuf,
        dir: PathBuf,
        arguments: Vec<String>,
    ) -> anyhow::Result<LocalCluster> {
        let mut cluster = LocalCluster::without_members(binary, dir, INCARNATION)?;
        cluster.arguments = arguments;
        Ok(cluster)
    }

    pub fn process(&mut self, index: usize) -> &mut Child {
        &mut self.members[index].process
    }

    /// Starts a member that has exited, without waiting until it is ready.
    pub fn respawn(&mut self, index: usize) -> anyhow::Result<()> {
        let member = &self.members[index];
        self.members[index].process = self.spawn(index, &member.volume_uid, member.address)?;
        Ok(())
    }

    /// How clients verify the members.
    pub fn trust(&self) -> Trust {
        Trust::Tls {
            ca: Pem::Text(self.authority.ca_pem()),
            server_name: Some(SERVER_NAME.into()),
            identity: None,
        }
    }
}
