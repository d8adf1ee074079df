//! Generates the TypeScript client's messages, enums and limits.
//!
//! Each message gets an interface with camelCase fields, one for its JSON form, and a decoder between them. A message
//! that the client also sends gets a table of its fields' JSON names.
//!
//! A renamed field keeps its earlier name, and gets its standard name as an optional, non-enumerable alias. So existing
//! literals still compile, and copies and comparisons see the same properties as before.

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
const SENT: [&str; 4] = ["Filter", "GroupLimits", "NewTask", "QueueRules"];
/// These also get an interface with only the standard names.
const SETTINGS: [&str; 2] = ["GroupLimits", "QueueRules"];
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
        |field: FieldDescriptor| format!("  {}: {:?},\n", field.name(), standard_name(&field));
    let options: String = names::in_errors(pool).map(entry).collect();
    format!(
        "
import {{ aliases, standardCopy }} from \"./aliases.js\";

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

fn standard_name(field: &FieldDescriptor) -> String {
    names::standard(field).to_lower_camel_case()
}

pub fn earlier_name(field: &FieldDescriptor) -> Option<String> {
    names::is_renamed(field).then(|| field.name().to_lower_camel_case())
}

fn declarations(message: &MessageDescriptor) -> String {
    let (name, constant) = (message.name(), message.name().to_shouty_snake_case());
    let [mut fields, mut json, mut decoded, mut names] = [const { String::new() }; 4];
    let [mut standard_fields, mut aliases, mut copies] = [const { String::new() }; 3];
    for field in message.fields() {
        let (wire, standard, form) = (field.name(), standard_name(&field), Form::of(&field));
        let (about, own) = (doc(&description(&field), "  "), wire.to_lower_camel_case());
        let declared = format!("{about}  {standard}: {};\n", form.own);
        standard_fields += &declared;
        json += &format!("  {wire}?: {};\n", form.json);
        decoded += &format!("    {own}: {},\n", form.decoded);
        names += &format!("  {standard}: {wire:?},\n");
        if standard == own {
            fields += &declared;
            continue;
        }
        names += &format!("  {own}: {wire:?},\n");
        if SETTINGS.contains(&form.own.as_str()) {
            fields += &format!("{about}  readonly {standard}?: Standard{};\n", form.own);
            let inner = form.own.to_shouty_snake_case();
            copies +=
                &format!("  {standard}: standardCopy({own:?}, () => {inner}_EARLIER_NAMES),\n");
        } else {
            fields += &format!("{about}  {standard}?: {};\n", form.own);
            aliases += &format!("  {standard}: {own:?},\n");
        }
        fields += &format!(
            "  /** @deprecated Use `{standard}`. */\n  {own}: {};\n",
            form.own
        );
    }
    let about = doc(&comment(message.parent_file(), message.path()), "");
    let mut code = format!(
        "\n{about}export interface {name} {{\n{fields}}}\n\nexport interface {name}Json {{\n{json}}}\n"
    );
    if SETTINGS.contains(&name) {
        code += &format!("\n{about}export interface Standard{name} {{\n{standard_fields}}}\n");
    }
    if !aliases.is_empty() {
        code += &format!("\nexport const {constant}_EARLIER_NAMES = {{\n{aliases}}} as const;\n");
        copies += &format!("  ...aliases({constant}_EARLIER_NAMES),\n");
    }
    let mut result = "decoded".to_owned();
    if !copies.is_empty() {
        code += &format!("\nexport const {constant}_ALIASES = {{\n{copies}}};\n");
        result = format!("Object.defineProperties(decoded, {constant}_ALIASES)");
    }
    code += &format!(
        "
export function decode{name}(json: {name}Json): {name} {{
  const decoded: {name} = {{
{decoded}  }};
  return {result};
}}
"
    );
    if SENT.contains(&name) {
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
    /// A field that an older store omits gets its default.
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
