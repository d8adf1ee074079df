//! Writes the CRDs and their reference page: `cargo xtask generate`.

use std::path::Path;

fn main() -> std::io::Result<()> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let chart = root.join("charts/taskstore-crds/templates");
    for definition in crds::schema::definitions() {
        std::fs::write(chart.join(definition.file), definition.yaml())?;
    }
    std::fs::write(root.join("docs/crds.md"), crds::reference::markdown())
}
