//! The commands that the driver reads and the events that it writes.

use std::collections::HashMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use taskstore_api::v1;

use crate::workflows::Node;

pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

const JSON_TYPE: &str = "application/json";

/// The arguments of all calls.
#[derive(Deserialize, Default)]
#[serde(default)]
pub struct Command {
    pub n: u64,
    pub call: String,
    pub queue: String,
    pub queues: Option<Vec<String>>,
    pub id: String,
    pub kind: String,
    pub priority: u32,
    pub delay_ms: Option<u64>,
    pub timeout_ms: u64,
    pub payload: Option<Data>,
    pub result: Option<Data>,
    pub tasks: Vec<Command>,
    pub tasks_max: u32,
    pub wait_ms: u64,
    pub lease_ms: u64,
    pub message: String,
    pub action: String,
    pub state: String,
    pub status: String,
    pub running_max: u32,
    pub starts_max: u32,
    pub group: String,
    pub overridden: bool,
    pub steps: Vec<Node>,
    pub exist_ok: bool,
    pub name: String,
    pub every_ms: u64,
    pub key: String,
    pub any_member: bool,
    pub prefix: String,
    pub value: String,
    pub revision: String,
    pub by: String,
    pub target: u64,
    pub concurrency: usize,
    pub grace_ms: u64,
    pub typed: bool,
    pub by_kind: bool,
    pub scripts: HashMap<String, Script>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
pub struct Script {
    pub progress: String,
    pub sleep_ms: u64,
    pub block_ms: u64,
    pub hold: String,
    pub then: String,
    pub message: String,
    pub delay_ms: u64,
    pub pause_group: bool,
}

/// The client's payloads are bytes, so JSON stays text.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Data {
    Json(String),
    Bytes(String),
}

impl Data {
    pub fn new(bytes: &[u8], content_type: &str) -> Data {
        match content_type == JSON_TYPE && !bytes.is_empty() {
            true => Data::Json(String::from_utf8_lossy(bytes).into_owned()),
            false => Data::Bytes(BASE64_STANDARD.encode(bytes)),
        }
    }

    /// Returns the bytes and their content type.
    pub fn encode(data: Option<&Data>) -> Result<(bytes::Bytes, &'static str)> {
        Ok(match data.ok_or("the command has no data")? {
            Data::Json(text) => (text.clone().into(), JSON_TYPE),
            Data::Bytes(text) => (BASE64_STANDARD.decode(text)?.into(), ""),
        })
    }
}

impl Command {
    pub fn new_task(&self) -> Result<v1::NewTask> {
        let (payload, content_type) = Data::encode(self.payload.as_ref())?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?;
        let start = self.delay_ms.map(|ms| now + Duration::from_millis(ms));
        Ok(v1::NewTask {
            id: self.id.clone(),
            kind: self.kind.clone(),
            priority: self.priority,
            run_ms_max: self.timeout_ms,
            not_before_ms: start.unwrap_or_default().as_millis().try_into()?,
            payload,
            content_type: content_type.to_owned(),
            ..Default::default()
        })
    }
}

pub fn describe(task: &v1::Task) -> Value {
    json!({
        "id": task.id,
        "error": task.error,
        "children_failed": task.children_failed,
        "state": task.state().as_str_name().trim_start_matches("TASK_STATE_"),
        "lease_token": task.lease_token.to_string(),
        "payload": Data::new(&task.payload, &task.content_type),
    })
}

pub fn emit(event: Value) {
    println!("{event}");
}
