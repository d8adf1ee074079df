//! One request to one member. The client would hide the response by retrying.

use std::sync::Arc;

use anyhow::{Context, Result};
use crds::names;
use sim_os::net::TcpStream;
use taskstore_wire::dial::TlsDialer;
use taskstore_wire::tls::client_config;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::store::Store;

/// `path` starts with the namespace. Returns the response with its status line and headers, as far as it has arrived.
pub async fn post(store: &Store, socket: TcpStream, path: &str, body: &str) -> Result<String> {
    let mut config = client_config(&store.ca().context("no CA")?, None, rustls::ALL_VERSIONS)?;
    config.alpn_protocols.clear();
    let host = names::client_host(store.name, store.name);
    let dialer = TlsDialer::new(&host, Arc::new(config))?;
    let mut stream = dialer.handshake(socket, &host).await?;
    let request = format!(
        "POST /v1/namespaces/{path} HTTP/1.1\r\n\
         Host: {host}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;
    let mut response = Vec::new();
    // The connection may end without a TLS alert.
    let _ = stream.read_to_end(&mut response).await;
    Ok(String::from_utf8(response)?)
}
