//! Derives the schema of queues and schedules from the settings that `taskstore apply` reads.

use schemars::{Schema, SchemaGenerator};
use serde_json::{Map, Value, json};
use settings::names::camel_case;
use settings::protocol::Kind;
use settings::{
    CRON_MACROS, PAUSED, Setting, duration, in_resource_terms, queue_settings, schedule_settings,
};

use crate::schedule::patterns;

/// Queues, and schedules, in one object.
const ITEMS_MAX: usize = 1_000;
const NAME_PATTERN: &str = "^[0-9A-Za-z_][0-9A-Za-z._-]{0,62}$";
/// Whole days, or what Go parses as a duration. The digits are limited, so that CEL's durations cannot overflow.
const DURATION_PATTERN: &str =
    "^([0-9]{1,5}d|([0-9]{1,6}h)?([0-9]{1,7}m)?([0-9]{1,9}s)?([0-9]{1,12}ms)?)$";
const DURATION_CHARS_MAX: usize = 24;
const SIZE_PATTERN: &str = "^([1-9][0-9]{0,17}|([1-9][0-9]{0,5}([.][0-9]{1,3})?|0[.][1-9][0-9]{0,2})(Ki|Mi|Gi|Ti|k|M|G|T)B?)$";
const DAY_MS: u64 = 86_400_000;

pub fn queues(_: &mut SchemaGenerator) -> Schema {
    let mut queue = object(queue_settings());
    queue["x-kubernetes-validations"] = json!([
        {"rule": "!has(self.ratePeriod) || has(self.rateLimit)", "message": "ratePeriod requires rateLimit"},
    ]);
    by_name(queue)
}

pub fn schedules(_: &mut SchemaGenerator) -> Schema {
    let mut schedule = object(schedule_settings());
    schedule["required"] = json!(["queue"]);
    schedule["x-kubernetes-validations"] = json!([
        {"rule": "has(self.cron) != has(self.every)", "message": "set either cron or every"},
        {"rule": "has(self.cron) || !has(self.timeZone)", "message": "timeZone requires cron"},
    ]);
    by_name(schedule)
}

fn by_name(item: Value) -> Schema {
    schemars::json_schema!({
        "type": "object",
        "additionalProperties": item,
        "maxProperties": ITEMS_MAX,
        "x-kubernetes-validations": [{
            "rule": format!("self.all(name, name.matches('{NAME_PATTERN}'))"),
            "message": "a name has 1 to 63 letters, digits, dots, dashes and underscores, and does not start with a dot or dash",
        }],
    })
}

fn object(settings: impl Iterator<Item = Setting>) -> Value {
    let mut properties = Map::new();
    for setting in settings {
        for (key, api_name) in setting.keys() {
            let schema = match api_name == setting.field.name {
                true => property(setting),
                false => json!({
                    "x-kubernetes-preserve-unknown-fields": true,
                    "description": format!("Any JSON value, as an alternative to `{}`.", setting.name()),
                }),
            };
            properties.insert(camel_case(&key), schema);
        }
    }
    json!({"type": "object", "properties": properties})
}

fn property(setting: Setting) -> Value {
    let mut schema = value(setting);
    if setting.field.is_list {
        schema = json!({"type": "array", "items": schema, "maxItems": bound(setting, "maxItems")});
    }
    schema["description"] = description(setting).into();
    schema
}

fn value(setting: Setting) -> Value {
    match setting.field.kind {
        _ if setting.is_time() => duration(setting),
        _ if setting.is_size() => {
            json!({"x-kubernetes-int-or-string": true, "pattern": SIZE_PATTERN, "minimum": 1})
        }
        Kind::Number { max } => {
            let mut schema = json!({"type": "integer", "format": "int64", "minimum": u8::from(setting.has_default)});
            // Larger numbers get the limit of JSON.
            if let Some(max) = bound(setting, "maximum").or(u32::try_from(max).ok().map(u64::from))
            {
                schema["maximum"] = max.into();
            }
            schema
        }
        Kind::Flag => json!({"type": "boolean"}),
        Kind::Text => match setting.field.name {
            "queue" => {
                json!({"type": "string", "maxLength": limits::NAME_CHARS_MAX, "pattern": NAME_PATTERN})
            }
            "cron" => {
                let macros = CRON_MACROS.map(|(name, _)| name).join("|");
                json!({"type": "string", "pattern": format!("^({macros})$|{}", patterns::fields())})
            }
            _ => match bound(setting, "maxLength") {
                Some(max) => json!({"type": "string", "maxLength": max}),
                None => json!({"type": "string"}),
            },
        },
        Kind::Bytes { .. } => {
            json!({"type": "string", "maxLength": limits::SCHEDULE_PAYLOAD_BYTES_MAX})
        }
        Kind::Message(_) => object(setting.nested().into_iter().flatten()),
        Kind::Signed | Kind::Token | Kind::Name(_) => {
            panic!("{} has no notation in a file", setting.field.name)
        }
    }
}

fn duration(setting: Setting) -> Value {
    let (min, max) = range_ms(setting);
    let days = format!(
        "int(self.replace('d', '')) >= 1 && int(self.replace('d', '')) <= {}",
        max / DAY_MS
    );
    let other =
        format!("duration(self) >= duration('{min}ms') && duration(self) <= duration('{max}ms')");
    let [min, max] = [min, max].map(duration::format);
    json!({
        "type": "string",
        "minLength": 2,
        "maxLength": DURATION_CHARS_MAX,
        "pattern": DURATION_PATTERN,
        "x-kubernetes-validations": [{
            "rule": format!("self.matches('^[0-9]+d$') ? {days} : self.matches('^([0-9]+(h|m|s|ms))+$') && {other}"),
            "message": format!("must be a duration from {min} to {max}, with a unit: ms, s, m, h or d"),
        }],
    })
}

/// The API allows 0 for most durations, so their minimums are not among its bounds.
fn range_ms(setting: Setting) -> (u64, u64) {
    let min = match setting.field.name {
        "retention_ms" => limits::FINISHED_AGE_MS_MIN,
        "every_ms" => limits::SCHEDULE_EVERY_MS_MIN,
        "lease_ms" => limits::NEW_TASK_LEASE_MS_MIN,
        _ => 1,
    };
    let max = bound(setting, "maximum").unwrap_or(limits::NOT_BEFORE_AHEAD_MS_MAX);
    (min, max)
}

fn bound(setting: Setting, keyword: &str) -> Option<u64> {
    let found = setting.field.bounds.iter().find(|(it, _)| *it == keyword);
    found.map(|(_, limit)| *limit)
}

fn description(setting: Setting) -> String {
    let about = match setting.field.name {
        PAUSED => "Whether it is paused. If this is not set, a manual pause stays.",
        "task" => {
            "The task that each tick creates. With a uniqueKey, a tick is skipped while such a task is waiting."
        }
        "payload" => "Input for the worker, as text. At most 64 KiB.",
        _ => setting.field.about,
    };
    let mut text = in_resource_terms(about).replace("0 means", "unset means");
    if setting.is_time() {
        // The API states other limits, in other units.
        let sentences = text
            .split_inclusive(". ")
            .filter(|it| !it.ends_with(" ms.") && !it.starts_with("At most"));
        let (min, max) = range_ms(setting);
        let [min, max] = [min, max].map(duration::format);
        text = format!(
            "{} From {min} to {max}.",
            String::from_iter(sentences).trim_end()
        );
    }
    if setting.is_size() {
        text += " A number of bytes, or a size such as 200Mi.";
    }
    text
}
