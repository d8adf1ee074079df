//! Generates the Rust message types, and separately the gRPC stubs and client methods, which need networking.

use std::io;

use heck::ToSnakeCase;
use protox::prost_reflect::{DescriptorPool, MethodDescriptor};
use tonic_prost_build::{Builder, Config, FileDescriptorSet};

use crate::{limits, schema};

/// Client methods that are written by hand in `client.rs`, because they generate an id first.
const HANDWRITTEN: [&str; 5] = ["create", "create_batch", "claim", "write", "run_schedule"];

/// Returns `taskstore_proto::v1`.
pub fn messages(pool: &DescriptorPool) -> io::Result<String> {
    let mut config = Config::new();
    config.enable_type_names();
    // Sorted maps make the encoding deterministic.
    config.btree_map(["."]);
    // Access rules are also read from YAML and JSON.
    for message in ["AccessRule", "AccessCaller", "OidcProvider"] {
        let path = format!(".taskstore.v1.{message}");
        config.type_attribute(&path, "#[derive(serde::Deserialize)]");
        let names = "#[serde(rename_all = \"camelCase\", deny_unknown_fields, default)]";
        config.type_attribute(&path, names);
    }
    for list in ["to", "may", "queues", "keys", "namespaces"] {
        let non_empty = "#[serde(deserialize_with = \"crate::non_empty::deserialize\")]";
        config.field_attribute(format!(".taskstore.v1.AccessRule.{list}"), non_empty);
    }
    let builder = tonic_prost_build::configure()
        .bytes(".")
        .build_client(false)
        .build_server(false);
    Ok(compile(pool, builder, config)? + &limits::constants(pool))
}

/// Returns `taskstore_wire::v1`.
pub fn stubs(pool: &DescriptorPool) -> io::Result<String> {
    let builder = tonic_prost_build::configure()
        .extern_path(".taskstore.v1", "crate::v1")
        .codec_path("crate::codec::BoundedCodec");
    let stubs = compile(pool, builder, Config::new())?;
    Ok(format!("pub use taskstore_proto::v1::*;\n\n{stubs}"))
}

/// Returns `taskstore_api::v1`.
pub fn client(pool: &DescriptorPool) -> String {
    let impls: String = schema::methods(pool).map(trait_impls).collect();
    let methods: String = schema::methods(pool).filter_map(client_method).collect();
    format!(
        "pub use taskstore_wire::v1::*;\n\n{impls}impl crate::TaskStoreClient {{\n{methods}}}\n"
    )
}

fn compile(pool: &DescriptorPool, builder: Builder, config: Config) -> io::Result<String> {
    let mut files: Vec<_> = pool.file_descriptor_protos().cloned().collect();
    // rustdoc shows no options, so each limit is passed to prost as a trailing comment.
    for field in schema::fields(pool) {
        let file = files.iter_mut();
        let file = file.filter(|file| file.name() == field.parent_file().name());
        let locations = file.flat_map(|file| &mut file.source_code_info);
        let mut locations = locations.flat_map(|info| &mut info.location);
        if let Some(location) = locations.find(|location| location.path == field.path()) {
            location.trailing_comments = limits::describe(&field).map(|text| format!(" {text}"));
        }
    }
    let out = tempfile::tempdir()?;
    builder
        .out_dir(out.path())
        .compile_fds_with_config(FileDescriptorSet { file: files }, config)?;
    std::fs::read_to_string(out.path().join("taskstore.v1.rs"))
}

/// Implements `Method` for a request, and `Paged` if it has a page token.
fn trait_impls(method: MethodDescriptor) -> String {
    let (input, output) = (method.input(), method.output());
    let (request, response) = (input.name(), output.name());
    let path = format!("/{}/{}", method.parent_service().full_name(), method.name());
    let has = |name| input.get_field_by_name(name).is_some();
    let wait_ms = match has("wait_ms") {
        true => "    fn wait_ms(&mut self) -> Option<&mut u64> { Some(&mut self.wait_ms) }\n",
        false => "",
    };
    let mut impls = format!(
        "impl crate::method::Method for {request} {{
    type Answer = {response};
    const PATH: &str = {path:?};
    const CHANGES: bool = {};
{wait_ms}}}
",
        !schema::is_read(&method)
    );
    if has("page_token") {
        impls += &format!(
            "impl crate::method::Paged for {request} {{
    fn page_token(&mut self) -> &mut String {{ &mut self.page_token }}
    fn next(page: &{response}) -> &str {{ &page.next_page_token }}
}}
"
        );
    }
    impls
}

fn client_method(method: MethodDescriptor) -> Option<String> {
    let (input, output) = (method.input(), method.output());
    let (request, response) = (input.name(), output.name());
    let doc = schema::comment(method.parent_file(), method.path());
    let name = request.trim_end_matches("Request").to_snake_case();
    (!HANDWRITTEN.contains(&name.as_str())).then(|| {
        format!(
            "    /// {doc}
    pub async fn {name}(&self, request: {request}) -> Result<{response}, crate::CallError> {{
        self.call(request).await
    }}
"
        )
    })
}
