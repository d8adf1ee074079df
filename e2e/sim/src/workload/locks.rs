//! Clients that compete for a lock, extend it, and write under it. Some outlast their lease, and some never release it.

use std::time::Duration;

use sim_os::now;
use taskstore_api::CallError;
use taskstore_api::v1::{self, effect::Effect};
use tokio::time::sleep;

use super::Client;
use crate::checks::history::Response;
use crate::pick;
use crate::run::history;
use crate::timeline::{Milestone, reach};

const KEY: &str = "lock";

impl Client {
    pub(super) async fn hold_lock(&self, name: &str) -> Result<(), CallError> {
        let (records, lease) = (self.records(), Duration::from_secs(pick(&[2, 10])));
        let acquire = records.write().effect(Effect::Acquire(v1::Acquire {
            key: KEY.into(),
            holder: name.into(),
            lease_ms: lease.as_millis() as u64,
            ephemeral: fastrand::bool(),
        }));
        let (sent, wait) = (now(), Duration::from_secs(pick(&[0, 20])));
        let acquired = acquire.wait(wait).try_send().await?;
        if !acquired.done {
            return Ok(());
        }
        let token = acquired.revision;
        self.record(sent, token, Response::Locked { lease });
        let held = v1::Lease {
            namespace: self.namespace.into(),
            key: KEY.into(),
            lease_token: token,
            ..Default::default()
        };
        if fastrand::bool() {
            sleep(lease / 2).await;
            let extend = v1::ExtendRequest {
                lease: Some(held.clone()),
                ..Default::default()
            };
            let sent = now();
            self.client.extend(extend).await?;
            self.record(sent, token, Response::Locked { lease });
        }
        sleep(lease.mul_f64(1.5 * fastrand::f64())).await;
        let (sent, write) = (now(), records.write().if_held(held.clone()));
        match write.put("guarded", name).try_send().await {
            Ok(written) => self.record(sent, written.revision, Response::WroteLocked { token }),
            Err(error) if error.is_lease_lost() => reach(Milestone::StaleHolderFenced),
            Err(_) => {}
        }
        if fastrand::u8(..4) > 0 {
            history().releases_sent.insert(token, now());
            let lease = Some(held);
            self.client
                .release(v1::ReleaseRequest {
                    lease,
                    ..Default::default()
                })
                .await?;
        }
        Ok(())
    }
}
