//! Validates the OpenAPI document against the OpenAPI 3.1 schema in `openapi-3.1.json` (2022-10-07, by the OpenAPI
//! Initiative under the Apache License 2.0), and the server's responses against the document.

use boon::{Compiler, Schemas};
use http::Method;
use serde_json::{Value, json};
use service::request::{Request, Response};

use crate::fixture::*;

/// Validates `value` against the schema at a JSON pointer in `document`.
fn check(document: &Value, pointer: &str, value: &Value) {
    let (mut schemas, mut compiler) = (Schemas::new(), Compiler::new());
    // This URL is only a name: the document is given here, and nothing is fetched.
    let name = "file:///document.json";
    compiler.add_resource(name, document.clone()).unwrap();
    let schema = compiler.compile(&format!("{name}#{pointer}"), &mut schemas);
    let checked = schemas.validate(value, schema.unwrap());
    checked.unwrap_or_else(|error| panic!("{error:#}\n{value:#}"));
}

async fn document(port: &Port) -> Value {
    let (status, document) = port.http(Method::GET, "/v1/openapi.json", "").await;
    assert_eq!(status, 200);
    document
}

#[tokio::test]
async fn the_document_is_valid() {
    let document = document(&Port::succeeding()).await;
    let openapi = serde_json::from_str(include_str!("openapi-3.1.json")).unwrap();
    check(&openapi, "", &document);
    let claim =
        &document["paths"]["/v1/namespaces/{namespace}/queues/{queues}/tasks:claim"]["post"];
    let body = &claim["requestBody"]["content"]["application/json"]["schema"]["properties"];
    assert!(body["queues"].is_null(), "the path names it");
    assert_eq!(
        body["max_tasks"]["description"],
        "Maximum number of tasks; 0 means 1. At most 1,000."
    );
}

#[tokio::test]
async fn the_server_enforces_exactly_the_documented_limits() {
    let port = Port::succeeding();
    let document = document(&port).await;
    let schemas = &document["components"]["schemas"];
    let mut tried = Vec::new();
    for (name, schema) in schemas["NewTask"]["properties"].as_object().unwrap() {
        let bound = |keyword: &str| schema[keyword].as_u64().map(|max| max as usize);
        let [fits, more] = match (bound("maxItems"), bound("maxLength"), bound("maximum")) {
            (Some(max), _, _) => [max, max + 1].map(|items| json!(vec!["a"; items])),
            // The last four characters of the largest payload hold one byte.
            (_, Some(max), _) if name == "payload" => {
                ["AA==", "AAAA"].map(|end| json!("A".repeat(max - 4) + end))
            }
            (_, Some(max), _) => [max, max + 1].map(|letters| json!("a".repeat(letters))),
            (_, _, Some(max)) => [max, max + 1].map(|number| json!(number)),
            _ => continue,
        };
        // The fake service cannot create every task, but the field must pass validation.
        let (_, response) = port.post(TASKS, json!({name: fits})).await;
        assert!(response["field"].is_null(), "{response}");
        let (_, problem) = port.post(TASKS, json!({name: more})).await;
        assert_eq!(problem["field"], *name, "{problem}");
        tried.push(name.as_str());
    }
    for name in [
        "kind",
        "payload",
        "priority",
        "lease_ms",
        "labels",
        "max_attempts",
    ] {
        assert!(tried.contains(&name), "{name}");
    }
    let labels = &schemas["NewTask"]["properties"]["labels"];
    assert_eq!(labels["items"]["maxLength"], 128);
}

/// A generated client can use only what the document names.
#[tokio::test]
async fn the_document_names_raw_values_and_conditional_requests() {
    let document = document(&Port::succeeding()).await;
    let record = &document["paths"]["/v1/namespaces/{namespace}/records/{key}"];
    let headers = |method: &str| {
        let parameters = record[method]["parameters"].as_array().unwrap().iter();
        let headers = parameters.filter(|parameter| parameter["in"] == "header");
        let names = headers.map(|header| header["name"].as_str().unwrap());
        names.collect::<Vec<_>>()
    };
    assert_eq!(headers("get"), ["If-None-Match"]);
    let conditions = ["Idempotency-Key", "If-Match", "If-None-Match"];
    assert_eq!(headers("put"), conditions);
    assert_eq!(headers("delete"), conditions);
    let responses = &record["get"]["responses"];
    assert!(responses["200"]["content"]["application/octet-stream"].is_object());
    for status in ["200", "304"] {
        assert!(responses[status]["headers"]["ETag"].is_object(), "{status}");
    }
    assert!(record["put"]["responses"]["304"].is_null());
}

