//! Tests `taskstore record`.

use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

use raft::loopback::own_address;
use taskstore_wire::ports::Ports;

use crate::support::{Store, run};

#[test]
fn values_round_trip_unchanged() {
    let store = Store::start();
    for value in ["products-v2", "two\nlines\n", "-5", "--- yaml", ""] {
        store.done(&["record", "put", "k", value]);
        assert_eq!(store.done(&["record", "get", "k"]), value);
    }
    store.done(&["record", "put", "--", "k", "--json"]);
    assert_eq!(store.done(&["record", "get", "k"]), "--json");

    let bytes = b"\x89PNG\r\n\0\xff";
    let file = store.dir.path().join("value");
    std::fs::write(&file, bytes).unwrap();
    store.done(&["record", "put", "file", "--file", file.to_str().unwrap()]);
    let mut put = store
        .command(&["record", "put", "input", "--file", "-"])
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    put.stdin.take().unwrap().write_all(bytes).unwrap();
    assert!(put.wait().unwrap().success());
    for key in ["file", "input"] {
        let get = store.command(&["record", "get", key]).output().unwrap();
        assert_eq!(get.stdout, bytes, "{key}");
    }
}

#[test]
fn a_script_can_tell_an_unmet_condition_from_an_error() {
    let store = Store::start();
    let put = |more: &[&str]| store.run(&[&["record", "put", "k"], more].concat());
    assert_eq!(put(&["a", "--if-absent"]).code, Some(0));
    let exists = put(&["b", "--if-absent"]);
    assert_eq!((exists.code, exists.out.as_str()), (Some(1), ""));
    assert!(
        exists.err.starts_with("not put: k  a  revision "),
        "{exists:?}"
    );

    let record = store.run(&["record", "get", "k", "--json"]).json();
    let revision = record["revision"].as_str().unwrap();
    assert_eq!(put(&["b", "--if-revision", revision]).code, Some(0));
    assert_eq!(put(&["c", "--if-revision", revision]).code, Some(1));
    assert_eq!(store.done(&["record", "get", "k"]), "b");
    let delete = ["record", "delete", "k", "--if-revision", revision];
    assert_eq!(store.run(&delete).code, Some(1));

    store.done(&["record", "delete", "k"]);
    let absent = store.run(&["record", "get", "k"]);
    assert_eq!((absent.code, absent.out.as_str()), (Some(1), ""));
    assert_eq!(absent.err, "record default/k not found\n");
    assert_eq!(store.run(&["record", "put", "k"]).code, Some(2));
    assert_eq!(store.run(&["record", "put", "$k", "a"]).code, Some(2));
    let locked = store.run(&["record", "delete", "k", "--if-locked"]);
    assert!(locked.err.contains("under `taskstore lock`"), "{locked:?}");
    let nobody = format!("{}:{}", own_address(), Ports::default().client);
    assert_eq!(run(&nobody, &["record", "get", "k"]).code, Some(2));
}

#[test]
fn a_list_has_all_pages_in_the_order_of_the_keys() {
    let store = Store::start();
    let large = "x".repeat(200_000);
    let file = store.dir.path().join("large");
    std::fs::write(&file, &large).unwrap();
    // The values do not fit into one response.
    for number in 0..30 {
        let key = format!("all/{number:02}");
        store.done(&["record", "put", &key, "--file", file.to_str().unwrap()]);
    }
    store.done(&["record", "put", "other", "a"]);
    let keys = |arguments: &[&str]| {
        let listed = store.done(&[&["record", "list"], arguments].concat());
        let keys = listed.lines().map(|line| line.split(' ').next().unwrap());
        keys.map(str::to_owned).collect::<Vec<_>>()
    };
    let mut all: Vec<String> = (0..30).map(|number| format!("all/{number:02}")).collect();
    assert_eq!(keys(&["all/"]), all);
    all.reverse();
    assert_eq!(keys(&["all/", "--descending"]), all);
    assert_eq!(keys(&[]).len(), 31);
    let none = store.run(&["record", "list", "none/"]);
    assert_eq!((none.code, none.out.as_str()), (Some(0), ""));
    assert_eq!(none.err, "no records in default/none/\n");
}

#[test]
fn a_watch_lists_the_records_and_then_streams_changes() {
    let store = Store::start();
    store.done(&["record", "put", "session/1", "ada"]);
    let mut watch = store
        .command(&["record", "watch", "session/"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    let mut next = || lines.next().unwrap().unwrap();
    assert!(next().starts_with("session/1  ada  revision "));
    store.done(&["record", "put", "other", "a"]);
    store.done(&["record", "put", "session/2", "eve", "--ttl", "1s"]);
    assert!(next().starts_with("session/2  eve  revision "));
    assert!(
        next().starts_with("session/2  deleted, revision "),
        "the TTL expires"
    );
    store.done(&["record", "delete", "session/1"]);
    assert!(next().starts_with("session/1  deleted, revision "));
    watch.kill().unwrap();
    watch.wait().unwrap();
}
