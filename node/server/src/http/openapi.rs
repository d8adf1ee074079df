//! The OpenAPI 3.1 document of the HTTP API, made from the table of operations and the comments of the
//! protocol.

use std::sync::LazyLock;

use serde_json::{Map, Value, json};

use super::headers;
use crate::handlers::operations::{self, Content, Operation, Route};
use crate::http;
use crate::protocol::{self, Field, Kind, Message};

/// The path of the document.
pub const PATH: &str = "/v1/openapi.json";

/// The group of calls that only HTTP has: all of them are about records.
const OF_HTTP: &str = "Records";
/// A lease names a task (`id`) or a record (`key`).
const LEASED: [&str; 2] = ["id", "key"];
/// Names in answers that may be absent, by their messages: `state` where the lease was one of a record, and `waits_for`
/// of a task that does not wait.
const MAY_LACK: [(&str, &str); 2] = [("SettleResponse", "state"), ("Task", "waits_for")];

pub static TEXT: LazyLock<String> = LazyLock::new(|| document().to_string());

fn document() -> Value {
    let mut schemas = Schemas(Map::new());
    let mut paths = Map::new();
    for operation in operations::all() {
        for route in &operation.routes {
            let path = paths.entry(route.path).or_insert_with(|| json!({}));
            path[route.method.as_str().to_ascii_lowercase()] = schemas.call(operation, route);
        }
    }
    schemas.0.insert("Problem".to_owned(), problem());
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "TaskStore",
            "version": env!("CARGO_PKG_VERSION"),
            "license": {"name": "Apache License 2.0", "identifier": "Apache-2.0"},
        },
        "paths": paths,
        "components": {"schemas": schemas.0},
    })
}

/// The form of every refusal, after RFC 9457.
fn problem() -> Value {
    json!({
        "type": "object",
        "properties": {
            "type": {"type": "string"},
            "title": {"type": "string"},
            "status": {"type": "integer"},
            "detail": {"type": "string", "description": "A human-readable description of the error."},
            "reason": {"type": "string", "description": "A stable, machine-readable error code, such as LEASE_LOST."},
            "field": {"type": "string", "description": "The invalid field."},
            "bound": {"type": "string", "description": "The constraint or limit that was violated."},
        },
        "required": ["type", "title", "status", "detail", "reason"],
    })
}

/// The schemas that several operations share.
struct Schemas(Map<String, Value>);

/// The side of a call that a message belongs to. A request lacks the fields that its path names.
#[derive(Clone, Copy)]
enum Part<'a> {
    Request { named: &'a [&'a str] },
    Answer,
}

impl Part<'_> {
    /// Returns whether the message is the same in all its places.
    fn is_whole(self, of: &Message) -> bool {
        let Part::Request { named } = self else {
            return true;
        };
        of.fields.iter().all(|field| match field.kind {
            Kind::Message(index) => self.is_whole(protocol::at(index)),
            _ => !named.contains(&field.name),
        })
    }
}

impl Schemas {
    fn call(&mut self, operation: &Operation, route: &Route) -> Value {
        let named: Vec<&str> = names(route.path).collect();
        let of_path = named
            .iter()
            .map(|name| path_parameter(name, operation.request));
        let mut parameters: Vec<Value> = of_path.collect();
        let part = Part::Request { named: &named };
        // Two paths of one operation differ in what they name, and otherwise in their methods.
        let id = match operation.routes.first() {
            Some(first) if first.path != route.path => {
                format!("{}_of_{}", operation.name, named.last().unwrap_or(&"all"))
            }
            Some(first) if first.method != route.method => {
                format!("{}_by_{}", operation.name, route.method).to_ascii_lowercase()
            }
            _ => operation.name.clone(),
        };
        let mut call = json!({
            "operationId": id,
            "tags": [operation.grpc.map_or(OF_HTTP, |grpc| grpc.service)],
            "responses": self.responses(operation, route),
        });
        describe(&mut call, operation.about());
        let content = route.content(operation);
        if let Content::Json = content {
            let body = route.body.and_then(|body| operation.request.field(body));
            let schema = match body {
                Some(field) => self.value(field, part),
                None => self.message(operation.request, part),
            };
            call["requestBody"] = json!({"content": {"application/json": {"schema": schema}}});
        } else {
            let mut outside = named.clone();
            if let Content::Raw(field) = content {
                call["requestBody"] = json!({"content": {"application/octet-stream": {}}});
                outside.push(field.name);
            }
            let fields = operation.request.fields.iter();
            let of_query = fields.filter(|field| !outside.contains(&field.name));
            // Items are separated by commas.
            parameters.extend(of_query.map(|field| {
                json!({"name": field.name, "in": "query", "schema": self.value(field, part), "explode": false})
            }));
        }
        let same = headers::of_request(operation.request);
        parameters.extend(same.map(|(header, field)| {
            header_parameter(header, &format!("Alternative to `{}`.", field.name))
        }));
        if http::may_be_known(operation, route) {
            let about = "ETags of cached copies. If one matches the record, the response is 304.";
            parameters.push(header_parameter("If-None-Match", about));
        }
        call["parameters"] = parameters.into();
        call
    }

