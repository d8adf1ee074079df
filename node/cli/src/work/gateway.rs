//! Decides what a 502 or 503 means. A proxy sends the same one if the app is down, and if a task has crashed it.
//!
//! ```text
//!                     the app was down before the request     it was up
//! any task            released                                released, and now a suspect
//! a suspect           released                                failed
//! ```
//!
//! A probe shows whether the app is up. It comes before the request, because a crash may take the whole app down.

use std::sync::{Mutex, MutexGuard};

use reqwest::header::{CONTENT_TYPE, LOCATION, WWW_AUTHENTICATE};
use reqwest::{Response, StatusCode};
use taskstore_api::v1::Task;
use tokio::sync::{Semaphore, SemaphorePermit};

/// nginx sends the first, and Envoy the second.
pub const GATEWAY_ERRORS: [StatusCode; 2] =
    [StatusCode::BAD_GATEWAY, StatusCode::SERVICE_UNAVAILABLE];
/// How the error of a task that has crashed the app begins.
const CRASH_ERRORS: [&str; 2] = ["HTTP 502", "HTTP 503"];
/// Suspects that another worker finishes are never removed.
const SUSPECTS_MAX: usize = 10_000;

pub struct Gateway {
    seen: Mutex<Seen>,
    concurrency: u32,
    suspect_slots: Semaphore,
}

#[derive(Default)]
struct Seen {
    is_last_gateway_error: bool,
    /// Task ids.
    suspects: Vec<String>,
}

impl Gateway {
    pub fn new(concurrency: u32) -> Gateway {
        Gateway {
            seen: Mutex::default(),
            concurrency,
            suspect_slots: Semaphore::new(concurrency as usize),
        }
    }

    /// Waits until a suspect may run, and returns `None` for any other task. One crash makes suspects of all running
    /// tasks, so each runs without other suspects until it has been shown to cause one.
    pub async fn admit_suspect(&self, task: &Task) -> Option<SemaphorePermit<'_>> {
        let is_new = self.seen().suspects.contains(&task.id);
        let slots = match is_new {
            true => self.concurrency,
            false if CRASH_ERRORS.iter().any(|it| task.error.starts_with(it)) => 1,
            false => return None,
        };
        self.suspect_slots.acquire_many(slots).await.ok()
    }

    pub fn may_be_down(&self) -> bool {
        self.seen().is_last_gateway_error
    }

    pub fn record_response(&self, task: &Task, is_gateway_error: bool) {
        let mut seen = self.seen();
        seen.is_last_gateway_error = is_gateway_error;
        if !is_gateway_error {
            seen.suspects.retain(|id| *id != task.id);
        }
    }

    /// Records a gateway error from an app that was up. Returns whether it uses an attempt.
    pub fn record_crash(&self, task: &Task, is_suspect: bool) -> bool {
        let suspects = &mut self.seen().suspects;
        if is_suspect {
            // From now on its error marks it, for all workers.
            suspects.retain(|id| *id != task.id);
            return true;
        }
        if suspects.len() == SUSPECTS_MAX {
            // Removing the oldest would forget every task of a longer cycle.
            suspects.swap_remove(host::random_uuid().as_fields().0 as usize % SUSPECTS_MAX);
        }
        suspects.push(task.id.clone());
        false
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().expect("no holder panics")
    }
}

/// Whether the app has responded to a probe. An error such as 405 will do, unless it has the headers of the proxy's
/// error: a proxy that checks the secret or the method rejects probes even while the app is down.
pub fn is_from_app(probe: &Response, bad_gateway: &Response) -> bool {
    let (headers, proxys) = (probe.headers(), bad_gateway.headers());
    let mut names = headers.keys();
    let is_like_proxys = headers.get(CONTENT_TYPE) == proxys.get(CONTENT_TYPE)
        && names.all(|it| proxys.contains_key(it) || [LOCATION, WWW_AUTHENTICATE].contains(it));
    match probe.status().as_u16() {
        200..300 => true,
        502..=504 => false,
        status if is_like_proxys => {
            tracing::warn!(
                status,
                "cannot tell whether the app is up, because the proxy may have rejected the probe; set --probe-url"
            );
            false
        }
        _ => true,
    }
}
