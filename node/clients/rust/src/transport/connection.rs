//! The way to one member: a stream that carries many calls, and requests of their own for those that it cannot carry.

use std::fmt;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::header::AUTHORIZATION;
use http::uri::PathAndQuery;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};
use tonic::client::Grpc;
use tonic::metadata::MetadataMap;
use tonic::transport::{Channel, Endpoint, Uri};
use tonic::{Request, Status};

use crate::codec::BoundedCodec;
use crate::direct::Toward;
use crate::endpoints::{Endpoints, Trust, host_and_port};
use crate::error::CallError;
use crate::frames::{REQUEST_BYTES_MAX, decode};
use crate::incarnation::Latest;
use crate::locked;
use crate::method::Method;
use crate::stream::{Failed, Stream};
use crate::tls::{ConnectError, Dialler, in_time, tcp};
use crate::token::Token;

/// Largest answer of a member, in bytes. A page of full tasks fits, and so does a claim with its envelope.
pub(crate) const ANSWER_BYTES_MAX: usize = 64 << 20;
pub(crate) const WINDOW_BYTES: u32 = 2 << 20;
pub(crate) const CONNECTION_WINDOW_BYTES: u32 = 8 << 20;
/// Silence during a call after which the member is pinged, and the time it has to answer. A member whose
/// machine died sends nothing, and its calls should soon move to another member.
pub(crate) const KEEP_ALIVE_EVERY: Duration = Duration::from_secs(1);
pub(crate) const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Connections for a single address. The address may be a Service with all members behind it, so another connection may
/// reach another member.
const LINES_OF_ONE: usize = 3;
/// Shortest time between two replacements of a connection. A member that does not serve keeps its connections
/// open, so the client has to replace them.
const RENEWED_EVERY: Duration = Duration::from_secs(3);
/// How long calls go singly to a member that serves no streams. Then the client asks again, because the member may have
/// been updated.
const SINGLY_FOR: Duration = Duration::from_secs(60);

/// A connection to one address, which can be replaced.
pub(crate) struct Line {
    way: Way,
    open: Mutex<Open>,
    toward: Toward,
    /// Whether a new connection may reach another member.
    is_of_service: bool,
}

/// The open connections of a line. Each is opened by the first call that needs it.
struct Open {
    since: Instant,
    stream: Option<Arc<Stream>>,
    singly_until: Option<Instant>,
    channel: Option<Channel>,
}

impl Open {
    fn new() -> Open {
        Open {
            since: Instant::now(),
            stream: None,
            singly_until: None,
            channel: None,
        }
    }
}

impl fmt::Debug for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Line")
    }
}

/// Returns the lines to the addresses of a store, in their order.
pub(crate) fn lines(endpoints: &Endpoints) -> Result<Vec<Line>, ConnectError> {
    let ways = ways(endpoints)?;
    let (is_of_service, lines) = match ways.as_slice() {
        [] => return Err(ConnectError::Settings("no address is given".to_owned())),
        [one] => (true, vec![one.clone(); LINES_OF_ONE]),
        _ => (false, ways),
    };
    let lines = lines.into_iter();
    let lines = lines.map(|way| Line::new(way, Toward::Address, is_of_service));
    Ok(lines.collect())
}

impl Line {
    fn new(way: Way, toward: Toward, is_of_service: bool) -> Line {
        Line {
            way,
            open: Mutex::new(Open::new()),
            toward,
            is_of_service,
        }
    }

    /// Returns a line to the member that leads, at the same port and with the same name in its certificate.
    pub fn to_leader(&self, host: &str) -> Line {
        let mut way = self.way.clone();
        let (_, port) = host_and_port(&way.address);
        way.address = format!("{host}:{port}");
        Line::new(way, Toward::Leader, false)
    }

    /// Opens the stream before the first call, after a pause.
    pub fn open_after(&self, pause: Duration, latest: &Latest) {
        let way = self.way.clone();
        let dial = async move {
            sleep(pause).await;
            way.dial().await
        };
        let stream = Stream::open(dial, self.way.origin(), self.toward, latest.clone());
        locked(&self.open).stream = Some(Arc::new(stream));
    }

