//! Renders the CycloneDX SBOM of the released binaries.

use crate::build::cargo::NODE;
use crate::release::VERSION;
use crate::release::components::{Components, Crate, Glibc, Library};
use serde_json::{Value, json};

pub const FILE: &str = "sbom.cdx.json";

pub fn render(components: &Components) -> String {
    let mut list: Vec<Value> = components.crates.iter().map(of_crate).collect();
    list.push(of_rust(&components.rust_version));
    list.extend(components.glibc.iter().map(of_glibc));
    list.extend(components.from_zig.iter().map(of_library));
    let sbom = json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "metadata": {"component": {"type": "application", "name": NODE, "version": VERSION}},
        "components": list,
    });
    format!("{sbom:#}\n")
}

fn of_crate(one: &Crate) -> Value {
    let purl = format!("pkg:cargo/{}@{}", one.name, escaped(&one.version));
    library(&one.name, &one.version, &purl, one.license().as_deref())
}

fn of_rust(version: &str) -> Value {
    let purl = format!("pkg:generic/rust-std@{version}");
    let mut component = library("rust-std", version, &purl, Some("MIT OR Apache-2.0"));
    component["cpe"] = cpe("rust-lang:rust", version);
    component
}

fn of_glibc(glibc: &Glibc) -> Value {
    let (version, purl) = match &glibc.package {
        Some(package) => {
            let (name, release) = (&package.distribution, &package.release);
            let version = escaped(&package.version);
            let purl =
                format!("pkg:deb/{name}/glibc@{version}?arch=source&distro={name}-{release}");
            (&package.version, purl)
        }
        None => (
            &glibc.version,
            format!("pkg:generic/glibc@{}", glibc.version),
        ),
    };
    let mut component = library("glibc", version, &purl, Some("LGPL-2.1-or-later"));
    component["cpe"] = cpe("gnu:glibc", &glibc.version);
    component
}

fn of_library(one: &Library) -> Value {
    let purl = format!("pkg:generic/{}@{}", one.name, one.version);
    let mut component = library(one.name, &one.version, &purl, Some(one.license));
    component["cpe"] = cpe(one.product, &one.version);
    component
}

fn library(name: &str, version: &str, purl: &str, license: Option<&str>) -> Value {
    let licenses = license.map(|expression| json!({"expression": expression}));
    json!({
        "type": "library",
        "bom-ref": purl,
        "name": name,
        "version": version,
        "purl": purl,
        "licenses": licenses.as_slice(),
    })
}

fn cpe(product: &str, version: &str) -> Value {
    format!("cpe:2.3:a:{product}:{version}:*:*:*:*:*:*:*").into()
}

/// Percent-encodes a version for a package URL.
fn escaped(version: &str) -> String {
    version.replace('+', "%2B")
}
