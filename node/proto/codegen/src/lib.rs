//! Writes the code that follows from the `.proto` files. That code is committed, so only the check of it needs a
//! compiler for protocols.

mod bounds;
mod python;
mod schema;
mod table;

use std::error::Error;
use std::path::{Path, PathBuf};

use heck::ToSnakeCase;
use protox::prost::Message;
use protox::prost_reflect::{DescriptorPool, MethodDescriptor};
use tonic_prost_build::{Config, FileDescriptorSet};

const ORIGIN: &str =
    "Generated from the `.proto` files by `cargo program --bin protogen`; a test compares them.";

/// Calls for which the client makes ids first. They are in `client.rs`.
const BY_HAND: [&str; 4] = ["create", "create_batch", "claim", "write"];

/// Generated files with what they hold.
pub type Files = Vec<(PathBuf, Vec<u8>)>;

/// Generates all files.
pub fn files() -> Result<Files, Box<dyn Error>> {
    let api = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let folder = api.join("proto/taskstore/v1");
    let mut protos = std::fs::read_dir(&folder)?
        .map(|entry| entry.map(|entry| entry.path()))
        .collect::<Result<Vec<_>, _>>()?;
    protos.sort();
    let descriptors = protox::compile(protos, [api.join("proto")])?;
    let pool = DescriptorPool::from_file_descriptor_set(descriptors.clone())?;
    let rust = |code: String| format!("//! {ORIGIN}\n\n{code}").into_bytes();
    let py = |code: String| format!("\"\"\"{ORIGIN}\"\"\"\n{code}").into_bytes();
    let messages = code(&descriptors)? + &client(&pool) + &bounds::constants(&pool);
    let files = [
        ("src/v1.rs", rust(messages)),
        ("../state/src/validate/v1.rs", rust(bounds::checks(&pool))),
        ("src/v1.descriptors", stripped(descriptors)),
        ("../server/src/protocol/v1.rs", rust(table::code(&pool))),
        ("python/src/taskstore/v1.py", py(python::constants(&pool))),
        ("python/src/taskstore/messages.py", py(python::types(&pool))),
    ];
    Ok(files.map(|(path, bytes)| (api.join(path), bytes)).into())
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
    Ok(std::fs::read_to_string(out.path().join("taskstore.v1.rs"))?)
}

/// Returns what the client knows of each request, and its calls.
fn client(pool: &DescriptorPool) -> String {
    let (mut traits, mut calls) = (String::new(), String::new());
    for method in schema::methods(pool) {
        traits += &traits_of(&method);
        calls += &call(&method);
    }
    format!("{traits}impl crate::TaskStoreClient {{\n{calls}}}\n")
}

fn traits_of(method: &MethodDescriptor) -> String {
    let (input, output) = (method.input(), method.output());
    let (asked, answer) = (input.name(), output.name());
    let path = format!("/{}/{}", method.parent_service().full_name(), method.name());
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
        !schema::is_read(method)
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
    let (asked, answer) = (input.name(), output.name());
    let about = schema::about(method.parent_file(), method.path());
    let name = asked.trim_end_matches("Request").to_snake_case();
    if BY_HAND.contains(&name.as_str()) {
        return String::new();
    }
    format!(
        "    /// {about}
    pub async fn {name}(&self, request: {asked}) -> Result<{answer}, crate::CallError> {{
        self.call(request).await
    }}
"
    )
}

/// Encodes the descriptors. Of their sources, only the comments are kept.
fn stripped(mut descriptors: FileDescriptorSet) -> Vec<u8> {
    let files = descriptors.file.iter_mut();
    for info in files.filter_map(|file| file.source_code_info.as_mut()) {
        info.location.retain_mut(|place| {
            place.span.clear();
            place.leading_comments.is_some() || place.trailing_comments.is_some()
        });
    }
    descriptors.encode_to_vec()
}
