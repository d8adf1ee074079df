//! Workloads that take connections and buffers, through plain HTTP. They come from one address that no other client
//! has, and go to the first endpoint.

use std::io::{self, ErrorKind};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use cluster::SERVER_NAME;
use futures::future::join_all;
use futures::{StreamExt, stream};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::tenant::{MIB, Tenant, filler, task};

type Stream = TlsStream<TcpStream>;

/// Shorter than a long poll, so that no slot becomes free by itself meanwhile.
const SERVED_WITHIN: Duration = Duration::from_secs(30);
const STALL_TIMEOUT: Duration = Duration::from_mins(2);
const RETRY_AFTER: Duration = Duration::from_secs(1);

async fn connect(tenant: &Tenant, protocol: &str) -> io::Result<Stream> {
    static SOURCE: LazyLock<std::net::Ipv4Addr> = LazyLock::new(raft::loopback::own_address);
    let mut config = tenant.endpoints.trust.client_config().unwrap().unwrap();
    config.alpn_protocols = vec![protocol.into()];
    let socket = TcpSocket::new_v4()?;
    socket.bind((*SOURCE, 0).into())?;
    let open = async {
        let socket = socket.connect(tenant.endpoints.addresses[0].parse().unwrap());
        let (name, socket) = (SERVER_NAME.try_into().unwrap(), socket.await?);
        TlsConnector::from(Arc::new(config))
            .connect(name, socket)
            .await
    };
    let opened = timeout(SERVED_WITHIN, open).await;
    opened.expect("the member accepts or refuses a connection")
}

/// Returns the request line and the headers that every request has.
fn head(tenant: &Tenant, method: &str, path: &str) -> String {
    let mut head = format!("{method} {path} HTTP/1.1\r\nhost: x\r\nuser-agent: overload\r\n");
    head.extend(tenant.bearer().map(|it| format!("authorization: {it}\r\n")));
    head
}

/// Retries overload, as a client does. Each header ends with a line break.
pub async fn post(tenant: &Tenant, path: &str, headers: &str, body: &str) -> (u16, Value) {
    let headers = format!(
        "{headers}connection: close\r\ncontent-length: {}",
        body.len()
    );
    let request = format!("{}{headers}\r\n\r\n{body}", head(tenant, "POST", path));
    let attempt = async || {
        let (mut stream, mut response) = (connect(tenant, "http/1.1").await?, String::new());
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        stream.read_to_string(&mut response).await?;
        let (head, body) = (response.split_once("\r\n\r\n")).ok_or(ErrorKind::UnexpectedEof)?;
        io::Result::<(u16, Value)>::Ok((head[9..12].parse().unwrap(), body.parse()?))
    };
    loop {
        match attempt().await {
            Ok((status, body)) if matches!(status, 503 | 504) || body["reason"] == "QUOTA" => {}
            Ok(response) => return response,
            Err(error) => assert!(tenant.is_disturbed, "no response: {error}"),
        }
        sleep(RETRY_AFTER).await;
    }
}

/// Sends a request over each of `count` new connections, and keeps those open that the member accepts.
async fn get_many(tenant: &Tenant, count: usize, path: &str) -> Vec<Stream> {
    let path = format!("/v1/namespaces/{}/{path}", tenant.namespace);
    let request = head(tenant, "GET", &path) + "\r\n";
    let get = async |_| {
        let mut stream = connect(tenant, "http/1.1").await.ok()?;
        stream.write_all(request.as_bytes()).await.ok()?;
        Some(stream)
    };
    let streams = stream::iter(0..count).map(get).buffer_unordered(32);
    streams.filter_map(async |stream| stream).collect().await
}

/// Reads only the status lines. Returns the number of successes.
async fn count_served(tenant: &Tenant, streams: &mut [Stream]) -> usize {
    let mut served = 0;
    for stream in streams {
        let mut line = [0; 12];
        if stream.read_exact(&mut line).await.is_ok() {
            match str::from_utf8(&line[9..]).unwrap() {
                "200" => served += 1,
                "429" => {}
                status => assert!(tenant.is_disturbed && status.starts_with("50"), "{status}"),
            }
        }
    }
    served
}

/// Checks that the overloaded member serves a client that connects only now.
async fn serves_newcomer(tenant: &Tenant, bystander: &Tenant) {
    if !tenant.is_disturbed {
        let mut endpoints = tenant.endpoints.clone();
        endpoints.addresses.truncate(1);
        let served = timeout(SERVED_WITHIN, bystander.connect(&endpoints).round_trip()).await;
        served.expect("the member serves another client");
    }
}

