//! Generates the Rust code of the protocol from its `.proto` files. That code is committed, so only the check of it
//! needs a compiler for protocols.

use std::error::Error;
use std::path::{Path, PathBuf};

use protox::prost::Message;
use protox::prost_reflect::prost_types::method_options::IdempotencyLevel;
use protox::prost_reflect::{DescriptorPool, MethodDescriptor};
use tonic_prost_build::{Config, FileDescriptorSet};

const HEADER: &str = "\
//! Version 1 of the protocol. Generated from `proto/` by `cargo program --bin protogen`; a test compares them.
";

/// Calls for which the client makes ids first. They are in `client.rs`.
const BY_HAND: [&str; 4] = ["create", "create_batch", "claim", "write"];

/// Generated files with what they hold.
pub type Files = [(PathBuf, Vec<u8>); 2];

/// Generates all files.
pub fn files() -> Result<Files, Box<dyn Error>> {
    let api = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let folder = api.join("proto/taskstore/v1");
    let mut protos = std::fs::read_dir(&folder)?
        .map(|entry| entry.map(|entry| entry.path()))
        .collect::<Result<Vec<_>, _>>()?;
    protos.sort();
    let mut descriptors = protox::compile(protos, [api.join("proto")])?;
    let pool = DescriptorPool::from_file_descriptor_set(descriptors.clone())?;
    let code = code(&descriptors)? + &client(&pool);
    strip(&mut descriptors);
    let source = api.join("src");
    Ok([
        (source.join("v1.rs"), code.into_bytes()),
        (source.join("v1.descriptors"), descriptors.encode_to_vec()),
    ])
}

/// Returns the messages, the clients and the servers.
fn code(descriptors: &FileDescriptorSet) -> Result<String, Box<dyn Error>> {
    let out = tempfile::tempdir()?;
    let mut config = Config::new();
    config.enable_type_names();
    // Maps are sent in the order of their names, so that equal answers have equal bytes.
    config.btree_map(["."]);
    // The rules of who may do what are read from YAML and JSON, too.
    for read in ["AccessRule", "AccessCaller"] {
        let read = format!(".taskstore.v1.{read}");
        config.type_attribute(&read, "#[derive(serde::Deserialize)]");
        let names = "#[serde(rename_all = \"camelCase\", deny_unknown_fields, default)]";
        config.type_attribute(&read, names);
    }
    for list in ["to", "may", "queues", "keys", "namespaces"] {
        let field = format!(".taskstore.v1.AccessRule.{list}");
        let some = "#[serde(deserialize_with = \"crate::codec::some\")]";
        config.field_attribute(field, some);
    }
    tonic_prost_build::configure()
        .bytes(".")
        .codec_path("crate::codec::Bounded")
        .out_dir(out.path())
        .compile_fds_with_config(descriptors.clone(), config)?;
    let written = std::fs::read_to_string(out.path().join("taskstore.v1.rs"))?;
    Ok(format!("{HEADER}\n{written}"))
}

/// Returns what the client knows of each request, and its calls.
fn client(pool: &DescriptorPool) -> String {
    let (mut traits, mut calls) = (String::new(), String::new());
    for service in pool.services().filter(|service| service.name() != "Admin") {
        for method in service.methods().filter(|it| !it.is_client_streaming()) {
            traits += &traits_of(&method);
            calls += &call(&method);
        }
    }
    format!("{traits}impl crate::TaskStoreClient {{\n{calls}}}\n")
}

fn traits_of(method: &MethodDescriptor) -> String {
    let (input, output) = (method.input(), method.output());
    let (asked, answer) = (input.name(), output.name());
    let path = format!("/{}/{}", method.parent_service().full_name(), method.name());
    let options = method.method_descriptor_proto().options.as_ref();
    let is_read = options
        .is_some_and(|options| options.idempotency_level() == IdempotencyLevel::NoSideEffects);
    let has = |name| input.get_field_by_name(name).is_some();
    let waits = match has("wait_ms") {
        true => "    fn wait_ms(&mut self) -> Option<&mut u64> { Some(&mut self.wait_ms) }\n",
        false => "",
    };
    let mut traits = format!(
        "impl crate::method::Method for {asked} {{
    type Answer = {answer};
    const PATH: &str = {path:?};
    const CHANGES: bool = {};
{waits}}}
",
        !is_read
    );
    if has("page_token") {
        traits += &format!(
            "impl crate::method::Paged for {asked} {{
    fn page_token(&mut self) -> &mut String {{ &mut self.page_token }}
    fn next(page: &{answer}) -> &str {{ &page.next_page_token }}
}}
"
        );
    }
    traits
}

fn call(method: &MethodDescriptor) -> String {
    let (input, output) = (method.input(), method.output());
    let (asked, answer, about) = (input.name(), output.name(), comment(method));
    let name = snake_case(asked.trim_end_matches("Request"));
    if BY_HAND.contains(&name.as_str()) {
        return String::new();
    }
    format!(
        "{about}    pub async fn {name}(&self, request: {asked}) -> Result<{answer}, crate::CallError> {{
        self.call(request).await
    }}
"
    )
}

fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
}

/// Returns the comment above a method as one of Rust.
fn comment(method: &MethodDescriptor) -> String {
    let file = method.parent_file();
    let info = &file.file_descriptor_proto().source_code_info;
    let mut places = info.iter().flat_map(|info| &info.location);
    let place = places.find(|place| place.path == method.path());
    let lines = place.map_or("", |place| place.leading_comments()).lines();
    lines.map(|line| format!("    ///{line}\n")).collect()
}

/// Keeps of the sources only the comments, which the OpenAPI document shows.
fn strip(descriptors: &mut FileDescriptorSet) {
    let files = descriptors.file.iter_mut();
    for info in files.filter_map(|file| file.source_code_info.as_mut()) {
        info.location
            .retain(|place| place.leading_comments.is_some());
        info.location
            .iter_mut()
            .for_each(|place| place.span.clear());
    }
}
