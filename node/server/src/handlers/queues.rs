//! Handlers for queue settings, pause and delete.

use prost::Name;
use taskstore_wire::v1;

use super::queue_name;
use super::responses::expect_response;
use crate::error::ApiResult;
use crate::protocol;
use limits::FINISHED_AGE_MS_MIN;
use service::request::{Request, Response};
use settings::period_of;
use state::commands::{Command, ConfigureQueue, Outcome, SettingsChange};
use state::model::{Encoded, Rejection, Settings, SettingsUpdate};
use state::validate::{REQUEST, each};

pub fn get(request: &v1::GetQueueRequest) -> ApiResult<Request> {
    let (namespace, queue) = queue_name(&request.namespace, &request.queue)?;
    Ok(Request::GetQueue { namespace, queue })
}

pub fn set(request: v1::SetQueueRequest) -> ApiResult<Request> {
    let settings = request.settings.unwrap_or_default();
    check_retention(&settings)?;
    settings.check().map_err(Rejection::SettingsConflict)?;
    let change = SettingsChange::Settings(Encoded(settings));
    self::change(&request.namespace, &request.queue, change)
}

pub fn update(request: v1::UpdateQueueRequest) -> ApiResult<Request> {
    let update = settings_update(request.settings, &request.reset)?;
    check_retention(&update.set.0)?;
    change(
        &request.namespace,
        &request.queue,
        SettingsChange::Update(update),
    )
}

pub fn settings_update<S: Settings + Name>(
    set: Option<S>,
    reset: &[String],
) -> ApiResult<SettingsUpdate<S>> {
    let schema = protocol::message(S::NAME);
    let named = each("reset", reset, |at, name| {
        let unknown = || at.invalid("", "must be the name of a setting");
        schema.field(name).ok_or_else(unknown)
    })?;
    let periods = named
        .iter()
        .filter_map(|limit| schema.field(period_of(limit.name)?));
    Ok(SettingsUpdate {
        reset: named
            .iter()
            .copied()
            .chain(periods)
            .map(|field| field.number)
            .collect(),
        set: Encoded(set.unwrap_or_default()),
    })
}

pub fn pause(namespace: &str, queue: &str, paused: bool) -> ApiResult<Request> {
    change(namespace, queue, SettingsChange::Paused(paused))
}

pub fn delete(request: &v1::DeleteQueueRequest) -> ApiResult<Request> {
    let (namespace, queue) = queue_name(&request.namespace, &request.queue)?;
    match (request.with_tasks, request.force) {
        (with_tasks, false) => Ok(Request::DeleteQueue {
            namespace,
            queue,
            with_tasks,
        }),
        (true, true) => Ok(Request::ForceDeleteQueue { namespace, queue }),
        (false, true) => Err(REQUEST.invalid("force", "requires with_tasks").into()),
    }
}

pub fn change(namespace: &str, queue: &str, change: SettingsChange) -> ApiResult<Request> {
    let (namespace, queue) = queue_name(namespace, queue)?;
    Ok(Request::Write(Command::ConfigureQueue(ConfigureQueue {
        namespace,
        queue,
        change,
    })))
}

fn check_retention(settings: &v1::QueueSettings) -> ApiResult<()> {
    if settings.retention_ms != 0 && settings.retention_ms < FINISHED_AGE_MS_MIN {
        let constraint = format!(
            "must be at least {FINISHED_AGE_MS_MIN}, so that a retried request still finds the result, got {}",
            settings.retention_ms
        );
        return Err(REQUEST.invalid("retention_ms", constraint).into());
    }
    Ok(())
}

pub fn queue(response: Response) -> ApiResult<v1::Queue> {
    expect_response!(response,
        Response::Queue(queue) => queue.0,
        Response::Outcome(Outcome::Queue(result)) => result?.0,
        Response::QueueDeleted { outcome, .. } => queue(Response::Outcome(*outcome))?,
    )
}
