//! Checks that the committed generated code matches the `.proto` files.

#[test]
fn generated_code_is_up_to_date() {
    for (path, content) in protogen::files().unwrap() {
        assert!(
            std::fs::read(&path).is_ok_and(|committed| committed == content),
            "{} is out of date: cargo xtask generate",
            path.display()
        );
    }
}
