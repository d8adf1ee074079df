//! Generates `docs/settings.md`: the settings and fields whose standard name differs from their name in the API.

use protox::prost_reflect::{DescriptorPool, FieldDescriptor};

use crate::{HEADER, go, names, python, typescript};

const INTRODUCTION: &str = "\
A setting has one name, which each language spells in its own way:

- CLI: `--rate-period 1m`
- Manifests: `ratePeriod: 1m`
- Python: `rate_period=60`, or a `timedelta`
- TypeScript: `ratePeriodMs: 60_000`
- Go: `RatePeriod: time.Minute`
- HTTP requests: `\"rate_period_ms\": 60000`

HTTP responses, gRPC and Rust use the API's field names, which differ for those in the table. Earlier names still work,
but giving both names of a setting is an error.

| Name | API field | Earlier in Python | Earlier in TypeScript | Earlier in Go |
|---|---|---|---|---|
";
/// Names that only the clients have changed.
const OTHER_ROWS: [&str; 4] = [
    "| `delay`, `not_before` | `not_before_ms` | `start` |  |  |\n",
    "| `task`, of a schedule | `task` | `options` |  |  |\n",
    "| `maxBlockedMs` |  |  | `blockedMaxMs` |  |\n",
    "| `ConfigureQueue`, `ConfigureGroup` |  |  |  | `SetQueue`, `SetGroup` |\n",
];
const NOTES: &str = "
A returned object stores each value under its earlier name, so that is what `dataclasses.asdict`, a spread and
`JSON.stringify` show. The `settings` of a queue or group have only today's names. In Go, its method `Config` returns
them. Editors and type checkers show earlier names as deprecated, except that Python's keyword arguments and dictionary
keys say so only in their docstrings.
";
/// Fields that are an option or attribute in no client, or only in some.
const NOT_IN_PYTHON: [&str; 2] = ["bytes_max", "has_rules"];
const NOT_IN_TYPESCRIPT: [&str; 1] = ["bytes_max"];

pub fn page(pool: &DescriptorPool) -> String {
    let mut rows: Vec<String> = names::renamed(pool).map(|field| row(&field)).collect();
    rows.extend(OTHER_ROWS.map(str::to_owned));
    rows.sort_by_key(|row| row.to_lowercase().replace('`', ""));
    let rows = rows.concat();
    format!("# Names of settings\n\n<!-- {HEADER} -->\n\n{INTRODUCTION}{rows}{NOTES}")
}

fn row(field: &FieldDescriptor) -> String {
    let cells = [
        Some(names::without_unit(&names::standard(field))),
        Some(field.name().to_owned()),
        python::earlier_name(field).filter(|_| !NOT_IN_PYTHON.contains(&field.name())),
        typescript::earlier_name(field).filter(|_| !NOT_IN_TYPESCRIPT.contains(&field.name())),
        go::earlier_name(field).map(str::to_owned),
    ];
    let cells = cells.map(|name| name.map(|name| format!("`{name}`")).unwrap_or_default());
    format!("| {} |\n", cells.join(" | "))
}
