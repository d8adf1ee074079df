//! The connection to one member: a multiplexed `Calls` stream, with unary gRPC as the fallback for large requests and
//! for members or proxies that don't support the stream.

use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::header::AUTHORIZATION;
use http::uri::PathAndQuery;
use taskstore_wire::codec::BoundedCodec;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};
use tonic::client::Grpc;
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;
use tonic::{Request, Status};
use tower::ServiceExt;

use super::cluster_view::{ClusterView, incarnation};
use super::proxy::{unary_error, without_error_page};
use super::stream::{Route, Stream, StreamError};
use super::target::{RESPONSE_BYTES_MAX, Target, no_address, targets};
use super::token::Token;
use crate::endpoints::{Endpoints, host_and_port};
use crate::error::CallError;
use crate::frames::{REQUEST_BYTES_MAX, decode};
use crate::locked;
use crate::method::Method;
use crate::tls::ConnectError;

/// A single address may be a Service in front of all members, where each connection can reach a different one.
const CONNECTIONS_PER_SERVICE: usize = 3;
/// Minimum interval between reconnects. An unready member keeps its connections open, so the client must replace them.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(3);
/// How long to use unary calls before trying the stream again, in case the member has been upgraded.
const UNARY_FALLBACK_PERIOD: Duration = Duration::from_secs(60);

pub(crate) struct Connection {
    target: Target,
    state: Mutex<State>,
    route: Route,
    /// Shared by the connections to one address, so that only one of them waits for a buffering proxy.
    unary_until: Arc<Mutex<Option<Instant>>>,
}

/// The stream and the channel are each opened by the first call that needs them.
struct State {
    since: Instant,
    stream: Option<Arc<Stream>>,
    channel: Option<Channel>,
}

impl State {
    fn new() -> State {
        State {
            since: Instant::now(),
            stream: None,
            channel: None,
        }
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Connection")
    }
}

/// Returns the connections for the configured endpoints, in order.
pub(crate) fn connections(endpoints: &Endpoints) -> Result<Vec<Connection>, ConnectError> {
    let connection = |target: &Target| Connection::new(target.clone(), Route::Endpoint);
    match targets(endpoints)?.as_slice() {
        [] => Err(no_address()),
        [only] => {
            let unary_until = Arc::new(Mutex::new(None));
            let sibling = |_| Connection {
                unary_until: unary_until.clone(),
                ..connection(only)
            };
            Ok((0..CONNECTIONS_PER_SERVICE).map(sibling).collect())
        }
        targets => Ok(targets.iter().map(connection).collect()),
    }
}

impl Connection {
    fn new(target: Target, route: Route) -> Connection {
        Connection {
            target,
            state: Mutex::new(State::new()),
            route,
            unary_until: Arc::default(),
        }
    }

    /// Returns a connection to the leader, with the same port and TLS server name.
    pub fn to_leader(&self, host: &str) -> Connection {
        let mut target = self.target.clone();
        let (_, port) = host_and_port(&target.address);
        target.address = format!("{host}:{port}");
        Connection::new(target, Route::Leader)
    }

    /// Opens the stream after a delay, without waiting for a call.
    pub fn open_after(&self, delay: Duration, view: &ClusterView) {
        let target = self.target.clone();
        let dial = async move {
            sleep(delay).await;
            target.dial().await
        };
        let stream = Stream::open(dial, self.target.origin(), self.route, view.clone());
        locked(&self.state).stream = Some(Arc::new(stream));
    }

    pub fn is_established(&self) -> bool {
        let stream = &locked(&self.state).stream;
        stream.as_deref().is_some_and(Stream::is_established)
    }

    /// Makes one attempt. `timeout` is passed to the member, and the caller enforces it. The token is withheld from
    /// insecure connections.
    pub async fn call<Q: Method>(
        &self,
        request: &Q,
        timeout: Duration,
        token: Option<Token>,
        view: &ClusterView,
    ) -> Result<Q::Answer, CallError> {
        let token = token.filter(|_| self.target.is_secure());
        let fits_stream = request.encoded_len() <= REQUEST_BYTES_MAX;
        let deadline = Instant::now() + timeout;
        while fits_stream && let Some(stream) = self.stream(view) {
            let (request, incarnation) = (request.encode_to_vec().into(), view.incarnation());
            let response = stream.call(Q::PATH, request, deadline, incarnation, token.clone());
            match response.await {
                Ok(response) => {
                    let invalid = |error| Status::internal(format!("invalid response: {error}"));
                    return Ok(decode(response).map_err(invalid)?);
                }
                // During runtime shutdown every new stream closes at once. Without a yield, this loop would block it.
                Err(StreamError::Closed) => yield_now().await,
                Err(StreamError::Unsupported { is_outcome_unknown }) => {
                    *locked(&self.unary_until) = Some(Instant::now() + UNARY_FALLBACK_PERIOD);
                    if !is_outcome_unknown {
                        break;
                    }
                    let message = "the member did not respond to the call stream";
                    return Err(CallError::connection_lost(message.to_owned()));
                }
                Err(StreamError::Call(error)) => return Err(error),
            }
        }
        // Boxed, because this large future would otherwise be moved with the future of every call.
        let response = Box::pin(self.call_unary(request.clone(), timeout, token, view));
        response.await.map_err(unary_error)
    }

    async fn call_unary<Q: Method>(
        &self,
        request: Q,
        timeout: Duration,
        token: Option<Token>,
        view: &ClusterView,
    ) -> Result<Q::Answer, Status> {
        let mut headers = http::HeaderMap::new();
        if let Some(bearer) = token.and_then(|token| format!("Bearer {token}").parse().ok()) {
            headers.insert(AUTHORIZATION, bearer);
        }
        view.write_incarnation(&mut headers);
        let mut request = Request::new(request);
        *request.metadata_mut() = MetadataMap::from_headers(headers);
        request.set_timeout(timeout);
        let channel = self.channel().map_response(without_error_page);
        let mut grpc = Grpc::new(channel).max_decoding_message_size(RESPONSE_BYTES_MAX);
        let ready = grpc.ready().await;
        ready.map_err(|error| Status::from_error(error.into()))?;
        let path = PathAndQuery::from_static(Q::PATH);
        let codec = BoundedCodec::<Q, Q::Answer>::default();
        let response = grpc.unary(request, path, codec).await?;
        view.raise_incarnation(incarnation(response.metadata().as_ref()));
        Ok(response.into_inner())
    }

    /// Returns the stream, opening it if necessary, or `None` during the unary fallback.
    fn stream(&self, view: &ClusterView) -> Option<Arc<Stream>> {
        let mut state = locked(&self.state);
        if locked(&self.unary_until).is_some_and(|end| Instant::now() < end) {
            return None;
        }
        if state.stream.as_deref().is_none_or(Stream::is_closed) {
            let (dial, origin) = (self.target.clone().dial(), self.target.origin());
            let stream = Stream::open(dial, origin, self.route, view.clone());
            state.stream = Some(Arc::new(stream));
        }
        state.stream.clone()
    }

    fn channel(&self) -> Channel {
        let channel = &mut locked(&self.state).channel;
        channel.get_or_insert_with(|| self.target.channel()).clone()
    }

    /// Makes the next call dial again, since a Service may route it to another member. Calls in flight keep the
    /// old socket.
    pub fn reconnect(&self) {
        let mut state = locked(&self.state);
        if state.since.elapsed() >= RECONNECT_INTERVAL {
            *state = State::new();
            *locked(&self.unary_until) = None;
        }
    }
}
