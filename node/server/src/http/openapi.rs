//! Builds the OpenAPI 3.1 document from the table of operations and the comments in the `.proto` files.

use std::sync::LazyLock;

use serde_json::{Map, Value, json};

use super::headers;
use crate::handlers::operations::{self, Content, Operation, Route};
use crate::http;
use crate::protocol::{self, Field, Kind, Message};

pub const PATH: &str = "/v1/openapi.json";

/// All HTTP-only operations are on records.
const HTTP_ONLY_TAG: &str = "Records";
/// A lease is on a task (`id`) or a record (`key`).
const LEASE_TARGETS: [&str; 2] = ["id", "key"];
/// Enum fields that a response may omit: `state` for a record lease, `waits_for` unless something waits, and
/// `cause` unless the store knows one.
const OPTIONAL_ENUMS: [(&str, &str); 5] = [
    ("Task", "cause"),
    ("TaskError", "cause"),
    ("SettleResponse", "state"),
    ("Group", "waits_for"),
    ("Task", "waits_for"),
];

pub static DOCUMENT: LazyLock<String> = LazyLock::new(|| document().to_string());

/// Requests share the schemas of these, so none of their fields is required.
const SETTINGS: [&str; 2] = ["GroupSettings", "QueueSettings"];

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

/// The schema of every error (RFC 9457).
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

/// `components.schemas`.
struct Schemas(Map<String, Value>);

/// A request schema omits the fields that the path sets.
#[derive(Clone, Copy)]
enum Direction<'a> {
    Request { path_params: &'a [&'a str] },
    Response,
}

impl Direction<'_> {
    /// Whether the schema is independent of the route, and so can be a component.
    fn is_shared(self, of: &Message) -> bool {
        let Direction::Request { path_params } = self else {
            return true;
        };
        of.fields.iter().all(|field| match field.kind {
            Kind::Message(index) => self.is_shared(protocol::at(index)),
            _ => !path_params.contains(&field.name),
        })
    }
}

impl Schemas {
    fn call(&mut self, operation: &Operation, route: &Route) -> Value {
        let path_params: Vec<&str> = path_param_names(route.path).collect();
        let in_path = path_params
            .iter()
            .map(|name| path_parameter(name, operation.request));
        let mut parameters: Vec<Value> = in_path.collect();
        let direction = Direction::Request {
            path_params: &path_params,
        };
        // Operation ids must be unique, so further routes get a suffix.
        let id = match operation.routes.first() {
            Some(first) if first.path != route.path && route.path.ends_with(":get") => {
                format!("{}_by_query", operation.name)
            }
            Some(first) if first.path != route.path => {
                format!(
                    "{}_of_{}",
                    operation.name,
                    path_params.last().unwrap_or(&"all")
                )
            }
            Some(first) if first.method != route.method => {
                format!("{}_by_{}", operation.name, route.method).to_ascii_lowercase()
            }
            _ => operation.name.clone(),
        };
        let mut call = json!({
            "operationId": id,
            "tags": [operation.grpc.map_or(HTTP_ONLY_TAG, |grpc| grpc.service)],
            "responses": self.responses(operation, route),
        });
        describe(&mut call, operation.about());
        let content = route.content(operation);
        if let Content::Json = content {
            let body = route.body.and_then(|body| operation.request.field(body));
            let schema = match body {
                Some(field) => self.value(field, direction),
                None => self.message(operation.request, direction),
            };
            call["requestBody"] = json!({"content": {"application/json": {"schema": schema}}});
        } else {
            let mut outside = path_params.clone();
            if let Content::Raw(field) = content {
                call["requestBody"] = json!({"content": {"application/octet-stream": {}}});
                outside.push(field.name);
            }
            let fields = operation.request.fields.iter();
            let in_query = fields.filter(|field| !outside.contains(&field.name));
            // Lists are comma-separated.
            parameters.extend(in_query.map(|field| {
                json!({"name": field.name, "in": "query", "schema": self.value(field, direction), "explode": false})
            }));
        }
        let field_headers = headers::of_request(operation.request);
        parameters.extend(field_headers.map(|(header, field)| {
            header_parameter(header, &format!("Alternative to `{}`.", field.name))
        }));
        if http::is_conditional_get(operation, route) {
            let about = "ETags of cached copies. If one matches the record, the response is 304.";
            parameters.push(header_parameter("If-None-Match", about));
        }
        call["parameters"] = parameters.into();
        call
    }

