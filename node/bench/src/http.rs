//! A plain HTTP/1.1 and JSON client on one keep-alive connection.

use std::net::ToSocketAddrs;

use anyhow::{Context, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use reqwest::Client;
use reqwest::header::CONTENT_TYPE;
use serde_json::{Value, json};
use taskstore_api::{Endpoints, v1};

use crate::workload::NAMESPACE;

pub struct HttpClient {
    client: Client,
    base_url: String,
    queue: String,
    new_task: Value,
    token: Option<String>,
}

impl HttpClient {
    pub fn new(
        endpoints: &Endpoints,
        queue: &str,
        payload: &[u8],
        token: Option<String>,
    ) -> anyhow::Result<HttpClient> {
        let address = endpoints.addresses.first().context("no address is given")?;
        let mut sockets = address.to_socket_addrs().context(address.clone())?;
        let socket = sockets.next().context("the address has no IP address")?;
        let client = Client::builder().http1_only().no_proxy();
        let (client, origin) = match endpoints.trust.client_config()? {
            None => (client, format!("http://{socket}")),
            Some(mut config) => {
                config.alpn_protocols = vec![b"http/1.1".to_vec()];
                let name = endpoints.trust.server_name(address);
                let client = client.resolve(name, socket);
                let origin = format!("https://{name}:{}", socket.port());
                (client.tls_backend_preconfigured(config), origin)
            }
        };
        Ok(HttpClient {
            client: client.build()?,
            base_url: format!("{origin}/v1/namespaces/{NAMESPACE}"),
            queue: queue.to_owned(),
            new_task: json!({"payload": STANDARD.encode(payload)}),
            token: token.map(|token| token.trim().to_owned()),
        })
    }

    pub async fn create(&self, batch: usize) -> anyhow::Result<()> {
        let path = format!("queues/{}/tasks", self.queue);
        if batch == 1 {
            return self.post(&path, &self.new_task).await.map(drop);
        }
        let tasks = json!({"tasks": vec![&self.new_task; batch]});
        self.post(&format!("{path}:batch"), &tasks).await.map(drop)
    }

    /// Returns the claimed tasks, each with its lease token.
    pub async fn claim(&self, request: &v1::ClaimRequest) -> anyhow::Result<Vec<Value>> {
        let path = format!("queues/{}/tasks:claim", self.queue);
        let claim = json!({"tasks_max": request.tasks_max, "wait_ms": request.wait_ms});
        match self.post(&path, &claim).await?.get_mut("tasks") {
            Some(Value::Array(tasks)) => Ok(std::mem::take(tasks)),
            _ => bail!("a claim without tasks"),
        }
    }

    /// Returns the number of completed tasks.
    pub async fn complete(&self, claimed: &[Value]) -> anyhow::Result<u64> {
        if let [one] = claimed {
            let id = one["task"]["id"].as_str().context("a task without id")?;
            let complete = json!({"lease_token": one["lease_token"]});
            self.post(&format!("tasks/{id}:complete"), &complete)
                .await?;
        } else if !claimed.is_empty() {
            let settle = |one: &Value| {
                let (id, token) = (&one["task"]["id"], &one["lease_token"]);
                json!({"complete": {"id": id, "lease_token": token}})
            };
            let settles: Vec<_> = claimed.iter().map(settle).collect();
            self.post("tasks:settle", &json!({"settles": settles}))
                .await?;
        }
        Ok(claimed.len() as u64)
    }

    async fn post(&self, path: &str, body: &Value) -> anyhow::Result<Value> {
        let mut request = self.client.post(format!("{}/{path}", self.base_url));
        if let Some(token) = &self.token {
            request = request.bearer_auth(token);
        }
        let request = request.header(CONTENT_TYPE, "application/json");
        let response = request.body(body.to_string()).send().await?;
        let (status, body) = (response.status(), response.text().await?);
        ensure!(status.is_success(), "{status}: {body}");
        Ok(serde_json::from_str(&body)?)
    }
}
