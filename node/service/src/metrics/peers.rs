//! The leader's series for each of its peers.

use std::time::Duration;

use taskstore_proto::v1::CatchUp;

use super::Metrics;
use crate::lock::lock;
use storage::types::MemberId;

pub struct PeerProgress {
    pub id: MemberId,
    pub lag: Duration,
    pub sent_bytes: u64,
    pub catch_up: Option<CatchUp>,
}

impl Metrics {
    pub fn set_peers(&self, peers: Vec<PeerProgress>) {
        // A scrape must not see the families while they are empty.
        let _scrape = lock(&self.scrape);
        let gauges = [&self.peer_lag, &self.peer_round, &self.peer_remaining];
        gauges.iter().for_each(|family| family.clear());
        self.peer_sent.clear();
        self.peer_state.clear();
        for peer in peers {
            let label = ("peer", peer.id.0.to_string());
            if let Some(catch_up) = &peer.catch_up {
                let state = catch_up
                    .state()
                    .as_str_name()
                    .trim_start_matches("CATCH_UP_STATE_");
                let labels = [label.clone(), ("state", state.to_lowercase())];
                self.peer_state.get_or_create(&labels).set(1);
            }
            let (labels, it) = ([label], peer.catch_up.unwrap_or_default());
            let values = [
                peer.lag.as_millis() as u64,
                it.round.into(),
                it.bytes_total - it.bytes_done,
            ];
            for (family, value) in gauges.iter().zip(values) {
                family.get_or_create(&labels).set(value);
            }
            self.peer_sent
                .get_or_create(&labels)
                .inc_by(peer.sent_bytes);
        }
    }
}
