//! Handlers for schedules.

use prost::Message;
use taskstore_wire::v1;

use super::operations::{MapResponse, Prepared};
use super::responses::expect_response;
use super::{RequestContext, create, or_new_id, page_size, page_token};
use crate::error::{ApiResult, Problem};
use crate::protocol::{self, Field};
use limits::*;
use service::request::{ListSchedules, Request, Response, Schedules};
use service::schedules::next_tick::next_tick;
use state::commands::{Command, Outcome, ScheduleChange, SetSchedule};
use state::model::carried;
use state::model::{Name, Rejection, ScheduleRow, WallTime};
use state::validate::{Bounded, REQUEST};

/// Lists one schedule starting at the name, and checks that it is the requested one.
pub fn get(request: v1::GetScheduleRequest) -> Prepared<impl MapResponse<v1::Schedule>> {
    let (namespace, name) = names(&request.namespace, &request.name)?;
    let list = ListSchedules {
        namespace,
        from: name.to_string(),
        page_size: 1,
    };
    Ok((Request::ListSchedules(list), move |response| {
        let page = page(response)?;
        match page.schedules.first().filter(|row| row.name == name) {
            Some(row) => Ok(to_proto(&request.namespace, row)),
            None => Err(Rejection::ScheduleNotFound { name }.into()),
        }
    }))
}

pub fn list(
    request: v1::ListSchedulesRequest,
) -> Prepared<impl MapResponse<v1::ListSchedulesResponse>> {
    let page_size = page_size(request.page_size);
    let namespace = REQUEST.name("namespace", &request.namespace)?;
    let list = ListSchedules {
        from: match request.page_token.as_str() {
            "" => String::new(),
            token => page_token::decode_schedules(token, &namespace)?,
        },
        namespace: namespace.clone(),
        page_size,
    };
    Ok((Request::ListSchedules(list), move |response| {
        let Schedules { schedules, next } = page(response)?;
        let schedules = schedules
            .iter()
            .map(|row| to_proto(namespace.as_str(), row));
        let next = next.map(|next| page_token::encode_schedules(&next, &namespace));
        Ok(v1::ListSchedulesResponse {
            schedules: schedules.collect(),
            next_page_token: next.unwrap_or_default(),
        })
    }))
}

pub fn delete(
    request: v1::DeleteScheduleRequest,
) -> Prepared<impl MapResponse<v1::DeleteScheduleResponse>> {
    let (namespace, name) = names(&request.namespace, &request.name)?;
    Ok((
        change(ScheduleChange::Delete { namespace, name }),
        |response| {
            let deleted = changed(response)?.is_some();
            Ok(v1::DeleteScheduleResponse { deleted })
        },
    ))
}

pub fn run(request: v1::RunScheduleRequest) -> ApiResult<Request> {
    let (namespace, name) = names(&request.namespace, &request.name)?;
    Ok(Request::RunSchedule {
        namespace,
        name,
        id: REQUEST.new_task_id(&or_new_id(request.id))?,
    })
}

pub fn set(
    request: v1::SetScheduleRequest,
    context: RequestContext,
) -> Prepared<impl MapResponse<v1::Schedule> + use<>> {
    let (namespace, name) = names(&request.namespace, &request.name)?;
    REQUEST.name("queue", &request.queue)?;
    REQUEST.fits(
        "paused_by",
        request.paused_by.len(),
        SCHEDULE_PAUSED_BY_BYTES_MAX,
    )?;
    let (paused, task) = (request.paused(), request.task.unwrap_or_default());
    check_template(&task, context)?;
    let schedule = v1::Schedule {
        queue: request.queue,
        cron: request.cron,
        time_zone: request.time_zone,
        every_ms: request.every_ms,
        task: Some(task),
        paused,
        paused_by: if paused {
            request.paused_by
        } else {
            String::new()
        },
        ..Default::default()
    };
    next_tick(&schedule, context.now_ms, context.now_ms)?;
    let set = SetSchedule {
        namespace,
        name,
        definition: schedule.encode_to_vec().into(),
        next_ms: 0,
    };
    let set = match request.paused {
        Some(_) => ScheduleChange::Set(set),
        None => ScheduleChange::Redefine(set),
    };
    Ok((change(set), schedule_in(request.namespace)))
}

pub fn pause(request: v1::PauseScheduleRequest) -> Prepared<impl MapResponse<v1::Schedule>> {
    let (namespace, name) = names(&request.namespace, &request.name)?;
    let pause = ScheduleChange::Pause { namespace, name };
    Ok((change(pause), schedule_in(request.namespace)))
}

pub fn resume(request: v1::ResumeScheduleRequest) -> Prepared<impl MapResponse<v1::Schedule>> {
    let (namespace, name) = names(&request.namespace, &request.name)?;
    let resume = ScheduleChange::Resume {
        namespace,
        name,
        revision: 0,
        next_ms: 0,
    };
    Ok((change(resume), schedule_in(request.namespace)))
}

fn schedule_in(namespace: String) -> impl MapResponse<v1::Schedule> {
    move |response| {
        let missing = || Problem::internal("the service returned no schedule");
        let row = changed(response)?.ok_or_else(missing)?;
        Ok(to_proto(&namespace, &row))
    }
}

fn check_template(task: &v1::NewTask, context: RequestContext) -> ApiResult<()> {
    let encoded = task.encode_to_vec();
    let is_set =
        |field: &&Field| carried::fields(&encoded).any(|(number, _)| number == field.number);
    let mut given = protocol::message("NewTask").fields.iter().filter(is_set);
    if let Some(field) = given.find(|field| protocol::NOT_IN_SCHEDULES.contains(&field.name)) {
        let constraint = "must not be set in a schedule, because it cannot apply to every run";
        return Err(REQUEST.invalid(field.name, constraint).into());
    }
    let payload_bytes = task.payload.len();
    REQUEST.fits("payload", payload_bytes, SCHEDULE_PAYLOAD_BYTES_MAX)?;
    task.check(REQUEST)?;
    create::new_task(REQUEST, task.clone(), context).map(drop)
}

fn names(namespace: &str, name: &str) -> ApiResult<(Name, Name)> {
    Ok((
        REQUEST.name("namespace", namespace)?,
        REQUEST.name("name", name)?,
    ))
}

fn change(change: ScheduleChange) -> Request {
    Request::Write(Command::Schedule(change))
}

fn page(response: Response) -> ApiResult<Schedules> {
    expect_response!(response, Response::Schedules(page) => page)
}

fn changed(response: Response) -> ApiResult<Option<ScheduleRow>> {
    expect_response!(response, Response::Outcome(Outcome::Schedule(row)) => row?)
}

fn to_proto(namespace: &str, row: &ScheduleRow) -> v1::Schedule {
    let last_id = match row.last_ms {
        WallTime::NONE => String::new(),
        last_ms => row.task_id(last_ms).to_string(),
    };
    v1::Schedule {
        namespace: namespace.to_owned(),
        name: row.name.to_string(),
        next_ms: row.next_ms.0,
        last_ms: row.last_ms.0,
        last_id,
        ..v1::Schedule::decode(&row.definition[..]).unwrap_or_default()
    }
}
