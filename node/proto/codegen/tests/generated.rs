//! Checks that the committed code of the protocol matches the `.proto` files.

#[test]
fn the_committed_code_is_what_the_protocol_gives() {
    for (path, content) in protogen::files().unwrap() {
        assert!(
            std::fs::read(&path).is_ok_and(|committed| committed == content),
            "{} is out of date: cargo program --bin protogen",
            path.display()
        );
    }
}
