//! Where queues are: what their URLs and ARNs name, and what a request says beside its body.
//!
//! An account of digits stands for the namespace `default`. Any other account is the name of a namespace.

use http::header::{AUTHORIZATION, HOST, USER_AGENT};
use http::request::Parts;
use http::{HeaderMap, HeaderName};

use crate::error::ApiResult;
use crate::handlers;
use crate::handlers::dispatch::{Calls, Patience};
use crate::handlers::operations::Call;
use limits::CLAIM_CLAIM_ID_BYTES_MAX;
use state::access::{Right, Scope};

const NAMESPACE: &str = "default";
/// The account that stands for `NAMESPACE` in answers. Programs want twelve digits.
pub const ACCOUNT: &str = "123456789012";
const REGION: &str = "us-east-1";
/// The header whose id is the same in each attempt of a call.
const INVOCATION: HeaderName = HeaderName::from_static("amz-sdk-invocation-id");

/// A request, apart from its body.
pub struct Ask<'a> {
    calls: &'a Calls,
    patience: Patience,
    pub address: Address,
    /// An id that is the same in each attempt of a call. Empty if the client does not say.
    pub invocation: String,
    /// The name of the client's program.
    pub worker: String,
}

/// How a client has addressed the store, and so how answers name queues.
pub struct Address {
    /// Scheme and host, with which the URLs of queues begin.
    site: String,
    region: String,
    /// The namespace of queues that are asked for by name.
    namespace: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    pub namespace: String,
    pub queue: String,
}

impl<'a> Ask<'a> {
    pub fn new(calls: &'a Calls, is_https: bool, head: &Parts) -> Ask<'a> {
        let id = |text: &str| {
            text.chars()
                .take(CLAIM_CLAIM_ID_BYTES_MAX / 2 + 4)
                .collect()
        };
        let program = text(&head.headers, USER_AGENT).split(' ').next();
        Ask {
            calls,
            patience: Patience::new(None),
            address: Address::new(is_https, head),
            invocation: id(text(&head.headers, INVOCATION)),
            worker: id(program.unwrap_or_default()),
        }
    }

    pub fn authorize(&self, right: Right, place: &Place) -> ApiResult<()> {
        let (namespace, queue) = handlers::place(&place.namespace, &place.queue)?;
        self.calls.authorize(right, Scope::Queue(namespace, queue))
    }

    pub async fn call<Q: Call>(&self, request: Q) -> ApiResult<Q::Answer> {
        Ok(self.calls.call(request, &[], self.patience).await?.0)
    }
}

impl Address {
    fn new(is_https: bool, head: &Parts) -> Address {
        let scheme = if is_https { "https" } else { "http" };
        let account = head.uri.path().split('/').nth(1).unwrap_or_default();
        let region = region(text(&head.headers, AUTHORIZATION));
        Address {
            site: format!("{scheme}://{}", host(head)),
            region: region.unwrap_or(REGION).to_owned(),
            namespace: namespace(account).to_owned(),
        }
    }

    pub fn named(&self, queue: &str) -> Place {
        Place {
            namespace: self.namespace.clone(),
            queue: queue.to_owned(),
        }
    }

    /// Returns what a URL names, whatever its host is. A name alone does, too.
    pub fn at(&self, url: &str) -> Place {
        let path = match url.split_once("://") {
            Some((_, rest)) => rest.split_once('/').map_or("", |(_, path)| path),
            None => url,
        };
        match path.trim_matches('/').rsplit_once('/') {
            Some((before, queue)) => Place {
                namespace: namespace(before.rsplit('/').next().unwrap_or_default()).to_owned(),
                queue: queue.to_owned(),
            },
            None => self.named(path),
        }
    }

    pub fn url(&self, place: &Place) -> String {
        format!(
            "{}/{}/{}",
            self.site,
            account(&place.namespace),
            place.queue
        )
    }

    pub fn arn(&self, place: &Place) -> String {
        let account = account(&place.namespace);
        format!("arn:aws:sqs:{}:{account}:{}", self.region, place.queue)
    }
}

impl Place {
    pub fn of_arn(arn: &str) -> Option<Place> {
        let (rest, queue) = arn.strip_prefix("arn:")?.rsplit_once(':')?;
        let (_, account) = rest.rsplit_once(':')?;
        Some(Place {
            namespace: namespace(account).to_owned(),
            queue: queue.to_owned(),
        })
    }
}

/// Returns the host that a client has asked, with its port.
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

/// Reads the region in a signature: `AWS4-HMAC-SHA256 Credential=KEY/DATE/REGION/sqs/aws4_request, …`.
fn region(authorization: &str) -> Option<&str> {
    let (_, credential) = authorization.split_once("Credential=")?;
    credential.split('/').nth(2)
}

fn namespace(account: &str) -> &str {
    match account.bytes().all(|byte| byte.is_ascii_digit()) {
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
        let place = |namespace: &str, queue: &str| Place {
            namespace: namespace.into(),
            queue: queue.into(),
        };
        for (url, namespace, queue) in [
            ("https://demo:7400/shop/mail", "shop", "mail"),
            ("http://localhost:4566/000000000000/mail", "default", "mail"),
            ("https://proxy/sqs/shop/mail/", "shop", "mail"),
            ("mail", "shop", "mail"),
            ("http://nowhere", "shop", ""),
        ] {
            assert_eq!(address.at(url), place(namespace, queue), "{url}");
        }
        for place in [place("shop", "mail"), place("default", "mail.fifo")] {
            assert_eq!(address.at(&address.url(&place)), place);
            assert_eq!(Place::of_arn(&address.arn(&place)), Some(place));
        }
        assert_eq!(Place::of_arn("mail"), None);
        let url = address.url(&place("shop", "mail"));
        assert_eq!(url, "https://demo:7400/shop/mail");
    }
}
