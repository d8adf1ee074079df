//! The commands that the driver reads and the events that it writes.

use std::collections::HashMap;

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
    pub to: String,
    pub id: String,
    pub kind: String,
    pub priority: u32,
    pub delay_ms: Option<u64>,
    pub timeout_ms: u64,
    pub payload: Option<Data>,
    pub result: Option<Data>,
    pub tasks: Vec<Command>,
    pub max_tasks: u32,
    pub wait_ms: u64,
    pub lease_ms: u64,
    pub message: String,
    pub action: String,
    pub state: String,
    pub status: String,
    pub all: bool,
    pub max_concurrency: Limit,
    pub rate_limit: Limit,
    pub group: Option<String>,
    pub overridden: bool,
    pub steps: Vec<Node>,
    pub exist_ok: bool,
    pub force: bool,
    pub labels: Vec<String>,
    pub name: String,
    pub every_ms: u64,
    pub key: String,
    pub any_member: bool,
    pub prefix: String,
    pub value: String,
    pub revision: Option<String>,
    pub ttl_ms: Option<u64>,
    pub by: String,
    pub target: u64,
    pub concurrency: usize,
    pub grace_ms: u64,
    pub typed: bool,
    pub by_kind: bool,
    pub scripts: HashMap<String, Script>,
}

/// 0 if it is absent, and `None` if it is to be reset.
#[derive(Deserialize, Clone, Copy)]
pub struct Limit(Option<u32>);

impl Default for Limit {
    fn default() -> Limit {
        Limit(Some(0))
    }
}

impl Limit {
    pub fn value(self) -> u32 {
        self.0.unwrap_or_default()
    }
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
    /// The names of the limits that are `null`.
    pub fn reset(&self) -> Vec<String> {
        let limits = [
            ("max_concurrency", self.max_concurrency),
            ("rate_limit", self.rate_limit),
        ];
        let reset = limits.into_iter().filter(|(_, limit)| limit.0.is_none());
        reset.map(|(name, _)| name.to_owned()).collect()
    }

    pub fn new_task(&self) -> Result<v1::NewTask> {
        let (payload, content_type) = Data::encode(self.payload.as_ref())?;
        Ok(v1::NewTask {
            id: self.id.clone(),
            kind: self.kind.clone(),
            priority: self.priority,
            timeout_ms: self.timeout_ms,
            delay_ms: self.delay_ms.unwrap_or_default(),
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
