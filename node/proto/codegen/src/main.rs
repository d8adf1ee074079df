//! Regenerates all code derived from the `.proto` files: `cargo xtask generate`.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    for (path, content) in protogen::files()? {
        // A new modification time would rebuild every crate.
        if std::fs::read(&path).ok().as_ref() != Some(&content) {
            std::fs::write(path, content)?;
        }
    }
    Ok(())
}