    fn responses(&mut self, operation: &Operation, route: &Route) -> Value {
        let response = operation.response;
        let schema = self.message(response, Direction::Response);
        let mut success = json!({
            "description": "Success.",
            "content": {"application/json": {"schema": schema}},
        });
        if http::raw(operation).is_some() {
            success["content"]["application/octet-stream"] = json!({});
        }
        if http::revision_of_record(operation, route).is_some() {
            let about =
                "The revision of the record. A weak ETag does not change when a lease is extended.";
            success["headers"] =
                json!({"ETag": {"schema": {"type": "string"}, "description": about}});
        }
        let error = json!({"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}});
        let mut responses = json!({
            "default": {"description": "The request was rejected, or its outcome is unknown.", "content": error},
        });
        if response.field("existed").is_some() {
            responses["201"] = success.clone();
            responses["201"]["description"] = "Created.".into();
        }
        if http::is_conditional_get(operation, route) {
            let about = "Not modified.";
            responses["304"] = json!({"description": about, "headers": success["headers"]});
        }
        responses["200"] = success;
        responses
    }

    /// Returns an inline schema or a `$ref`.
    fn message(&mut self, of: &'static Message, direction: Direction) -> Value {
        if !direction.is_shared(of) {
            return self.properties(of, direction);
        }
        if !self.0.contains_key(of.name) {
            let properties = self.properties(of, direction);
            self.0.insert(of.name.to_owned(), properties);
        }
        json!({"$ref": format!("#/components/schemas/{}", of.name)})
    }

    fn properties(&mut self, of: &'static Message, direction: Direction) -> Value {
        let (mut properties, mut required) = (Map::new(), Vec::new());
        for field in of.fields {
            let is_leased = field.within.is_some() && LEASE_TARGETS.contains(&field.name);
            let is_named =
                |name: &&str| *name == field.name || is_leased && LEASE_TARGETS.contains(name);
            let is_required = match (direction, &field.kind) {
                (Direction::Request { path_params }, _) if path_params.iter().any(is_named) => {
                    continue;
                }
                // A lease must be fully identified.
                (Direction::Request { .. }, _) => field.within.is_some() && !is_leased,
                (Direction::Response, Kind::Bytes { .. }) => false,
                (Direction::Response, _) if SETTINGS.contains(&of.name) => false,
                (Direction::Response, Kind::Name(_)) => {
                    !OPTIONAL_ENUMS.contains(&(of.name, field.name))
                }
                (Direction::Response, _) => !field.is_optional,
            };
            properties.insert(field.name.to_owned(), self.value(field, direction));
            if is_required {
                required.push(field.name);
            }
            if let Kind::Bytes { plain } = &field.kind {
                let about = format!(
                    "Alternative to `{}`: plain JSON instead of Base64.",
                    field.name
                );
                properties.insert(plain.to_string(), json!({"description": about}));
            }
        }
        let mut schema = json!({
            "type": "object",
            "properties": properties,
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

    fn value(&mut self, field: &Field, direction: Direction) -> Value {
        let mut one = match &field.kind {
            Kind::Text => json!({"type": "string"}),
            Kind::Bytes { .. } => json!({"type": "string", "contentEncoding": "base64"}),
            Kind::Flag => json!({"type": "boolean"}),
            Kind::Number { max: u64::MAX } => json!({"type": "integer", "minimum": 0}),
            Kind::Number { max } => json!({"type": "integer", "minimum": 0, "maximum": max}),
            Kind::Signed => json!({"type": "integer", "format": "int64"}),
            Kind::Token => json!({"type": "string", "pattern": "^[0-9]+$"}),
            Kind::Name(names) => json!({"type": "string", "enum": names.all()}),
            Kind::Message(index) => self.message(protocol::at(*index), direction),
        };
        if field.is_list {
            one = json!({"type": "array", "items": one});
        }
        for &(keyword, limit) in field.bounds {
            match keyword {
                "maxLength" if field.is_list => one["items"][keyword] = limit.into(),
                _ => one[keyword] = limit.into(),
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

fn describe(schema: &mut Value, about: &str) {
    if !about.is_empty() {
        schema["description"] = about.into();
    }
}

fn path_param_names(path: &str) -> impl Iterator<Item = &str> {
    let opened = path.split('{').skip(1);
    opened.filter_map(|rest| rest.split_once('}').map(|(name, _)| name))
}
