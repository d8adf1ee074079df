//! Compares this checkout with the baseline: the protobuf wire format, the `crds`, the examples of its `manual`, and
//! its `clients`.

mod clients;
mod crds;
mod driver;
mod manual;

use crate::build::cargo::workspace;
use crate::build::{baseline, tools};
use crate::process::{output, program};
use anyhow::{Context, Result};
pub use clients::check as check_clients;
pub use manual::check as check_manual;
use std::fs;
use std::path::Path;

const PROTOS: &str = "node/proto";
/// The names of messages are not on the wire, but buf compares them. So it gets the baseline's under today's names.
const RENAMED: [(&str, &str); 2] = [
    ("QueueRules", "QueueSettings"),
    ("GroupLimits", "GroupSettings"),
];

pub async fn check() -> Result<()> {
    let old = baseline::source().await?;
    protobuf(&old)
        .await
        .context("the wire format has changed")?;
    crds::compare(&old).context("the CRDs have changed")
}

async fn protobuf(old: &Path) -> Result<()> {
    let copy = tempfile::tempdir()?;
    output(
        program("cp", ["-rT"])
            .arg(old.join(PROTOS))
            .arg(copy.path()),
    )
    .await?;
    for file in fs::read_dir(copy.path().join("taskstore/v1"))? {
        let file = file?.path();
        let rename = |text: String, &(old, new): &(&str, &str)| text.replace(old, new);
        fs::write(
            &file,
            RENAMED.iter().fold(fs::read_to_string(&file)?, rename),
        )?;
    }
    let config = r#"--config={"version": "v2", "breaking": {"use": ["WIRE"]}}"#;
    let mut buf = program(tools::buf().await?, ["breaking", config, "--against"]);
    buf.arg(copy.path()).current_dir(workspace().join(PROTOS));
    output(&mut buf).await.map(drop)
}
