//! Certificates that libpq accepts, although they break the rules of the web.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::support::{Postgres, stdout};

const HBA: &str = "host all postgres all trust\nhostssl all db.test all cert\n";

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn self_signed_version_1_and_common_name_certificates_work() {
    let mut postgres = Postgres::start().await;
    postgres.sql(r#"CREATE USER "db.test" SUPERUSER"#).await;
    let dir = tempfile::tempdir().unwrap();
    issue_all(dir.path());
    let read = |name| fs::read_to_string(dir.path().join(name)).unwrap();
    let file = |name| dir.path().join(name).display().to_string();
    postgres.write("server.key", &read("key"));
    postgres.write("root.crt", &read("ca"));
    postgres.write("pg_hba.conf", HBA);
    #[rustfmt::skip]
    let cases = [
        ("v1", "ca", "TLSv1.2", ""),
        ("v1", "ca", "TLSv1.3", ""),
        ("self-signed", "self-signed", "TLSv1.3", ""),
        ("common-name", "ca", "TLSv1.3", ""),
        ("other-name", "ca", "TLSv1.3", "not valid for name"),
        ("expired", "ca", "TLSv1.3", "xpired"),
    ];
    for (certificate, root, version, problem) in cases {
        postgres.write("server.crt", &read(certificate));
        let settings = format!(
            "ssl = on\nssl_ca_file = 'root.crt'\nssl_max_protocol_version = '{version}'\nfsync = off\n"
        );
        postgres.write("postgresql.auto.conf", &settings);
        postgres.restart().await;
        let check = |host, query: &str, problem| {
            let query = format!("sslcert={}&sslkey={}&{query}", file("v1"), file("key"));
            postgres.check_url(&postgres.url_for("db.test", host, &query), &[], problem);
        };
        let trusting = |root| format!("sslmode=verify-full&sslrootcert={}", file(root));
        check("wrong.test", "", "");
        check("db.test", &trusting(root), problem);
        check("wrong.test", &trusting(root), "invalid peer certificate");
        check("db.test", &trusting("other-ca"), "invalid peer certificate");
        check(
            "db.test",
            &trusting("constrained-ca"),
            "invalid peer certificate",
        );
        check("db.test", "sslmode=verify-full", "invalid peer certificate");
    }
}

fn issue_all(dir: &Path) {
    const SCRIPT: &str = r#"
        for key in key ca.key other.key; do openssl ecparam -genkey -noout -name prime256v1 -out $key; done
        openssl req -x509 -subj /CN=db.test -key key -out self-signed
        openssl req -x509 -subj /CN=ca -key ca.key -out ca
        openssl req -x509 -subj /CN=ca -key other.key -out other-ca
        openssl req -x509 -subj /CN=ca -key ca.key -out constrained-ca -addext 'nameConstraints=permitted;DNS:x.test'
        openssl req -new -subj /CN=db.test -key key -out request
        sign() { openssl x509 -req -in request -CA ca -CAkey ca.key "$@"; }
        sign -out common-name -extfile <(echo basicConstraints=CA:false)
        sign -out other-name -extfile <(echo subjectAltName=DNS:other.test)
        if openssl req -help 2>&1 | grep -q x509v1; then
            # Since OpenSSL 3.2, version 1 is not the default.
            openssl req -x509v1 -config /dev/null -in request -CA ca -CAkey ca.key -out v1
        else
            sign -out v1
        fi
        openssl x509 -in v1 -text | grep -q 'Version: 1'
        sign -out expired -days -1 || sign -out expired -not_before 20200101000000Z -not_after 20200102000000Z"#;
    stdout(Command::new("bash").args(["-ec", SCRIPT]).current_dir(dir));
}