    fn responses(&mut self, operation: &Operation, route: &Route) -> Value {
        let answer = operation.answer;
        let schema = self.message(answer, Part::Answer);
        let mut done = json!({
            "description": "Success.",
            "content": {"application/json": {"schema": schema}},
        });
        if http::raw(operation).is_some() {
            done["content"]["application/octet-stream"] = json!({});
        }
        if http::revision_of_record(operation, route).is_some() {
            let about =
                "The revision of the record. A weak ETag does not change when a lease is extended.";
            done["headers"] = json!({"ETag": {"schema": {"type": "string"}, "description": about}});
        }
        let refused = json!({"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}});
        let mut responses = json!({
            "default": {"description": "The request was rejected, or its outcome is unknown.", "content": refused},
        });
        if answer.field("existed").is_some() {
            responses["201"] = done.clone();
            responses["201"]["description"] = "Created.".into();
        }
        if http::may_be_known(operation, route) {
            let about = "Not modified.";
            responses["304"] = json!({"description": about, "headers": done["headers"]});
        }
        responses["200"] = done;
        responses
    }

    /// Returns the schema of a message, or a reference to it.
    fn message(&mut self, of: &'static Message, part: Part) -> Value {
        if !part.is_whole(of) {
            return self.members(of, part);
        }
        if !self.0.contains_key(of.name) {
            let members = self.members(of, part);
            self.0.insert(of.name.to_owned(), members);
        }
        json!({"$ref": format!("#/components/schemas/{}", of.name)})
    }

    fn members(&mut self, of: &'static Message, part: Part) -> Value {
        let (mut members, mut required) = (Map::new(), Vec::new());
        for field in of.fields {
            let is_leased = field.within.is_some() && LEASED.contains(&field.name);
            let is_named = |name: &&str| *name == field.name || is_leased && LEASED.contains(name);
            let is_required = match (part, &field.kind) {
                (Part::Request { named }, _) if named.iter().any(is_named) => continue,
                // Nothing can be done to a lease that is not fully named.
                (Part::Request { .. }, _) => field.within.is_some() && !is_leased,
                (Part::Answer, Kind::Bytes { .. }) => false,
                (Part::Answer, Kind::Name(_)) => !MAY_LACK.contains(&(of.name, field.name)),
                (Part::Answer, _) => !field.is_optional,
            };
            members.insert(field.name.to_owned(), self.value(field, part));
            if is_required {
                required.push(field.name);
            }
            if let Kind::Bytes { plain } = &field.kind {
                let about = format!(
                    "Alternative to `{}`: plain JSON instead of Base64.",
                    field.name
                );
                members.insert(plain.to_string(), json!({"description": about}));
            }
        }
        let mut schema = json!({
            "type": "object",
            "properties": members,
        });
        if !required.is_empty() {
            schema["required"] = required.into();
        }
        describe(&mut schema, of.about);
        if of.is_choice {
            schema["minProperties"] = 1.into();
            schema["maxProperties"] = 1.into();
        }
        schema
    }

    fn value(&mut self, field: &Field, part: Part) -> Value {
        let mut one = match &field.kind {
            Kind::Text => json!({"type": "string"}),
            Kind::Bytes { .. } => json!({"type": "string", "contentEncoding": "base64"}),
            Kind::Flag => json!({"type": "boolean"}),
            Kind::Number { max: u64::MAX } => json!({"type": "integer", "minimum": 0}),
            Kind::Number { max } => json!({"type": "integer", "minimum": 0, "maximum": max}),
            Kind::Signed => json!({"type": "integer", "format": "int64"}),
            Kind::Token => json!({"type": "string", "pattern": "^[0-9]+$"}),
            Kind::Name(names) => json!({"type": "string", "enum": names.all()}),
            Kind::Message(index) => self.message(protocol::at(*index), part),
        };
        if field.is_list {
            one = json!({"type": "array", "items": one});
        }
        for &(keyword, bound) in field.bounds {
            match keyword {
                "maxLength" if field.is_list => one["items"][keyword] = bound.into(),
                _ => one[keyword] = bound.into(),
            }
        }
        describe(&mut one, field.about);
        one
    }
}

fn header_parameter(name: &str, about: &str) -> Value {
    json!({"name": name, "in": "header", "schema": {"type": "string"}, "description": about})
}

fn path_parameter(name: &str, request: &Message) -> Value {
    let mut parameter =
        json!({"name": name, "in": "path", "required": true, "schema": {"type": "string"}});
    let about = request.field(name).map_or("", |field| field.about);
    describe(&mut parameter, about);
    parameter
}

fn describe(part: &mut Value, about: &str) {
    if !about.is_empty() {
        part["description"] = about.into();
    }
}

/// Returns the fields that a path names.
fn names(path: &str) -> impl Iterator<Item = &str> {
    let opened = path.split('{').skip(1);
    opened.filter_map(|rest| rest.split_once('}').map(|(name, _)| name))
}
