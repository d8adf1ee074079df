//! The DNS domain of the Kubernetes cluster. Only the client port's certificate depends on it: members address each
//! other by names that end in `.svc`, which the pod's search path completes.

use std::str::FromStr;

use crds::{TaskStoreCluster, names};

use super::cluster::{cluster_name, namespace};

const DEFAULT: &str = "cluster.local";
/// Leaves room for the longest Service and namespace names within the 253 characters of a DNS name.
const CHARS_MAX: usize = 128;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterDomain(String);

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be a DNS name of at most {CHARS_MAX} characters, such as {DEFAULT}")]
pub struct InvalidDomain;

impl Default for ClusterDomain {
    fn default() -> Self {
        Self(DEFAULT.into())
    }
}

impl FromStr for ClusterDomain {
    type Err = InvalidDomain;

    fn from_str(text: &str) -> Result<Self, InvalidDomain> {
        let domain = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
        let is_label = |label: &str| {
            (1..=63).contains(&label.len())
                && label.trim_matches('-') == label
                && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
        };
        let is_valid = domain.len() <= CHARS_MAX && domain.split('.').all(is_label);
        is_valid.then_some(Self(domain)).ok_or(InvalidDomain)
    }
}

impl ClusterDomain {
    /// Reads the domain from a pod's `resolv.conf`, where the kubelet starts the search path with
    /// `NAMESPACE.svc.DOMAIN`.
    pub fn detect(resolv_conf: &str, namespace: &str) -> Option<Self> {
        let paths = resolv_conf
            .lines()
            .filter_map(|line| line.strip_prefix("search"));
        let mut suffixes = paths.flat_map(str::split_whitespace);
        let own = format!("{namespace}.svc.");
        suffixes.find_map(|suffix| suffix.strip_prefix(&own)?.parse().ok())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the fully qualified names of the Service and the members. Empty for the default domain, which every
    /// certificate covers.
    pub fn extra_names(&self, cluster: &TaskStoreCluster) -> Vec<String> {
        if self.0 == DEFAULT {
            return Vec::new();
        }
        let (name, namespace, domain) = (cluster_name(cluster), namespace(cluster), &self.0);
        vec![
            format!("{}.{domain}", names::client_host(name, namespace)),
            format!("*.{}.{namespace}.svc.{domain}", names::peer_service(name)),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_domain_comes_from_the_search_path_of_a_pod() {
        for (search, expected) in [
            (
                "ops.svc.cluster.local svc.cluster.local cluster.local",
                Some("cluster.local"),
            ),
            (
                "ops.svc.Corp.Example. svc.Corp.Example.",
                Some("corp.example"),
            ),
            ("svc.example.org example.org", None),
        ] {
            let file = format!("nameserver fd00::a\nsearch {search}\noptions ndots:5\n");
            let found = ClusterDomain::detect(&file, "ops");
            assert_eq!(found.as_ref().map(ClusterDomain::as_str), expected);
        }
    }

    #[test]
    fn a_malformed_domain_is_rejected() {
        for text in ["", ".local", "a..b", "-a.b", "a b", "*.b", &"a.".repeat(65)] {
            assert_eq!(text.parse::<ClusterDomain>(), Err(InvalidDomain), "{text}");
        }
    }
}