/// Returns a valid body for an operation.
pub fn body(operation: &str) -> Value {
    match operation {
        "create_batch" => json!({"tasks": [{}]}),
        "claim" => json!({"queues": ["q"]}),
        "extend" | "complete" | "fail" | "release" | "extend_of_key" | "release_record" => {
            json!({"lease_token": "5"})
        }
        "count" | "list_failures" => json!({"filter": {"queue": "q"}}),
        "check_leases" => json!({"leases": [{"id": "a", "lease_token": "5"}]}),
        "get_records" => json!({"keys": ["a"]}),
        "write" => json!({"effects": [{"delete": {"key": "a"}}]}),
        "write_batch" => json!({"writes": [body("write")]}),
        "act" => json!({"ids": ["a"], "action": "RUN"}),
        "set_group" | "update_group" | "pause_group" | "resume_group" => json!({"group": "g"}),
        "set_schedule" => json!({"queue": "q", "every_ms": 60_000}),
        "settle_batch" => json!({"settles": [{"release": {"id": "a", "lease_token": "5"}}]}),
        _ => json!({}),
    }
}

#[tokio::test]
async fn every_response_matches_the_document() {
    let port = Port::new(|request| {
        let mut response = success(request);
        if let (Request::Get { .. }, Response::Task(found)) = (request, &mut response) {
            found.task.content_type = "application/json".into();
            found.task.payload = r#"{"to": "all"}"#.into();
        }
        Ok(response)
    });
    let document = document(&port).await;
    let mut tried = 0;
    for (template, methods) in document["paths"].as_object().unwrap() {
        let path = template.replace("{namespace}", "n").replace("{id}", "a");
        let path = path.replace("{queue}", "q").replace("{queues}", "q");
        let path = path.replace("{key}", "a/b").replace("{name}", "s");
        assert!(!path.contains('{'), "{path}");
        for (method, operation) in methods.as_object().unwrap() {
            for parameter in operation["parameters"].as_array().unwrap() {
                let name = format!("{{{}}}", parameter["name"].as_str().unwrap());
                assert_eq!(
                    parameter["in"] == "path",
                    template.contains(&name),
                    "{template}"
                );
            }
            let (status, response) = match method.as_str() {
                "get" => {
                    port.http(Method::GET, &path.replace(":get", ":get?id=a"), "")
                        .await
                }
                "put" => {
                    let takes_json =
                        !operation["requestBody"]["content"]["application/json"].is_null();
                    let sent = match takes_json {
                        true => body(operation["operationId"].as_str().unwrap()).to_string(),
                        false => "any bytes".to_owned(),
                    };
                    port.http(Method::PUT, &path, sent).await
                }
                "patch" => port.http(Method::PATCH, &path, "{}").await,
                "delete" => port.http(Method::DELETE, &path, "").await,
                _ => {
                    port.post(&path, body(operation["operationId"].as_str().unwrap()))
                        .await
                }
            };
            let escaped = template.replace('/', "~1");
            let escaped = escaped.replace('{', "%7B").replace('}', "%7D");
            let pointer = format!(
                "/paths/{escaped}/{method}/responses/{status}/content/application~1json/schema"
            );
            check(&document, &pointer, &response);
            tried += 1;
        }
    }
    assert!(tried >= 23, "{tried}");
    let (_, task) = port
        .http(Method::GET, "/v1/namespaces/n/tasks/a?view=FULL", "")
        .await;
    assert_eq!(task["json"], json!({"to": "all"}));
    check(&document, "/components/schemas/Task", &task);
    let (_, problem) = port.http(Method::DELETE, TASKS, "").await;
    check(&document, "/components/schemas/Problem", &problem);
}
