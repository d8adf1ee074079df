//! A plaintext port on loopback that leads to a store's client port, over a port-forward and TLS.
//!
//! The tunnel verifies the store with the CA in the credentials Secret, so that a browser needs no CA. It adds no token,
//! because other users of the machine can connect to it. Each connection picks a Ready member, so it outlasts failovers.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use anyhow::{Context as _, Result};
use crds::names::{self, CLIENT_PORT};
use futures::stream::{FuturesUnordered, StreamExt};
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::api::ListParams;
use rustls::pki_types::ServerName;
use taskstore_wire::tls::client_config;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;

use super::Session;
use crate::observe::objects;
use crate::resources::secret::{CA_CERTIFICATE, entry};
use crate::world::default_access::APP_TOKEN;
use crate::world::uid;

pub struct Tunnel<'a> {
    session: &'a Session,
    listener: TcpListener,
    tls: TlsConnector,
    pub address: SocketAddr,
    pub token: String,
}

impl<'a> Tunnel<'a> {
    /// Port 0 means any free port. Fails if no member can be reached.
    pub async fn open(session: &'a Session, port: u16) -> Result<Self> {
        let name = names::credentials_secret(session.name());
        let secret = session.api::<Secret>().get(&name).await;
        let secret = secret.with_context(|| format!("get Secret {name}, which has the token"))?;
        let read = |key| entry(&secret, key).with_context(|| format!("Secret {name} has no {key}"));
        let mut tls = client_config(&read(CA_CERTIFICATE)?, None, rustls::ALL_VERSIONS)?;
        // The member detects the HTTP version from the first bytes.
        tls.alpn_protocols.clear();
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await;
        let listener = listener.with_context(|| format!("listen on port {port}"))?;
        let tunnel = Self {
            session,
            address: listener.local_addr()?,
            listener,
            tls: Arc::new(tls).into(),
            token: read(APP_TOKEN.key)?.trim().to_owned(),
        };
        tunnel.connect().await?;
        Ok(tunnel)
    }

    /// Returns only if the port fails.
    pub async fn serve(&self) -> anyhow::Error {
        let mut connections = FuturesUnordered::new();
        loop {
            tokio::select! {
                accepted = self.listener.accept() => match accepted {
                    Ok((client, _)) => connections.push(self.forward(client)),
                    Err(error) => return error.into(),
                },
                Some(()) = connections.next() => {}
            }
        }
    }

    async fn forward(&self, mut client: TcpStream) {
        match self.connect().await {
            // The client notices a broken connection by itself.
            Ok(mut member) => _ = tokio::io::copy_bidirectional(&mut client, &mut member).await,
            Err(error) => eprintln!("warning: {error:#}"),
        }
    }

    async fn connect(&self) -> Result<impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin> {
        let (session, pods) = (self.session, self.session.api::<Pod>());
        let members = ListParams::default().labels(&names::pod_selector(session.name()));
        let members = pods.list(&members).await.context("list the members")?;
        let members = members
            .iter()
            .filter_map(|it| objects::pod(it, uid(&session.cluster)));
        let pod = fastrand::choice(Vec::from_iter(members.filter(|it| it.ready && it.is_up())));
        let pod = pod.with_context(|| format!("{} has no Ready member", session.full_name()))?;
        let doing = || format!("connect to port {CLIENT_PORT} of pod {}", pod.name);
        let forwarded = pods.portforward(&pod.name, &[CLIENT_PORT]).await;
        let stream = forwarded.with_context(doing)?.take_stream(CLIENT_PORT);
        let host = ServerName::try_from(names::client_host(session.name(), session.namespace()))?;
        let secured = self.tls.connect(host, stream.with_context(doing)?).await;
        secured.with_context(doing)
    }
}
