//! Builds and reads the Secrets with certificates and credentials, and the ConfigMap with the CA that clients trust.

use crds::names::{self, CLIENT_PORT, annotation, label};
use crds::{MemberId, TaskStoreCluster};
use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::{annotation_of, metadata, owner_of_data, string_map};
use crate::authorities::{Authorities, SecondCa};
use crate::certificates::{self, CertPair};
use crate::world::{Credentials, Key, Templates, cluster_name, key, namespace};

pub const CA_CERTIFICATE: &str = "ca.crt";
const AUTHORITY: [&str; 2] = [CA_CERTIFICATE, "ca.key"];
/// Entries during a CA rotation: the CA that will sign next, or the one that signed before.
const NEXT: [&str; 2] = ["next.crt", "next.key"];
const PREVIOUS_CERTIFICATE: &str = "previous.crt";
pub const PEER_CERTIFICATE: &str = "peer.crt";
pub const PEER_KEY: &str = "peer.key";
/// The keys of Secrets of type kubernetes.io/tls, so that a user's Secret can take the same place.
pub const CLIENT_CERTIFICATE: &str = "tls.crt";
pub const CLIENT_KEY: &str = "tls.key";
pub const SPEC: &str = "spec.json";
const TEMPLATES: &str = "templates.json";
const ENDPOINTS: &str = "endpoints";

/// Builds the CA Secret. It is retained together with the PVCs, so that a recreated cluster adopts both.
pub fn authority(cluster: &TaskStoreCluster, cluster_id: &str, known: &Authorities) -> Secret {
    let signer = of(AUTHORITY, &known.signer);
    let entries = match &known.other {
        None => signer.to_vec(),
        Some(SecondCa::Next(next)) => [signer, of(NEXT, next)].concat(),
        Some(SecondCa::Previous(certificate_pem)) => {
            [&signer[..], &[(PREVIOUS_CERTIFICATE, certificate_pem)]].concat()
        }
        // `authorities` recognizes this state by the missing `ca.key`.
        Some(SecondCa::Lost(certificates_pem)) => {
            let lost = [(CA_CERTIFICATE, certificates_pem.as_str())];
            [&lost[..], &of(NEXT, &known.signer)].concat()
        }
    };
    let name = names::ca_secret(cluster_name(cluster));
    let mut secret = secret(cluster, name, "Opaque", &entries);
    let made_for = known.made_for.as_ref();
    secret.metadata.annotations = made_for.map(|value| string_map([(annotation::ROTATE, value)]));
    let labels = secret.metadata.labels.get_or_insert_default();
    labels.insert(label::CLUSTER_ID.into(), cluster_id.into());
    secret.metadata.owner_references = owner_of_data(cluster);
    secret
}

pub fn authorities(found: &Secret) -> Option<Authorities> {
    let next = pair(found, NEXT);
    let previous = || entry(found, PREVIOUS_CERTIFICATE).map(SecondCa::Previous);
    let (signer, other) = match pair(found, AUTHORITY) {
        Some(signer) => (signer, next.map(SecondCa::Next).or_else(previous)),
        None => (next?, Some(SecondCa::Lost(entry(found, CA_CERTIFICATE)?))),
    };
    Some(Authorities {
        signer,
        other,
        made_for: annotation_of(&found.metadata, annotation::ROTATE).map(str::to_owned),
    })
}

/// A certificate signed by the cluster's CA. Each has its own Secret.
#[derive(Clone, Copy, Debug)]
pub enum Leaf {
    /// Presented to peers and to the operator.
    Member(MemberId),
    /// Presented by all members on the client port.
    Client,
}

impl Leaf {
    pub fn secret(self, cluster: &TaskStoreCluster) -> String {
        match self {
            Self::Member(member) => names::member_secret(cluster_name(cluster), member),
            Self::Client => names::client_secret(cluster_name(cluster)),
        }
    }

    fn entries(self) -> [&'static str; 2] {
        match self {
            Self::Member(_) => [PEER_CERTIFICATE, PEER_KEY],
            Self::Client => [CLIENT_CERTIFICATE, CLIENT_KEY],
        }
    }

    pub fn read(self, found: &Secret) -> Option<(CertPair, Timestamp)> {
        let pair = pair(found, self.entries())?;
        let expires = certificates::expires(pair.certificate_pem.as_bytes()).ok()?;
        Some((pair, expires))
    }

