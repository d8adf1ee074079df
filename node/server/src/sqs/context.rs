//! The context of an SQS request, and the mapping of queue URLs and ARNs to queues.
//!
//! A numeric account id means the namespace `default`. Any other account is a namespace name.

use http::header::{AUTHORIZATION, HOST, USER_AGENT};
use http::request::Parts;
use http::{HeaderMap, HeaderName};

use crate::error::ApiResult;
use crate::handlers;
use crate::handlers::dispatch::{Deadline, Dispatcher};
use crate::handlers::operations::Call;
use limits::CLAIM_CLAIM_ID_BYTES_MAX;
use state::model::sqs::WORKER_PREFIX;
use state::model::{Level, Permission, Scope};

const NAMESPACE: &str = "default";
/// The account id of the default namespace in responses. Clients expect twelve digits.
pub const ACCOUNT: &str = "123456789012";
const REGION: &str = "us-east-1";
const INVOCATION: HeaderName = HeaderName::from_static("amz-sdk-invocation-id");
const PHP_INVOCATION: HeaderName = HeaderName::from_static("aws-sdk-invocation-id");
const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");

#[derive(Clone)]
pub struct Context<'a> {
    dispatcher: &'a Dispatcher,
    deadline: Deadline,
    pub address: Address,
    /// The SDK's invocation id, which is the same across retries. Empty if the client sent none.
    pub invocation: String,
    /// The first product in the `User-Agent`.
    pub worker: String,
}

/// A caller's credentials, for work that outlives its request.
pub struct Detached {
    dispatcher: Dispatcher,
    address: Address,
}

/// How the client addressed the store. URLs and ARNs in responses are built from it.
#[derive(Clone)]
pub struct Address {
    /// Scheme and host.
    origin: String,
    region: String,
    /// The namespace for queues that are given by name.
    namespace: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueRef {
    pub namespace: String,
    pub queue: String,
}

impl<'a> Context<'a> {
    pub fn new(dispatcher: &'a Dispatcher, is_https: bool, head: &Parts) -> Context<'a> {
        let id = |text: &str| {
            text.chars()
                .take(CLAIM_CLAIM_ID_BYTES_MAX / 2 + 4)
                .collect()
        };
        let product = text(&head.headers, USER_AGENT).split(' ').next();
        Context {
            dispatcher,
            deadline: Deadline::new(None),
            address: Address::new(is_https, head),
            invocation: id(match text(&head.headers, INVOCATION) {
                "" => text(&head.headers, PHP_INVOCATION),
                invocation => invocation,
            }),
            worker: id(&[WORKER_PREFIX, product.unwrap_or_default()].concat()),
        }
    }

    /// Returns this context with a new deadline.
    pub fn renewed(&self) -> Context<'a> {
        Context {
            deadline: Deadline::new(None),
            ..self.clone()
        }
    }

    pub fn feature_level(&self) -> Level {
        self.dispatcher.feature_level()
    }

    pub fn authorize(&self, permission: Permission, location: &QueueRef) -> ApiResult<()> {
        let (namespace, queue) = handlers::queue_name(&location.namespace, &location.queue)?;
        self.dispatcher
            .authorize(permission, Scope::Queue(namespace, queue))
    }

    pub async fn call<Q: Call>(&self, request: Q) -> ApiResult<Q::Response> {
        Ok(self.dispatcher.call(request, &[], self.deadline).await?.0)
    }
}

impl Detached {
    pub fn new(ctx: &Context<'_>) -> Detached {
        Detached {
            dispatcher: ctx.dispatcher.detached(),
            address: ctx.address.clone(),
        }
    }

    /// Ignores the access rules, for a check whose data the caller does not get to see.
    pub fn unrestricted(ctx: &Context<'_>) -> Detached {
        Detached {
            dispatcher: ctx.dispatcher.for_operator("the SQS API"),
            address: ctx.address.clone(),
        }
    }

    /// Returns a context with a new deadline.
    pub fn context(&self) -> Context<'_> {
        Context {
            dispatcher: &self.dispatcher,
            deadline: Deadline::new(None),
            address: self.address.clone(),
            invocation: String::new(),
            worker: String::new(),
        }
    }

    pub fn is_stopping(&self) -> bool {
        self.dispatcher.facts().is_stopping
    }
}

