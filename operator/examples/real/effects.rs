//! Records the effects of one operator, and kills it right after a given one: the effect happens, but the operator
//! never sees the response.

use std::process::ExitStatus;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::process::Child;
use tokio::sync::Notify;

#[derive(Default)]
pub struct Effects {
    state: Mutex<State>,
    died: Notify,
}

#[derive(Default)]
struct State {
    done: Vec<String>,
    dies_after: Option<usize>,
    operator: Option<Child>,
}

impl Effects {
    /// Starts to count again for the current process, which is killed after the effect with the number
    /// `dies_after`.
    pub fn begin(&self, dies_after: Option<usize>) {
        let mut state = self.state();
        state.done.clear();
        state.dies_after = dies_after;
    }

    pub fn follow(&self, operator: Child) {
        self.state().operator = Some(operator);
    }

    /// Records an effect. Never returns if the operator is killed after it.
    pub async fn done(&self, effect: String) {
        if self.count(effect) {
            self.died.notify_one();
            std::future::pending::<()>().await;
        }
    }

    fn count(&self, effect: String) -> bool {
        let mut state = self.state();
        state.done.push(effect);
        let is_last = state.dies_after == Some(state.done.len());
        if is_last && let Some(operator) = &mut state.operator {
            // An error means that the process has already ended.
            let _ = operator.start_kill();
        }
        is_last
    }

    pub async fn death(&self) {
        self.died.notified().await;
    }

    /// Kills the process and waits for its end. Returns the exit status if it had already ended by itself.
    pub async fn end_operator(&self) -> std::io::Result<Option<ExitStatus>> {
        let Some(mut operator) = self.state().operator.take() else {
            return Ok(None);
        };
        let ended = operator.try_wait()?;
        if ended.is_none() {
            operator.kill().await?;
        }
        Ok(ended)
    }

    pub fn so_far(&self) -> Vec<String> {
        self.state().done.clone()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