    /// Whether the stream is open, so that a call need not wait for it.
    pub fn is_open(&self) -> bool {
        let stream = &locked(&self.open).stream;
        stream.as_deref().is_some_and(Stream::is_agreed)
    }

    /// Sends a request, and returns its answer. The caller gives up after `patience`. The token is not sent if others
    /// could read it on its way.
    pub async fn ask<Q: Method>(
        &self,
        request: &Q,
        patience: Duration,
        token: Option<Token>,
        latest: &Latest,
    ) -> Result<Q::Answer, CallError> {
        let token = token.filter(|_| self.way.is_private());
        let encoded = request.encoded_len();
        let until = Instant::now() + patience;
        while encoded <= REQUEST_BYTES_MAX
            && let Some(stream) = self.stream(latest)
        {
            let request = request.encode_to_vec().into();
            let answer = stream.call(Q::PATH, request, until, latest.get(), token.clone());
            match answer.await {
                Ok(answer) => {
                    let words = |error| format!("the answer cannot be decoded: {error}");
                    return decode(answer).map_err(|error| Status::internal(words(error)).into());
                }
                // Each new stream ends at once in a runtime that shuts down, which then waits for this task.
                Err(Failed::Over) => yield_now().await,
                Err(Failed::NoStreams { may_be_done }) => {
                    locked(&self.open).singly_until = Some(Instant::now() + SINGLY_FOR);
                    if !may_be_done {
                        break;
                    }
                    let words = "the member has not answered the stream";
                    return Err(CallError::lost(words.to_owned()));
                }
                Err(Failed::Call(error)) => return Err(error),
            }
        }
        let answer = self.ask_singly(request.clone(), patience, token, latest);
        Ok(answer.await?)
    }

    async fn ask_singly<Q: Method>(
        &self,
        request: Q,
        patience: Duration,
        token: Option<Token>,
        latest: &Latest,
    ) -> Result<Q::Answer, Status> {
        let mut headers = http::HeaderMap::new();
        let shown = token.and_then(|token| format!("Bearer {token}").parse().ok());
        if let Some(shown) = shown {
            headers.insert(AUTHORIZATION, shown);
        }
        latest.tell(&mut headers);
        let mut request = Request::new(request);
        *request.metadata_mut() = MetadataMap::from_headers(headers);
        request.set_timeout(patience);
        let mut to = Grpc::new(self.channel()).max_decoding_message_size(ANSWER_BYTES_MAX);
        let ready = to.ready().await;
        ready.map_err(|error| Status::from_error(error.into()))?;
        let path = PathAndQuery::from_static(Q::PATH);
        let codec = BoundedCodec::<Q, Q::Answer>::default();
        let answered = to.unary(request, path, codec).await;
        let metadata = match &answered {
            Ok(answer) => answer.metadata(),
            Err(status) => status.metadata(),
        };
        latest.hear_headers(metadata.as_ref());
        Ok(answered?.into_inner())
    }

    /// Returns the stream to the member, unless the member is known to serve no streams.
    fn stream(&self, latest: &Latest) -> Option<Arc<Stream>> {
        let mut open = locked(&self.open);
        if open.singly_until.is_some_and(|end| Instant::now() < end) {
            return None;
        }
        if open.stream.as_deref().is_none_or(Stream::is_over) {
            let (dial, origin) = (self.way.clone().dial(), self.way.origin());
            let stream = Stream::open(dial, origin, self.toward, latest.clone());
            open.stream = Some(Arc::new(stream));
        }
        open.stream.clone()
    }

    fn channel(&self) -> Channel {
        let channel = &mut locked(&self.open).channel;
        channel.get_or_insert_with(|| self.way.channel()).clone()
    }

