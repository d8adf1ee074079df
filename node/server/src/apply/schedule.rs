//! Plans a schedule. Like `taskstore schedule set`, a change replaces the whole definition.

use serde_json::json;
use taskstore_wire::v1;

use super::store::{Object, Plan, Store, Write};
use crate::json::{message, values};
use settings::{PAUSED, Values, changes, schedule_settings};

pub async fn plan<S: Store>(store: &S, name: &str, settings: &Values) -> Result<Plan, S::Error> {
    let before = store.schedule(name).await?;
    let mut desired = settings.clone();
    desired.insert("namespace".to_owned(), store.namespace().into());
    desired.insert("name".to_owned(), name.into());
    desired.entry("task").or_insert_with(|| json!({}));
    // One resource's pause ends with the next that declares the schedule. A manual pause stays.
    let pause = before.as_ref().filter(|it| it.paused);
    let stays = pause.is_some_and(|it| it.paused_by.is_empty() || store.owner().is_none());
    desired.entry(PAUSED).or_insert(stays.into());
    let mut after: v1::Schedule = message(&desired).map_err(S::error)?;
    after.paused_by = pause
        .map_or(store.owner().unwrap_or_default(), |it| &it.paused_by)
        .into();
    Ok(diff(before, after))
}

pub async fn plan_pause<S: Store>(store: &S, name: &str) -> Result<Plan, S::Error> {
    let Some(before) = store.schedule(name).await? else {
        return Ok(unchanged(Object::None));
    };
    let after = v1::Schedule {
        paused: true,
        paused_by: store.owner().unwrap_or_default().into(),
        ..before.clone()
    };
    Ok(diff(Some(before), after))
}

pub async fn plan_delete<S: Store>(store: &S, name: &str) -> Result<Plan, S::Error> {
    let Some(v1::Schedule {
        namespace, name, ..
    }) = store.schedule(name).await?
    else {
        return Ok(unchanged(Object::None));
    };
    Ok(Plan {
        changes: vec!["deleted".to_owned()],
        writes: vec![Write::DeleteSchedule(v1::DeleteScheduleRequest {
            namespace,
            name,
        })],
        ..unchanged(Object::None)
    })
}

fn diff(before: Option<v1::Schedule>, after: v1::Schedule) -> Plan {
    let changes = match &before {
        Some(before) => changes(schedule_settings(), &values(before), &values(&after)),
        None => vec!["created".to_owned()],
    };
    // A pause that arrives meanwhile must stay.
    let changes_pause = before.as_ref().is_some_and(|it| it.paused) != after.paused;
    if let Some(before) = before.filter(|_| changes.is_empty()) {
        return unchanged(Object::Schedule(before.into()));
    }
    let v1::Schedule {
        namespace,
        name,
        queue,
        cron,
        time_zone,
        every_ms,
        task,
        paused,
        paused_by,
        ..
    } = after.clone();
    let set = v1::SetScheduleRequest {
        namespace,
        name,
        queue,
        cron,
        time_zone,
        every_ms,
        task,
        paused: (changes_pause || paused).then_some(paused),
        paused_by,
    };
    Plan {
        changes,
        writes: vec![Write::SetSchedule(set.into())],
        ..unchanged(Object::Schedule(after.into()))
    }
}

fn unchanged(object: Object) -> Plan {
    Plan {
        changes: Vec::new(),
        object,
        writes: Vec::new(),
        conflict: Ok(()),
    }
}
