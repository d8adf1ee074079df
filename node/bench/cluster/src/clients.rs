//! How clients reach the members.

use std::fs;

use anyhow::{Context, Result, ensure};
use taskstore_api::{Endpoints, Pem, Trust};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::members::Cluster;

/// The name in the certificates of the client ports.
pub const SERVER_NAME: &str = "localhost";

/// Returns the client ports and CAs of all these clusters, such as a primary and its standby.
pub fn endpoints(clusters: &[&Cluster]) -> Endpoints {
    let members = clusters.iter().flat_map(|cluster| &cluster.members);
    let addresses = members.map(|member| member.address(|ports| ports.client));
    let cas = clusters.iter().map(|cluster| cluster.authority.ca_pem());
    Endpoints {
        addresses: addresses.collect(),
        trust: Trust::Tls {
            ca: Pem::Text(cas.collect()),
            server_name: Some(SERVER_NAME.into()),
            identity: None,
        },
    }
}

impl Cluster {
    /// Returns the client ports of these members.
    pub fn endpoints(&self, indexes: &[usize]) -> Endpoints {
        let all = endpoints(&[self]);
        let addresses = indexes.iter().map(|index| all.addresses[*index].clone());
        let addresses = addresses.collect();
        Endpoints { addresses, ..all }
    }

    /// Returns all client ports, the leader's first.
    pub async fn leader_first(&self) -> Result<Endpoints> {
        let mut endpoints = endpoints(&[self]);
        endpoints.addresses.rotate_left(self.leader().await?);
        Ok(endpoints)
    }

    /// Returns the variables with which the CLI and the relay find the cluster.
    pub async fn environment(&self) -> Result<Vec<(&'static str, String)>> {
        let addresses = self.leader_first().await?.addresses;
        let ca_file = self.dir.path().join("ca.crt");
        fs::write(&ca_file, self.authority.ca_pem())?;
        Ok(vec![
            ("TASKSTORE_ENDPOINTS", addresses.join(",")),
            ("TASKSTORE_CA_FILE", ca_file.display().to_string()),
            ("TASKSTORE_SERVER_NAME", SERVER_NAME.into()),
        ])
    }

    /// Sends a GET request to the member's health port.
    pub async fn probe(&self, index: usize, path: &str) -> Result<String> {
        http_get(&self.members[index].address(|ports| ports.health), path).await
    }
}

/// Returns the body of a 200 response. Otherwise the error is the whole response.
pub async fn http_get(address: &str, path: &str) -> Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    let request = format!("GET {path} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    ensure!(response.starts_with("HTTP/1.1 200"), response);
    let (_, body) = response.split_once("\r\n\r\n").context("no body")?;
    Ok(body.to_owned())
}
