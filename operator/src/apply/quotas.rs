//! Converts `spec.quotas` to its protobuf form.

use crds::capacity::Quota;
use crds::quantity;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use taskstore_wire::v1;

pub fn request(quotas: &[Quota]) -> v1::SetQuotasRequest {
    // 0 means no limit.
    let bytes = |amount: &Option<Quantity>| amount.as_ref().and_then(quantity::units).unwrap_or(0);
    let quotas = quotas.iter().map(|quota| v1::Quota {
        namespaces: quota.namespaces.clone(),
        memory_bytes: bytes(&quota.memory),
        storage_bytes: bytes(&quota.storage),
    });
    v1::SetQuotasRequest {
        quotas: quotas.collect(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixtures::cluster;

    #[test]
    fn an_omitted_field_is_unlimited() {
        let cluster = cluster(json!({"quotas": [
            {"namespaces": ["*"], "memory": "32Mi"},
            {"namespaces": ["a", "b*"], "storage": "1G"},
        ]}));
        let sent = request(&cluster.spec.quotas).quotas.into_iter();
        let sent = sent.map(|it| (it.namespaces.join(","), it.memory_bytes, it.storage_bytes));
        let expected = [("*".into(), 32 << 20, 0), ("a,b*".into(), 0, 1_000_000_000)];
        assert_eq!(Vec::from_iter(sent), expected);
    }
}
