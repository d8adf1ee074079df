//! Generates code from the `.proto` files.
//!
//! protox compiles them into a descriptor pool, and each module renders one kind of output from it. The output is
//! committed, so building TaskStore needs no protobuf compiler. A test checks that it is up to date.

mod go;
mod limits;
mod names;
mod python;
mod rust;
mod schema;
mod table;
mod typescript;

use std::error::Error;
use std::path::{Path, PathBuf};

use protox::Compiler;
use protox::prost::{Message, encoding};
use protox::prost_reflect::prost_types::FileDescriptorProto;
use protox::prost_reflect::{DescriptorPool, DynamicMessage};

const HEADER: &str = "Generated from the `.proto` files by `cargo xtask generate`. Do not edit.";

/// The path and content of each generated file.
pub type Files = Vec<(PathBuf, Vec<u8>)>;

pub fn files() -> Result<Files, Box<dyn Error>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut protos = std::fs::read_dir(root.join("taskstore/v1"))?
        .map(|entry| entry.map(|entry| entry.path()))
        .collect::<Result<Vec<_>, _>>()?;
    protos.sort();
    let pool = Compiler::new([&root])?
        .include_source_info(true)
        .open_files(protos)?
        .descriptor_pool();
    let rs = |code: String| format!("//! {HEADER}\n\n{code}").into_bytes();
    let py = |code: String| format!("\"\"\"{HEADER}\"\"\"\n{code}").into_bytes();
    let ts = |code: String| format!("// {HEADER}\n{code}").into_bytes();
    let files = [
        ("src/v1.rs", rs(rust::messages(&pool)?)),
        ("src/v1.descriptors", descriptor_set(&pool)?),
        ("../wire/src/v1.rs", rs(rust::stubs(&pool)?)),
        ("../clients/rust/src/v1.rs", rs(rust::client(&pool))),
        ("../state/src/validate/v1.rs", rs(limits::checks(&pool))),
        ("../settings/src/protocol/v1.rs", rs(table::code(&pool))),
        (
            "../clients/python/src/taskstore/v1.py",
            py(python::constants(&pool)),
        ),
        (
            "../clients/python/src/taskstore/protocol/messages.py",
            py(python::types(&pool)),
        ),
        ("../clients/go/internal/v1/v1.go", go::wire(&pool).into()),
        ("../clients/go/types.go", go::types(&pool).into()),
        (
            "../clients/typescript/src/protocol/v1.ts",
            ts(typescript::code(&pool)),
        ),
    ];
    Ok(files.map(|(path, bytes)| (root.join(path), bytes)).into())
}

/// Encodes a `FileDescriptorSet`. Of the source info, only the comments of our own files are kept.
fn descriptor_set(pool: &DescriptorPool) -> Result<Vec<u8>, Box<dyn Error>> {
    let file_type = pool.get_message_by_name("google.protobuf.FileDescriptorProto");
    let file_type = file_type.expect("tasks.proto imports descriptor.proto");
    let mut set = Vec::new();
    for file in pool.files() {
        // prost's descriptor types would drop our field options.
        let mut encoded = DynamicMessage::decode(file_type.clone(), &*file.encode_to_vec())?;
        encoded.clear_field_by_name("source_code_info");
        let mut encoded = encoded.encode_to_vec();
        let info = file.file_descriptor_proto().source_code_info.clone();
        if let Some(mut info) = info.filter(|_| file.package_name() == schema::PACKAGE) {
            info.location.retain_mut(|location| {
                location.span.clear();
                location.leading_comments.is_some()
            });
            let comments = FileDescriptorProto {
                source_code_info: Some(info),
                ..Default::default()
            };
            comments.encode(&mut encoded)?;
        }
        encoding::bytes::encode(1, &encoded, &mut set);
    }
    Ok(set)
}
