//! Tests that `taskstore backup` honors the standard AWS environment variables and config files.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use axum::extract::Query;
use axum::routing::{get, post};
use http::{HeaderMap, StatusCode};
use raft::certs::Authority;
use raft::loopback::own_address;
use tokio::net::TcpListener;
use tokio::task::spawn_blocking;

use crate::azure::encrypted;
use crate::support::{Output, TASKSTORE};

/// The token that a kubelet gives a pod to prove its identity.
const POD_TOKEN: &str = "token-of-the-pod";
const SESSION: &str = "session-of-the-role";
/// A time that these tests do not outlive.
const EXPIRATION: &str = "2100-01-01T00:00:00Z";

/// Starts a mock STS that exchanges the pod's token for credentials. Returns its URL.
async fn identity_provider(authority: &Authority) -> String {
    let (listener, url) = encrypted(authority).await;
    let exchange = async |Query(query): Query<BTreeMap<String, String>>| {
        let is_known = query["WebIdentityToken"] == POD_TOKEN && query["RoleArn"] == "arn:role";
        match is_known {
            true => Ok(format!(
                "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>\
                 <SessionToken>{SESSION}</SessionToken><SecretAccessKey>s</SecretAccessKey>\
                 <Expiration>{EXPIRATION}</Expiration><AccessKeyId>id</AccessKeyId></Credentials>\
                 </AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
            )),
            false => Err((
                StatusCode::BAD_REQUEST,
                "<ErrorResponse xmlns=\"https://sts.amazonaws.com/doc/2011-06-15/\"><Error>\
                 <Type>Sender</Type><Code>InvalidIdentityToken</Code><Message>Not a pod.</Message>\
                 </Error></ErrorResponse>",
            )),
        }
    };
    let app = axum::Router::new().route("/", post(exchange));
    tokio::spawn(axum::serve(listener, app).into_future());
    url
}

/// Starts a mock S3 with an empty bucket, which requires the role and the region. Returns its URL.
async fn store() -> String {
    let listener = TcpListener::bind((own_address(), 0)).await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let list = async |headers: HeaderMap| {
        let signed = headers["authorization"].to_str().unwrap();
        let is_role = headers
            .get("x-amz-security-token")
            .is_some_and(|it| it == SESSION);
        match is_role && signed.contains("/eu-north-1/s3/") {
            true => Ok("<ListBucketResult></ListBucketResult>"),
            false => Err(StatusCode::FORBIDDEN),
        }
    };
    let app = axum::Router::new().route("/backups", get(list));
    tokio::spawn(axum::serve(listener, app).into_future());
    url
}

/// Lists the bucket with these variables and no others.
async fn list(home: &Path, variables: &[(&str, &str)]) -> Output {
    let mut command = Command::new(TASKSTORE);
    command
        .args(["backup", "--url", "s3://backups", "list", "--json"])
        .env_clear()
        .env("HOME", home)
        .envs(variables.iter().copied());
    let run = spawn_blocking(move || Output::of(&mut command));
    run.await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_standard_aws_variables_configure_the_bucket() {
    let home = tempfile::tempdir().unwrap();
    let written = |name: &str, text: &str| {
        let path = home.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    };
    let authority = Authority::new("identities").unwrap();
    let (identities, store) = (identity_provider(&authority).await, store().await);
    let ca = written("ca.crt", &authority.ca_pem());
    let token = written("token", POD_TOKEN);
    let by_identity = [
        ("AWS_ROLE_ARN", "arn:role"),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", &*token),
        ("AWS_ENDPOINT_URL_STS", &*identities),
        ("AWS_ENDPOINT_URL_S3", &*store),
        ("AWS_CA_BUNDLE", &*ca),
        ("AWS_REGION", "eu-north-1"),
    ];
    assert_eq!(list(home.path(), &by_identity).await.ok(), "[]\n");
    let by_key = [
        ("AWS_ACCESS_KEY_ID", "id"),
        ("AWS_SECRET_ACCESS_KEY", "s"),
        ("AWS_SESSION_TOKEN", SESSION),
        ("AWS_ENDPOINT_URL", &*store),
        ("AWS_DEFAULT_REGION", "eu-north-1"),
    ];
    assert_eq!(list(home.path(), &by_key).await.ok(), "[]\n");

    // `aws configure` writes these files.
    let dir = home.path().join(".aws");
    std::fs::create_dir(&dir).unwrap();
    let credentials = format!(
        "[default]\naws_access_key_id = id\naws_secret_access_key = s\naws_session_token = {SESSION}\n"
    );
    std::fs::write(dir.join("credentials"), credentials).unwrap();
    let config = format!("[default]\nregion = eu-north-1\nendpoint_url = {store}\n");
    std::fs::write(dir.join("config"), config).unwrap();
    assert_eq!(list(home.path(), &[]).await.ok(), "[]\n");

    std::fs::write(&token, "token-of-another-pod").unwrap();
    let rejected = list(home.path(), &by_identity).await;
    rejected.assert_failed("credentials are not accepted: InvalidIdentityToken: Not a pod.");
}
