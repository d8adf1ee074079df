//! Generates the TypeScript client's messages, enums and limits.
//!
//! Each message gets an interface with camelCase fields, one for its JSON form, and a decoder between them. A message
//! that the client also sends gets a table of its fields' JSON names.

use std::collections::BTreeMap;

use heck::{ToLowerCamelCase, ToShoutySnakeCase};
use protox::prost_reflect::{
    DescriptorPool, EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor,
};

use crate::schema::{PACKAGE, comment, description, is_token, wrap};
use crate::{limits, names};

/// The messages that the client returns. Those that they contain are generated too.
const RETURNED: [&str; 8] = [
    "CreateResponse",
    "Group",
    "ListedQueue",
    "ListedWorkflow",
    "Queue",
    "Record",
    "Schedule",
    "Task",
];
/// The messages whose fields are options of the client's methods.
const SENT: [&str; 4] = ["Filter", "GroupSettings", "NewTask", "QueueSettings"];
/// Comment width, excluding indent and markers.
const WIDTH: usize = 110;

const BASE64: &str = "
const EMPTY = Buffer.alloc(0);

function fromBase64(text: string): Uint8Array {
  return text ? Buffer.from(text, \"base64\") : EMPTY;
}
";

pub fn code(pool: &DescriptorPool) -> String {
    let mut types = BTreeMap::new();
    for name in RETURNED.iter().chain(&SENT) {
        let message = pool.get_message_by_name(&format!("{PACKAGE}.{name}"));
        let message = message.expect("the message exists");
        collect(&Kind::Message(message), &mut types);
    }
    let limit = |limit: limits::Limit| format!("export const {} = {};\n", limit.name, limit.max);
    let limits: String = limits::all(pool).map(limit).collect();
    let entry =
        |field: FieldDescriptor| format!("  {}: {:?},\n", field.name(), option_name(&field));
    let options: String = names::in_errors(pool).map(entry).collect();
    format!(
        "
{limits}
/** The option that sets each field of a request. */
export const OPTION_NAMES: Partial<globalThis.Record<string, string>> = {{
{options}}};
{BASE64}{}",
        String::from_iter(types.into_values())
    )
}

/// Adds the code of a message or enum, and of the types of its fields, by name.
fn collect(kind: &Kind, types: &mut BTreeMap<String, String>) {
    match kind {
        Kind::Enum(names) => {
            types.insert(names.name().to_owned(), union(names));
        }
        Kind::Message(message) if !types.contains_key(message.name()) => {
            types.insert(message.name().to_owned(), declarations(message));
            for field in message.fields() {
                collect(&field.kind(), types);
            }
        }
        _ => {}
    }
}

fn union(names: &EnumDescriptor) -> String {
    let prefix = names.name().to_shouty_snake_case() + "_";
    let variants = names.values().map(|value| {
        let name = value.name().trim_start_matches(&prefix).to_owned();
        format!("\n  | {name:?}")
    });
    let about = comment(names.parent_file(), names.path());
    format!(
        "\n{}export type {} ={};\n",
        doc(&format!("{about} A newer store may add values."), ""),
        names.name(),
        String::from_iter(variants)
    )
}

fn option_name(field: &FieldDescriptor) -> String {
    field.name().to_lower_camel_case()
}

fn declarations(message: &MessageDescriptor) -> String {
    let name = message.name();
    let [mut fields, mut json, mut decoded, mut names] = [const { String::new() }; 4];
    for field in message.fields() {
        let (wire, own, form) = (field.name(), option_name(&field), Form::of(&field));
        let about = doc(&description(&field), "  ");
        fields += &format!("{about}  {own}: {};\n", form.own);
        json += &format!("  {wire}?: {};\n", form.json);
        decoded += &format!("    {own}: {},\n", form.decoded);
        names += &format!("  {own}: {wire:?},\n");
    }
    let about = doc(&comment(message.parent_file(), message.path()), "");
    let mut code = format!(
        "
{about}export interface {name} {{
{fields}}}

export interface {name}Json {{
{json}}}

export function decode{name}(json: {name}Json): {name} {{
  return {{
{decoded}  }};
}}
"
    );
    if SENT.contains(&name) {
        let constant = name.to_shouty_snake_case();
        code += &format!("\nexport const {constant}_FIELDS = {{\n{names}}};\n");
    }
    code
}

/// A field's type in the client and in JSON, and the expression that decodes it.
struct Form {
    own: String,
    json: String,
    decoded: String,
}

impl Form {
    /// An absent field gets its default.
    fn of(field: &FieldDescriptor) -> Self {
        let same = |name: &str, default| (name.to_owned(), name.to_owned(), default, String::new());
        let text = |own: &str, default, decode: &str| {
            let json = "string".to_owned();
            (own.to_owned(), json, default, decode.to_owned())
        };
        let (own, json, default, decode) = match field.kind() {
            _ if is_token(field) => text("bigint", "0", "BigInt"),
            Kind::Bytes => text("Uint8Array", "\"\"", "fromBase64"),
            Kind::String => same("string", "\"\""),
            Kind::Bool => same("boolean", "false"),
            Kind::Uint32 | Kind::Uint64 => same("number", "0"),
            Kind::Enum(names) => same(names.name(), "\"UNSPECIFIED\""),
            Kind::Message(inner) => {
                let name = inner.name();
                let decode = format!("decode{name}");
                (name.to_owned(), format!("{name}Json"), "{}", decode)
            }
            other => panic!("{other:?} has no TypeScript type yet"),
        };
        if field.supports_presence() && decode.is_empty() {
            let (own, decoded) = (own + " | undefined", format!("json.{}", field.name()));
            return Self { own, json, decoded };
        }
        let (suffix, default) = match field.is_list() {
            true => ("[]", "[]"),
            false => ("", default),
        };
        let value = format!("json.{} ?? {default}", field.name());
        Self {
            own: own + suffix,
            json: json + suffix,
            decoded: match (decode.is_empty(), field.is_list()) {
                (true, _) => value,
                (false, true) => format!("({value}).map({decode})"),
                (false, false) => format!("{decode}({value})"),
            },
        }
    }
}

/// Returns a TSDoc comment, or nothing for an empty text.
fn doc(text: &str, indent: &str) -> String {
    let lines = wrap(&text.replace("*/", "*\\/"), WIDTH);
    match lines.as_slice() {
        [] => String::new(),
        [line] => format!("{indent}/** {line} */\n"),
        _ => {
            let body = lines.join(&format!("\n{indent} * "));
            format!("{indent}/**\n{indent} * {body}\n{indent} */\n")
        }
    }
}
