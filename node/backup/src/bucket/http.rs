//! The HTTP client for S3, Google Cloud Storage and Azure. TLS uses ring and trusts the public CAs and those of the
//! destination. Every wait has a timeout.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use http::header::LOCATION;
use http::{HeaderMap, StatusCode};
use object_store::ClientOptions;
use object_store::client::{
    ClientConfigKey, HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest,
    HttpResponse, HttpService,
};
use reqwest::redirect::Policy;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use verifier::{Verifier, Verify};

use crate::error::Error;
use crate::error::classify::Redirect;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Idle timeout while reading a response.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for one request, including the transfer of a part.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug)]
pub struct Connector(ClientConfig);

impl Connector {
    /// Trusts the CAs in `ca_pem` in addition to the public ones, because the service that issues a pod's credentials
    /// often has a public certificate.
    pub fn new(ca_pem: Option<&str>) -> Result<Connector, Error> {
        let mut roots = RootCertStore::empty();
        roots.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
        let mut trusted = Vec::new();
        if let Some(pem) = ca_pem {
            let invalid = |reason: String| Error::invalid("ca_pem", reason);
            trusted = CertificateDer::pem_slice_iter(pem.as_bytes())
                .collect::<Result<Vec<_>, _>>()
                .map_err(|error| invalid(format!("cannot be read: {error}")))?;
            // A system bundle may contain a CA that rustls rejects.
            let (added, _) = roots.add_parsable_certificates(trusted.iter().cloned());
            if added == 0 {
                return Err(invalid("contains no CA certificate".into()));
            }
        }
        let provider = taskstore_wire::tls::crypto_provider();
        let verifier = Verifier {
            verify: Verify::Full,
            roots,
            trusted,
            algorithms: provider.signature_verification_algorithms,
        };
        let tls = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| Error::invalid("ca_pem", error.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_no_client_auth();
        Ok(Connector(tls))
    }

    /// A client that uses only HTTPS, and follows no redirects.
    pub fn builder(&self) -> reqwest::ClientBuilder {
        reqwest::Client::builder()
            .tls_backend_preconfigured(self.0.clone())
            .http1_only()
            .https_only(true)
            .connect_timeout(CONNECT_TIMEOUT)
            .read_timeout(READ_TIMEOUT)
            .timeout(REQUEST_TIMEOUT)
            .redirect(Policy::none())
            .user_agent(concat!("taskstore/", env!("CARGO_PKG_VERSION")))
    }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let may_be_plain = options.get_config_value(&ClientConfigKey::AllowHttp);
        let client = self
            .builder()
            .https_only(may_be_plain.as_deref() != Some("true"))
            .build()
            .map_err(|source| object_store::Error::Generic {
                store: "HTTP",
                source: Box::new(source),
            })?;
        Ok(HttpClient::new(NoRedirects(client)))
    }
}

/// Never follows redirects, because a request is signed for one host and region.
#[derive(Debug)]
struct NoRedirects(reqwest::Client);

#[async_trait]
impl HttpService for NoRedirects {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let mut response = HttpService::call(&self.0, request).await?;
        match response.status() {
            StatusCode::NOT_MODIFIED => {}
            status if status.is_redirection() => {
                let redirect = Redirect::of(response.headers());
                return Err(HttpError::new(HttpErrorKind::Unknown, redirect));
            }
            // The client would retry a 501 for half a minute, and does not retry a 405.
            StatusCode::NOT_IMPLEMENTED => *response.status_mut() = StatusCode::METHOD_NOT_ALLOWED,
            _ => {}
        }
        Ok(response)
    }
}

impl Redirect {
    fn of(headers: &HeaderMap) -> Redirect {
        let named = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
        if let Some(region) = named("x-amz-bucket-region") {
            return Redirect::Region(region.into());
        }
        let Some(location) = named(LOCATION.as_str()) else {
            return Redirect::Unknown;
        };
        // The query may hold a signature.
        let (address, _) = location.split_once('?').unwrap_or((location, ""));
        Redirect::Host(address.into())
    }
}