    pub fn record(self, known: &mut Credentials, pair: &CertPair, expires: Timestamp) {
        match self {
            Self::Client => {
                known.client_expires = Some(expires);
                known.client_names = certificates::names_of(pair.certificate_pem.as_bytes());
            }
            Self::Member(member) => {
                known.member_expires.insert(member, expires);
                known.withdrawn.remove(&member);
            }
        }
    }

    /// Builds the Secret with the certificate, its key and the current CA bundle.
    pub fn build(self, cluster: &TaskStoreCluster, ca_pem: &str, pair: &CertPair) -> Secret {
        let kind = match self {
            Self::Member(_) => "Opaque",
            Self::Client => "kubernetes.io/tls",
        };
        let [certificate, key] = of(self.entries(), pair);
        let entries = [(CA_CERTIFICATE, ca_pem), certificate, key];
        secret(cluster, self.secret(cluster), kind, &entries)
    }
}

/// Builds the ConfigMap with the CAs that clients trust. Users copy it to other namespaces, and a copy with an
/// owner would be deleted at once. So the operator deletes the ConfigMap when the cluster is gone.
pub fn ca_config_map(cluster: &TaskStoreCluster, ca_pem: &str) -> ConfigMap {
    let mut metadata = metadata(cluster, names::ca_config_map(cluster_name(cluster)));
    metadata.owner_references = None;
    let of = published_for(&key(cluster));
    metadata.annotations = Some(string_map([(annotation::CA_OF, &of)]));
    ConfigMap {
        metadata,
        data: Some(string_map([(CA_CERTIFICATE, ca_pem)])),
        ..Default::default()
    }
}

/// Builds the Secret that clients mount. It is retained like the CA, so that they keep their access if the cluster is
/// recreated.
pub fn credentials(
    cluster: &TaskStoreCluster,
    ca_pem: Option<&str>,
    tokens: &[(&str, String)],
) -> Secret {
    let host = names::client_host(cluster_name(cluster), namespace(cluster));
    let endpoints = format!("https://{host}:{CLIENT_PORT}");
    let mut entries = vec![(ENDPOINTS, &*endpoints)];
    entries.extend(ca_pem.map(|pem| (CA_CERTIFICATE, pem)));
    entries.extend(tokens.iter().map(|(key, token)| (*key, &**token)));
    let name = names::credentials_secret(cluster_name(cluster));
    let mut secret = secret(cluster, name, "Opaque", &entries);
    secret.metadata.owner_references = owner_of_data(cluster);
    secret
}

/// Builds the Secret with the accepted spec and the app's earlier templates.
pub fn accepted_spec(cluster: &TaskStoreCluster, templates: Option<&Templates>) -> Secret {
    let name = names::spec_secret(cluster_name(cluster));
    let spec = serde_json::to_string(&cluster.spec).expect("a spec is always valid JSON");
    let templates =
        templates.map(|it| serde_json::to_string(it).expect("a template is always valid JSON"));
    let mut entries = vec![(SPEC, spec.as_str())];
    entries.extend(templates.as_deref().map(|it| (TEMPLATES, it)));
    secret(cluster, name, "Opaque", &entries)
}

pub fn templates(found: &Secret) -> Option<Templates> {
    serde_json::from_str(&entry(found, TEMPLATES)?).ok()
}

/// Whether a ConfigMap was published for this cluster, and is no copy of another cluster's.
pub fn is_published_for(found: &ObjectMeta, cluster: &Key) -> bool {
    annotation_of(found, annotation::CA_OF) == Some(&published_for(cluster))
}

fn published_for((namespace, cluster): &Key) -> String {
    format!("{namespace}/{cluster}")
}

pub fn entry(found: &Secret, key: &str) -> Option<String> {
    String::from_utf8(found.data.as_ref()?.get(key)?.0.clone()).ok()
}

fn pair(found: &Secret, [certificate, key]: [&str; 2]) -> Option<CertPair> {
    Some(CertPair {
        certificate_pem: entry(found, certificate)?,
        key_pem: entry(found, key)?,
    })
}

fn of<'a>([certificate, key]: [&'a str; 2], pair: &'a CertPair) -> [(&'a str, &'a str); 2] {
    [(certificate, &pair.certificate_pem), (key, &pair.key_pem)]
}

fn secret(
    cluster: &TaskStoreCluster,
    name: String,
    kind: &str,
    entries: &[(&str, &str)],
) -> Secret {
    let entries = entries.iter();
    let data = entries.map(|(key, value)| ((*key).to_owned(), ByteString((*value).into())));
    Secret {
        metadata: metadata(cluster, name),
        type_: Some(kind.into()),
        data: Some(data.collect()),
        ..Default::default()
    }
}
