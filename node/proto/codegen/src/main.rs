//! Regenerates all code derived from the `.proto` files: `cargo xtask generate`.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    for (path, content) in protogen::files()? {
        std::fs::write(path, content)?;
    }
    Ok(())
}
