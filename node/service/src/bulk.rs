//! Repeats a delete by filter that has spared steps, because the tasks that it removed may be all that needed them.

use std::time::Duration;

use tokio::time::Instant;

use state::commands::{Action, Outcome};

/// Time that must remain to start another entry of a bulk action.
pub(crate) const ACT_MARGIN: Duration = Duration::from_secs(2);

/// Runs `pass`, and once more if it has reached the end and has both deleted and spared tasks.
pub(crate) async fn in_passes<E, F: Future<Output = Result<Outcome, E>>>(
    action: Action,
    deadline: Instant,
    pass: impl Fn() -> F,
) -> Result<Outcome, E> {
    let outcome = pass().await?;
    let Some(mut progress) = outcome.bulk_progress() else {
        return Ok(outcome);
    };
    let may_free_more = progress.tasks > 0 && progress.spared > 0 && progress.next_after_seq == 0;
    if may_free_more
        && action.kind() == Action::Delete
        && Instant::now() + ACT_MARGIN < deadline
        // Returning an error would claim that nothing was applied.
        && let Some(second) = pass().await.ok().and_then(|it| it.bulk_progress())
    {
        progress.spared = 0;
        progress.advance(second);
    }
    Ok(progress.into())
}
