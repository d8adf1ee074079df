//! Reads the requests of pods from the local API server's audit log.

use crate::cluster::local::layout::audit_log;
use anyhow::{Context, Result};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};

pub const READS: [&str; 3] = ["get", "list", "watch"];

/// A position in the log. Only later requests are read.
pub struct Audit {
    bytes_before: u64,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Request {
    pub verb: String,
    #[serde(rename = "requestURI")]
    pub uri: String,
    user: User,
    object_ref: Option<ObjectRef>,
    response_status: Option<ResponseStatus>,
}

#[derive(Clone, Debug, Deserialize)]
struct ResponseStatus {
    code: Option<u16>,
}

#[derive(Clone, Debug, Deserialize)]
struct User {
    username: String,
    #[serde(default)]
    extra: BTreeMap<String, Vec<String>>,
}

#[derive(Clone, Debug, Deserialize)]
struct ObjectRef {
    resource: String,
}

impl Request {
    pub fn resource(&self) -> &str {
        let object = self.object_ref.as_ref();
        object.map_or("", |object| object.resource.as_str())
    }

    /// Returns the name of the pod that sent the request.
    pub fn pod(&self) -> Option<&str> {
        let pods = self.user.extra.get("authentication.kubernetes.io/pod-name");
        pods?.first().map(String::as_str)
    }

    /// Whether this is part of the operator's periodic check of a cluster's Secrets. That includes reading the cluster
    /// itself, which the operator does before it acts.
    pub fn is_secret_check(&self) -> bool {
        let read = ["secrets", "configmaps", "taskstoreclusters"];
        self.verb == "get" && read.contains(&self.resource())
    }

    pub fn has_changed_something(&self) -> bool {
        let code = self
            .response_status
            .as_ref()
            .and_then(|response| response.code);
        !READS.contains(&self.verb.as_str()) && code.is_none_or(|code| code < 400)
    }
}

impl Display for Request {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.verb, self.uri)
    }
}

impl Audit {
    pub fn from_now() -> Result<Self> {
        let log = std::fs::metadata(audit_log()).context("the API server writes no audit log")?;
        Ok(Self {
            bytes_before: log.len(),
        })
    }

    /// Returns what the service accounts of a namespace have requested since this position.
    pub fn of_namespace(&self, namespace: &str) -> Result<Vec<Request>> {
        let mut file = File::open(audit_log())?;
        file.seek(SeekFrom::Start(self.bytes_before))?;
        let mut text = String::new();
        file.read_to_string(&mut text)?;
        // The last line may be half written.
        let whole = text.rfind('\n').map_or("", |end| &text[..end]);
        let account = format!("system:serviceaccount:{namespace}:");
        let mut requests = Vec::new();
        for line in whole.lines() {
            let mut request: Request = serde_json::from_str(line).context("read the audit log")?;
            // Clients send the question mark even without a query.
            request.uri = request.uri.trim_end_matches('?').to_owned();
            if request.user.username.starts_with(&account) {
                requests.push(request);
            }
        }
        Ok(requests)
    }
}
