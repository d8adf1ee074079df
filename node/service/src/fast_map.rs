//! A hash map for small maps on the request path, where SipHash would cost more than the lookup.

pub type FastMap<K, V> = std::collections::HashMap<K, V, foldhash::fast::RandomState>;
