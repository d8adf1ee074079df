//! Plain HTTP/1.1 and JSON clients, each on one keep-alive connection.

use std::net::ToSocketAddrs;

use anyhow::{Context, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use reqwest::header::CONTENT_TYPE;
use reqwest::{Client, RequestBuilder};
use serde_json::{Value, json};
use taskstore_api::{Endpoints, v1};

/// A connection to the first of the endpoints, for one namespace.
pub struct Http {
    client: Client,
    origin: String,
    base_url: String,
    token: Option<String>,
}

impl Http {
    pub fn new(
        endpoints: &Endpoints,
        namespace: &str,
        token: Option<String>,
    ) -> anyhow::Result<Http> {
        // reqwest needs a provider even without TLS.
        taskstore_api::tls::install_crypto_provider();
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
        Ok(Http {
            client: client.build()?,
            base_url: format!("{origin}/v1/namespaces/{namespace}"),
            origin,
            token: token.map(|token| token.trim().to_owned()),
        })
    }

    pub async fn get(&self, path: &str) -> anyhow::Result<Value> {
        self.send(self.client.get(format!("{}/{path}", self.base_url)))
            .await
    }

    pub async fn post(&self, path: &str, body: &Value) -> anyhow::Result<Value> {
        let request = self.client.post(format!("{}/{path}", self.base_url));
        let request = request.header(CONTENT_TYPE, "application/json");
        self.send(request.body(body.to_string())).await
    }

    pub async fn sqs(&self, action: &str, body: Value) -> anyhow::Result<Value> {
        let request = self.client.post(&self.origin).body(body.to_string());
        let request = request.header("x-amz-target", format!("AmazonSQS.{action}"));
        self.send(request.header(CONTENT_TYPE, "application/x-amz-json-1.0"))
            .await
    }

    async fn send(&self, mut request: RequestBuilder) -> anyhow::Result<Value> {
        if let Some(token) = &self.token {
            request = request.bearer_auth(token);
        }
        let response = request.send().await?;
        let (status, body) = (response.status(), response.text().await?);
        ensure!(status.is_success(), "{status}: {body}");
        Ok(serde_json::from_str(&body)?)
    }
}

/// The calls of a benchmark on one queue.
pub(crate) struct HttpQueue {
    http: Http,
    queue: String,
    new_task: Value,
}

impl HttpQueue {
    pub fn new(http: Http, queue: &str, payload: &[u8]) -> HttpQueue {
        HttpQueue {
            http,
            queue: queue.to_owned(),
            new_task: json!({"payload": STANDARD.encode(payload)}),
        }
    }

    pub async fn create(&self, batch: usize) -> anyhow::Result<()> {
        let path = format!("queues/{}/tasks", self.queue);
        if batch == 1 {
            return self.http.post(&path, &self.new_task).await.map(drop);
        }
        let tasks = json!({"tasks": vec![&self.new_task; batch]});
        self.http
            .post(&format!("{path}:batch"), &tasks)
            .await
            .map(drop)
    }

    /// Returns the claimed tasks, each with its lease token.
    pub async fn claim(&self, request: &v1::ClaimRequest) -> anyhow::Result<Vec<Value>> {
        let path = format!("queues/{}/tasks:claim", self.queue);
        let claim = json!({"max_tasks": request.max_tasks, "wait_ms": request.wait_ms});
        match self.http.post(&path, &claim).await?.get_mut("tasks") {
            Some(Value::Array(tasks)) => Ok(std::mem::take(tasks)),
            _ => bail!("a claim without tasks"),
        }
    }

    /// Returns the number of completed tasks.
    pub async fn complete(&self, claimed: &[Value]) -> anyhow::Result<u64> {
        if let [one] = claimed {
            let id = one["task"]["id"].as_str().context("a task without id")?;
            let complete = json!({"lease_token": one["lease_token"]});
            self.http
                .post(&format!("tasks/{id}:complete"), &complete)
                .await?;
        } else if !claimed.is_empty() {
            let settle = |one: &Value| {
                let (id, token) = (&one["task"]["id"], &one["lease_token"]);
                json!({"complete": {"id": id, "lease_token": token}})
            };
            let settles: Vec<_> = claimed.iter().map(settle).collect();
            self.http
                .post("tasks:settle", &json!({"settles": settles}))
                .await?;
        }
        Ok(claimed.len() as u64)
    }
}
