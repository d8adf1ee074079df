//! Serves the requests that stay on the member that received them: watches, and reads that wait for a revision or a
//! result.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::error::AttemptError;
use crate::long_poll::LongPolls;
use crate::reader::Reader;
use crate::request::{Error, LocalRequest, Request, Response};
use crate::router::Router;

pub struct LocalReads {
    pub long_polls: Arc<LongPolls>,
    pub reader: Reader,
    pub router: Arc<Router>,
}

impl LocalReads {
    pub async fn serve(&self, local: LocalRequest, deadline: Instant) -> Result<Response, Error> {
        let until = |wait_ms| deadline.min(Instant::now() + Duration::from_millis(wait_ms));
        match local {
            LocalRequest::Changes { query, wait_ms, by } => {
                let until = until(wait_ms);
                self.long_polls
                    .applied(query.after_revision, deadline)
                    .await?;
                let changes = self.long_polls.changes(&query, by.as_ref(), until).await?;
                Ok(Response::Changes(changes))
            }
            LocalRequest::Read {
                read,
                min_revision,
                wait_ms,
            } => {
                let until = until(wait_ms);
                loop {
                    let found = match min_revision {
                        Some(min_revision) => {
                            self.long_polls.applied(min_revision, deadline).await?;
                            self.reader
                                .read(&read)
                                .await
                                .map_err(AttemptError::into_error)?
                        }
                        None => {
                            let read = Request::clone(&read);
                            self.router.route(read, deadline).await?
                        }
                    };
                    match found {
                        Response::Task(found)
                            if found.task.finished_ms == 0 && Instant::now() < until =>
                        {
                            self.long_polls.finished(found, until).await?;
                        }
                        found => return Ok(found),
                    }
                }
            }
        }
    }
}
