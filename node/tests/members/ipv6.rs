//! Runs three members that have only an IPv6 address: the admin, peer, client and health ports, and a failover.

use std::net::{Ipv6Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::process::{Child, Command};

use raft::certs::Authority;
use server::net::tls::{CERTIFICATE_FILE, KEY_FILE};
use taskstore_api::tls::ClientTls;
use taskstore_api::{Endpoints, Pem, TaskStoreClient, Trust, admin, v1};
use tokio::time::{sleep, timeout};

use crate::harness::{CLUSTER, POLL_INTERVAL, TIMEOUT, member_name};
use crate::tasks::{claim_one, create};

/// IPv6 has a single loopback address, so the members differ by port.
const IP: Ipv6Addr = Ipv6Addr::LOCALHOST;

struct Member {
    id: u64,
    client: SocketAddr,
    admin: SocketAddr,
    peer: SocketAddr,
    health: SocketAddr,
    child: Child,
}

impl Member {
    fn start(
        id: u64,
        dir: &Path,
        authority: &Authority,
        free: &mut impl Iterator<Item = SocketAddr>,
    ) -> Member {
        let [tls, data] = ["tls", "data"].map(|name| dir.join(format!("{id}-{name}")));
        std::fs::create_dir(&data).unwrap();
        authority.member(id).unwrap().write_to(&tls).unwrap();
        let issued = authority.issue(vec![IP.to_string()]).unwrap();
        issued.write_pair(&tls, CERTIFICATE_FILE, KEY_FILE).unwrap();
        let [client, admin, peer, health] = [(); 4].map(|()| free.next().unwrap());
        let child = Command::new(env!("CARGO_BIN_EXE_taskstore"))
            .args([
                "member",
                "--incarnation=1",
                "--volume-uid=v",
                "--log-budget-bytes=67108864",
            ])
            .args([
                format!("--data-dir={}", data.display()),
                format!("--tls-dir={}", tls.display()),
                format!("--cluster-id={CLUSTER}"),
                format!("--member-id={id}"),
                format!("--name={peer}"),
                format!("--listen-ip={IP}"),
                format!("--client-port={}", client.port()),
                format!("--admin-port={}", admin.port()),
                format!("--peer-port={}", peer.port()),
                format!("--health-port={}", health.port()),
            ])
            .env("RUST_LOG", "error")
            .spawn()
            .unwrap();
        Member {
            id,
            client,
            admin,
            peer,
            health,
            child,
        }
    }

    async fn connect(&self, authority: &Authority) -> admin::Client {
        let issued = authority.operator().unwrap();
        let tls = ClientTls {
            ca_pem: issued.ca_pem,
            cert_pem: issued.certificate_pem,
            key_pem: issued.key_pem,
        };
        let (address, name) = (self.admin.to_string(), member_name(self.id));
        eventually(async || admin::connect(&address, &name, tls.clone()).await.ok()).await
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

async fn eventually<T>(mut attempt: impl AsyncFnMut() -> Option<T>) -> T {
    let repeated = async {
        loop {
            match attempt().await {
                Some(found) => return found,
                None => sleep(POLL_INTERVAL).await,
            }
        }
    };
    timeout(TIMEOUT, repeated).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify ipv6 runs this if the machine has ::1"]
async fn members_replicate_serve_and_fail_over_on_ipv6() {
    let (dir, authority) = (
        tempfile::tempdir().unwrap(),
        Authority::new(CLUSTER).unwrap(),
    );
    // Below the ephemeral range, so that no outgoing connection takes a port before its member binds it.
    let ports = (fastrand::u16(20_000..30_000)..).map(|port| SocketAddr::from((IP, port)));
    let mut free = ports.filter(|address| TcpListener::bind(address).is_ok());
    let start = |number: u64| Member::start((1 << 32) + number, dir.path(), &authority, &mut free);
    let mut members = Vec::from_iter((1..=3).map(start));
    let voters = Vec::from_iter(members.iter().map(|member| v1::Member {
        id: member.id,
        name: member.peer.to_string(),
    }));
    let mut admins = Vec::new();
    for member in &members {
        let identity = Some(v1::Identity {
            cluster_id: CLUSTER.into(),
            incarnation: 1,
            member_id: member.id,
            volume_uid: "v".into(),
        });
        let mut admin = member.connect(&authority).await;
        admin.format(v1::FormatRequest { identity }).await.unwrap();
        admins.push(admin);
    }
    for admin in &mut admins {
        let voters = voters.clone();
        admin
            .initialize(v1::InitializeRequest { voters })
            .await
            .unwrap();
    }
    let _ = rustls::crypto::ring::default_provider().install_default();
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    for member in &members {
        let probe = || http.get(format!("http://{}/ready", member.health)).send();
        eventually(async || probe().await.ok()?.error_for_status().ok()).await;
    }

    // Without a server name, the client checks the certificate against the address.
    let client = TaskStoreClient::connect(&Endpoints {
        addresses: members
            .iter()
            .map(|member| member.client.to_string())
            .collect(),
        trust: Trust::Tls {
            ca: Pem::Text(authority.ca_pem()),
            server_name: None,
            identity: None,
        },
    })
    .unwrap();
    eventually(async || client.create(create("kept")).await.ok()).await;
    let leader = eventually(async || {
        for (index, admin) in admins.iter_mut().enumerate() {
            let stream = admin.watch_status(v1::WatchStatusRequest {}).await.ok()?;
            if stream.into_inner().message().await.ok()??.raft?.leads {
                return Some(index);
            }
        }
        None
    });
    drop(members.remove(leader.await));
    eventually(async || client.create(create("later")).await.ok()).await;
    assert_eq!(claim_one(&client).await.id, "kept");
}
