//! Generates the Rust message types, and separately the gRPC stubs and client methods, which need networking.

use std::io;

use heck::ToSnakeCase;
use protox::prost_reflect::{DescriptorPool, MethodDescriptor};
use tonic_prost_build::{Builder, Config, FileDescriptorSet};

use crate::{limits, schema};

/// Client methods that are written by hand in `client.rs`, because they generate an id first.
const HANDWRITTEN: [&str; 5] = ["create", "create_batch", "claim", "write", "run_schedule"];

/// The service methods of the first release. All others get a default body, so that older implementations compile.
const REQUIRED: [(&str, &str); 6] = [
    (
        "Admin",
        "WatchStatus Format Initialize ChangeMembership ReserveMembers TransferLeader SetFenced RaiseFeatureLevel \
         Snapshot Backup CheckDestination ShipLog PruneBackups SetAccess",
    ),
    ("Calls", "Make"),
    ("Queues", "Get Set Pause Resume Delete"),
    ("Records", "Get List Write Changes"),
    ("Schedules", "Get Set Delete Run List"),
    (
        "Tasks",
        "Create CreateBatch Claim Extend Complete Fail Release SettleBatch Run Cancel Delete Act Get List QueueStats \
         ListQueues ListMembers",
    ),
];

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
    // Earlier releases have these traits, which prost omits once a message has a list of messages.
    config.message_attribute(".taskstore.v1.LogShipped", "#[derive(Eq, Hash)]");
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
    let services = pool.services();
    let methods = services.flat_map(|service| Vec::from_iter(service.methods()));
    let added = methods.filter(|method| !is_required(method));
    let stubs = added.fold(stubs, with_default_body);
    Ok(format!("pub use taskstore_proto::v1::*;\n\n{stubs}"))
}

fn is_required(method: &MethodDescriptor) -> bool {
    REQUIRED.iter().any(|(service, methods)| {
        *service == method.parent_service().name()
            && methods.split(' ').any(|name| name == method.name())
    })
}

/// tonic's own default bodies would change the types of streaming methods.
fn with_default_body(mut stubs: String, method: MethodDescriptor) -> String {
    let (service, method) = (method.parent_service(), method.name().to_snake_case());
    let find = |from: usize, text: &str| from + stubs[from..].find(text).expect(text);
    let start = find(0, &format!("pub trait {}:", service.name()));
    let end = find(find(start, &format!("async fn {method}(")), ";");
    let body = format!(
        " {{\n            Err(tonic::Status::unimplemented(\"{method} is not implemented\"))\n        }}"
    );
    stubs.replace_range(end..=end, &body);
    stubs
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