impl Address {
    fn new(is_https: bool, head: &Parts) -> Address {
        // The first value is the client's. It needs no trust, because it affects only that client's response.
        let forwarded = text(&head.headers, FORWARDED_PROTO).split(',').next();
        let is_https =
            is_https || forwarded.is_some_and(|it| it.trim().eq_ignore_ascii_case("https"));
        let scheme = if is_https { "https" } else { "http" };
        let account = head.uri.path().split('/').nth(1).unwrap_or_default();
        let region = region(text(&head.headers, AUTHORIZATION));
        Address {
            origin: format!("{scheme}://{}", host(head)),
            region: region.unwrap_or(REGION).to_owned(),
            namespace: namespace(account).to_owned(),
        }
    }

    pub fn named(&self, queue: &str) -> QueueRef {
        QueueRef {
            namespace: self.namespace.clone(),
            queue: queue.to_owned(),
        }
    }

    /// Ignores the host, and also accepts a bare queue name.
    pub fn parse_url(&self, url: &str) -> QueueRef {
        let path = match url.split_once("://") {
            Some((_, rest)) => rest.split_once('/').map_or("", |(_, path)| path),
            None => url,
        };
        match path.trim_matches('/').rsplit_once('/') {
            Some((before, queue)) => QueueRef {
                namespace: namespace(before.rsplit('/').next().unwrap_or_default()).to_owned(),
                queue: queue.to_owned(),
            },
            None => self.named(path),
        }
    }

    pub fn url(&self, location: &QueueRef) -> String {
        let account = account(&location.namespace);
        format!("{}/{account}/{}", self.origin, location.queue)
    }

    pub fn arn(&self, location: &QueueRef) -> String {
        let account = account(&location.namespace);
        format!("arn:aws:sqs:{}:{account}:{}", self.region, location.queue)
    }
}

impl QueueRef {
    /// Returns another queue in the same namespace.
    pub fn sibling(&self, queue: &str) -> QueueRef {
        QueueRef {
            namespace: self.namespace.clone(),
            queue: queue.to_owned(),
        }
    }

    pub fn from_arn(arn: &str) -> Option<QueueRef> {
        let (rest, queue) = arn.strip_prefix("arn:")?.rsplit_once(':')?;
        let (_, account) = rest.rsplit_once(':')?;
        Some(QueueRef {
            namespace: namespace(account).to_owned(),
            queue: queue.to_owned(),
        })
    }
}

/// Includes the port.
pub fn host(head: &Parts) -> &str {
    match head.uri.authority() {
        Some(authority) => authority.as_str(),
        None => text(&head.headers, HOST),
    }
}

fn text(headers: &HeaderMap, name: HeaderName) -> &str {
    let value = headers.get(name).and_then(|value| value.to_str().ok());
    value.unwrap_or_default()
}

/// Reads the region from `AWS4-HMAC-SHA256 Credential=KEY/DATE/REGION/sqs/aws4_request, …`.
fn region(authorization: &str) -> Option<&str> {
    let (_, credential) = authorization.split_once("Credential=")?;
    credential.split('/').nth(2)
}

/// Whether the account is empty or an AWS account id, and so names no namespace. Another number may be a tenant's.
pub fn is_account_id(account: &str) -> bool {
    [0, ACCOUNT.len()].contains(&account.len()) && account.bytes().all(|byte| byte.is_ascii_digit())
}

fn namespace(account: &str) -> &str {
    match is_account_id(account) {
        true => NAMESPACE,
        false => account,
    }
}

fn account(namespace: &str) -> &str {
    match namespace {
        NAMESPACE => ACCOUNT,
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_and_arns_name_a_queue_in_a_namespace() {
        let request = http::Request::post("/shop/").header(HOST, "demo:7400");
        let (head, ()) = request.body(()).unwrap().into_parts();
        let address = Address::new(true, &head);
        let location = |namespace: &str, queue: &str| QueueRef {
            namespace: namespace.into(),
            queue: queue.into(),
        };
        for (url, namespace, queue) in [
            ("https://demo:7400/shop/mail", "shop", "mail"),
            ("http://localhost:4566/000000000000/mail", "default", "mail"),
            ("https://proxy/sqs/shop/mail/", "shop", "mail"),
            ("http://localhost:7400/1042/mail", "1042", "mail"),
            ("mail", "shop", "mail"),
            ("http://nowhere", "shop", ""),
        ] {
            assert_eq!(address.parse_url(url), location(namespace, queue), "{url}");
        }
        for location in [location("shop", "mail"), location("default", "mail.fifo")] {
            assert_eq!(address.parse_url(&address.url(&location)), location);
            assert_eq!(QueueRef::from_arn(&address.arn(&location)), Some(location));
        }
        assert_eq!(QueueRef::from_arn("mail"), None);
        let url = address.url(&location("shop", "mail"));
        assert_eq!(url, "https://demo:7400/shop/mail");
    }
}