    /// Opens a new connection, because the member behind the current one refuses all calls, perhaps for long.
    /// The next call may then reach another member. Calls that are under way continue on the old connection.
    pub fn renew(&self) {
        let mut open = locked(&self.open);
        if self.is_of_service && open.since.elapsed() >= RENEWED_EVERY {
            *open = Open::new();
        }
    }
}

/// A connection, with or without TLS.
pub(crate) trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Duplex for S {}

/// Where a line leads, and how it gets there.
#[derive(Clone)]
pub(crate) struct Way {
    pub address: String,
    pub tls: Option<(Dialler, Trust)>,
}

/// Returns the ways to the addresses of a store, in their order.
pub(crate) fn ways(endpoints: &Endpoints) -> Result<Vec<Way>, ConnectError> {
    let trust = &endpoints.trust;
    let config = trust.client_config()?.map(Arc::new);
    let way = |address: &String| {
        let dialler = config.clone().map(|config| {
            let dialler = Dialler::new(trust.server_name(address), config)?;
            Ok((dialler, trust.clone()))
        });
        Ok(Way {
            address: address.clone(),
            tls: dialler.transpose()?,
        })
    };
    endpoints.addresses.iter().map(way).collect()
}

impl Way {
    pub async fn dial(self) -> Result<Box<dyn Duplex>, ConnectError> {
        let Some((mut dialler, trust)) = self.tls else {
            return Ok(Box::new(in_time(&self.address, tcp(&self.address)).await?));
        };
        if trust.is_renewed()
            && let Some(config) = trust.client_config()?
        {
            dialler.config = Arc::new(config);
        }
        Ok(Box::new(dialler.dial(&self.address).await?))
    }

    /// Whether nobody else can read what is sent.
    fn is_private(&self) -> bool {
        let (host, _) = host_and_port(&self.address);
        let ip = host.parse::<IpAddr>();
        self.tls.is_some() || host == "localhost" || ip.is_ok_and(|ip| ip.is_loopback())
    }

    /// Returns the scheme and the authority of all requests. A gateway finds the store by its host, and expects the
    /// name for which it has shown a certificate.
    fn origin(&self) -> Uri {
        let (host, port) = host_and_port(&self.address);
        let (scheme, host, usual) = match &self.tls {
            Some((dialler, _)) => ("https", dialler.server_name.to_str(), "443"),
            None => ("http", host.into(), "80"),
        };
        let host = match host.contains(':') {
            true => format!("[{host}]"),
            false => host.into_owned(),
        };
        // As in other clients, the usual port is not named.
        let authority = match port == usual {
            true => host,
            false => format!("{host}:{port}"),
        };
        let origin = Uri::builder().scheme(scheme).authority(authority);
        // A malformed address fails later, when it is dialled, with an error that shows it.
        let origin = origin.path_and_query("/").build();
        origin.unwrap_or_else(|_| Uri::from_static("http://taskstore"))
    }

    fn channel(&self) -> Channel {
        let way = self.clone();
        let connector = tower::service_fn(move |_: Uri| {
            let dial = way.clone().dial();
            async move { dial.await.map(TokioIo::new) }
        });
        // The connector dials the address and does the TLS. With `https`, tonic would ask for TLS settings of its own.
        Endpoint::from_static("http://taskstore")
            .origin(self.origin())
            .initial_stream_window_size(WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .http2_keep_alive_interval(KEEP_ALIVE_EVERY)
            .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
            .keep_alive_while_idle(false)
            .connect_with_connector_lazy(connector)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_shown_only_where_nobody_else_reads_it() {
        for (address, is_private) in [
            ("127.0.0.1:7400", true),
            ("[::1]:7400", true),
            ("localhost:7400", true),
            ("198.18.0.1:7400", false),
            ("demo.shop.svc:7400", false),
            ("localhost.example.com:7400", false),
        ] {
            let way = Way {
                address: address.to_owned(),
                tls: None,
            };
            assert_eq!(way.is_private(), is_private, "{address}");
        }
    }
}