pub async fn result_waits(tenant: &Tenant, bystander: &Tenant) {
    const WAITS: usize = 5_000;
    let awaited = task(0);
    let path = format!("tasks/{}?wait_ms=60000", awaited.id);
    if !tenant.create("waits", vec![awaited]).await {
        return assert!(tenant.is_disturbed);
    }
    let mut waits = get_many(tenant, WAITS, &path).await;
    serves_newcomer(tenant, bystander).await;
    tenant
        .connect(&tenant.endpoints)
        .complete_all("waits")
        .await;
    let served = count_served(tenant, &mut waits).await;
    assert!(tenant.is_disturbed || served > WAITS / 10, "{served}");
}

pub async fn unread_responses(tenant: &Tenant, bystander: &Tenant) {
    let tasks = (0..3).map(|_| task(MIB)).collect();
    assert!(tenant.create("unread", tasks).await || tenant.is_disturbed);
    let mut streams = get_many(tenant, 150, "queues/unread/tasks?view=FULL").await;
    assert!(count_served(tenant, &mut streams).await > 0 || tenant.is_disturbed);
    serves_newcomer(tenant, bystander).await;
}

/// Each of 1,024 call streams sends the largest message, except for its last byte.
pub async fn stalled_streams(tenant: &Tenant, bystander: &Tenant) {
    let length: u32 = 256 << 10;
    let parts = [
        &[0],
        &length.to_be_bytes()[..],
        &filler(length as usize - 1),
    ];
    let message = bytes::Bytes::from(parts.concat());
    let stall = async |sender: h2::client::SendRequest<bytes::Bytes>| {
        let mut request = http::Request::post("https://x/taskstore.v1.Calls/Make");
        if let Some(bearer) = tenant.bearer() {
            request = request.header("authorization", bearer);
        }
        let request = request.header("content-type", "application/grpc").body(());
        let (response, mut body) = sender
            .ready()
            .await?
            .send_request(request.unwrap(), false)?;
        body.send_data(message.clone(), false)?;
        let (head, mut body) = response.await?.into_parts();
        let headers = body.trailers().await?.unwrap_or(head.headers);
        let is_retryable = match headers["grpc-status"].to_str().unwrap() {
            // DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED or UNAVAILABLE.
            "4" | "8" | "14" => true,
            // A member that stops or evicts the connection ends with OK: the call was never started.
            "0" => tenant.is_disturbed,
            _ => false,
        };
        assert!(is_retryable, "{headers:?}");
        Ok::<_, h2::Error>(())
    };
    let connection = async |_| -> anyhow::Result<()> {
        let (sender, connection) = h2::client::handshake(connect(tenant, "h2").await?).await?;
        tokio::spawn(connection);
        let ended = join_all((0..16).map(|_| stall(sender.clone()))).await;
        Ok(ended.into_iter().collect::<Result<_, _>>()?)
    };
    let stalled = timeout(STALL_TIMEOUT, join_all((0..64).map(connection)));
    for ended in stalled.await.expect("stalled streams time out") {
        assert!(ended.is_ok() || tenant.is_disturbed, "{ended:?}");
    }
    serves_newcomer(tenant, bystander).await;
}

/// Sends 40 requests with their cancellations, and one more, in one write. A member that stalls past their deadline
/// reads the same.
pub async fn expired_calls(tenant: &Tenant) {
    const HEADERS: u8 = 1;
    const LAST_STREAM: u32 = 81;
    let frame = |kind: u8, flags: u8, stream: u32, payload: &[u8]| {
        let head = [0, 0, payload.len() as u8, kind, flags];
        [&head, &stream.to_be_bytes()[..], payload].concat()
    };
    // In HPACK: GET https://x/v1/members, with END_STREAM and END_HEADERS.
    let get = |stream| frame(HEADERS, 5, stream, b"\x82\x87\x01\x01x\x04\x0b/v1/members");
    let (settings, cancel) = (frame(4, 0, 0, &[]), |id| frame(3, 0, id, &[0, 0, 0, 8]));
    let mut frames = vec![b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(), settings];
    frames.extend(
        (1..LAST_STREAM)
            .step_by(2)
            .flat_map(|id| [get(id), cancel(id)]),
    );
    frames.push(get(LAST_STREAM));
    let responded = async {
        let mut stream = connect(tenant, "h2").await?;
        stream.write_all(&frames.concat()).await?;
        let mut head = [0; 9];
        while head[3] != HEADERS || head[5..] != LAST_STREAM.to_be_bytes() {
            stream.read_exact(&mut head).await?;
            let length = u32::from_be_bytes([0, head[0], head[1], head[2]]);
            stream.read_exact(&mut vec![0; length as usize]).await?;
        }
        io::Result::Ok(())
    };
    let responded = responded.await;
    assert!(responded.is_ok() || tenant.is_disturbed, "{responded:?}");
}
