//! Tests authorization in a three-member store, with ServiceAccount tokens signed as by an API server.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::POLL_INTERVAL;
use raft::certs::Authority;
use serde_json::json;
use server::auth::signer::Signer;
use service::clock::now_ms;
use taskstore_api::{CallError, Identity, Pem, TaskStoreClient, Trust, v1};

use crate::support::{Cluster, claim, claim_one, complete, create};

const ISSUER: &str = "https://kubernetes.default.svc";
const AUDIENCE: &str = "https://demo.shop.svc";

/// Signs ServiceAccount tokens and writes them to a directory.
struct Issuer {
    signer: Signer,
    dir: PathBuf,
}

impl Issuer {
    fn new(dir: &Path) -> Issuer {
        Issuer {
            signer: Signer::new("k"),
            dir: dir.to_path_buf(),
        }
    }

    fn access(&self, rules: Vec<v1::AccessRule>) -> v1::Access {
        v1::Access {
            rules,
            audiences: vec![AUDIENCE.into()],
            issuer: Some(v1::Issuer {
                url: ISSUER.into(),
                keys: self.signer.keys(),
            }),
            ..Default::default()
        }
    }

    /// Writes a token that expires after `seconds`, and returns its file.
    fn mount(&self, account: &str, seconds: i64) -> PathBuf {
        let now = (now_ms() / 1_000) as i64;
        let token = self.signer.sign(&json!({
            "iss": ISSUER, "aud": [AUDIENCE], "iat": now - 600, "exp": now + seconds,
            "sub": format!("system:serviceaccount:shop:{account}"),
        }));
        let file = self.dir.join(account);
        fs::write(&file, token + "\n").unwrap();
        file
    }
}

fn rule(account: &str, may: &[&str], queue: &str) -> v1::AccessRule {
    v1::AccessRule {
        to: vec![v1::AccessCaller {
            service_account: account.into(),
            namespace: "shop".into(),
            ..Default::default()
        }],
        may: may.iter().map(|right| (*right).into()).collect(),
        queues: vec![queue.into()],
        namespaces: vec!["shop".into()],
        ..Default::default()
    }
}

async fn set(cluster: &Cluster, issuer: &Issuer, rules: Vec<v1::AccessRule>) {
    let (leader, access) = (cluster.leader().await, issuer.access(rules));
    cluster.set_access(leader, Some(access)).await.unwrap();
}

fn reason<T: std::fmt::Debug>(response: Result<T, CallError>) -> String {
    response.unwrap_err().reason().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn access_rules_take_effect_without_a_restart() {
    let cluster = Cluster::serving(3).await;
    let issuer = Issuer::new(cluster.dir.path());
    let anonymous = cluster.client(&[0]);
    anonymous.create(create("open")).await.unwrap();
    let long_poll = tokio::spawn({
        let elsewhere = v1::ClaimRequest {
            queues: vec!["none".into()],
            ..claim(50_000)
        };
        let anonymous = anonymous.clone();
        async move { anonymous.claim(elsewhere).await }
    });

    let web = rule("web", &["Create", "Read"], "mail");
    let mailer = rule("mailer", &["Work"], "mail");
    set(&cluster, &issuer, vec![web.clone(), mailer]).await;
    until_rules_hold(&cluster, 0).await;
    assert_eq!(
        reason(anonymous.create(create("late")).await),
        "TOKEN_MISSING"
    );
    assert_eq!(reason(long_poll.await.unwrap()), "TOKEN_MISSING");

    let of = |account: &str, member: usize| -> TaskStoreClient {
        cluster
            .client(&[member])
            .with_token_file(issuer.mount(account, 600))
    };
    for member in 0..3 {
        until_rules_hold(&cluster, member).await;
        let (web, mailer, other) = (of("web", member), of("mailer", member), of("other", member));
        let id = format!("task-{member}");
        web.create(create(&id)).await.unwrap();
        assert_eq!(reason(web.claim(claim(0)).await), "NOT_ALLOWED");
        assert_eq!(reason(mailer.create(create("x")).await), "NOT_ALLOWED");
        assert_eq!(reason(other.create(create("x")).await), "NOT_ALLOWED");
        let done = complete(claim_one(&mailer).await);
        // A reader who sees the token of a lease may still not settle.
        assert_eq!(reason(web.complete(done.clone()).await), "NOT_ALLOWED");
        mailer.complete(done).await.unwrap();
    }

    let mailer = of("mailer", 1);
    while !mailer.claim(claim(0)).await.unwrap().tasks.is_empty() {}
    let waiting = tokio::spawn({
        let mailer = mailer.clone();
        async move { mailer.claim(claim(50_000)).await }
    });
    cluster
        .until_metric(cluster.leader().await, "taskstore_waiters 1")
        .await;
    set(&cluster, &issuer, vec![web]).await;
    assert_eq!(reason(waiting.await.unwrap()), "NOT_ALLOWED");

    // An expired token is re-read from its file.
    let file = issuer.mount("web", -100);
    let web = cluster.client(&[2]).with_token_file(&file);
    assert_eq!(reason(web.create(create("late")).await), "TOKEN_EXPIRED");
    issuer.mount("web", 600);
    web.create(create("late")).await.unwrap();
}

/// Waits for the member's first denial: a follower applies the rules a moment after the leader.
async fn until_rules_hold(cluster: &Cluster, member: usize) {
    let anonymous = cluster.client(&[member]);
    let list = v1::ListMembersRequest {};
    while anonymous.list_members(list).await.is_ok() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_with_initial_rules_serves_nobody_before_they_apply() {
    let cluster = Cluster::blank(3);
    let issuer = Issuer::new(cluster.dir.path());
    for index in 0..3 {
        let access = issuer.access(vec![rule("web", &["Create"], "mail")]);
        cluster.set_access(index, Some(access)).await.unwrap();
    }
    cluster.bootstrap().await.unwrap();
    for index in 0..3 {
        let anonymous = cluster.client(&[index]);
        assert_eq!(reason(anonymous.create(create("x")).await), "TOKEN_MISSING");
    }
    let web = cluster
        .client(&[0])
        .with_token_file(issuer.mount("web", 600));
    web.create(create("x")).await.unwrap();
}

/// A founder that restarts loses the initial rules, and adopted volumes may have none.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_requires_rules_serves_nobody_without_them() {
    let mut cluster = Cluster::without_members("requires-rules");
    cluster.arguments = vec![
        "--require-rules".into(),
        "--token-secret=shop/demo-credentials".into(),
    ];
    cluster.add_founders(1).unwrap();
    cluster.bootstrap().await.unwrap();
    let anonymous = cluster.client(&[0]);
    let impatient = anonymous.clone().with_deadline(Duration::from_secs(1));
    let error = impatient.create(create("x")).await.unwrap_err().to_string();
    assert!(error.contains("access rules are not set yet"), "{error}");

    let issuer = Issuer::new(cluster.dir.path());
    let mut default = rule("web", &["Create"], "mail");
    set(&cluster, &issuer, vec![default.clone()]).await;
    let error = anonymous.create(create("x")).await.unwrap_err().to_string();
    assert!(
        !error.contains("demo-credentials"),
        "no rule names its token: {error}"
    );
    default.to.push(v1::AccessCaller {
        token: "default-app".into(),
        ..Default::default()
    });
    set(&cluster, &issuer, vec![default]).await;
    let error = anonymous.create(create("x")).await.unwrap_err().to_string();
    assert!(
        error.contains("get secret demo-credentials --namespace shop"),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_continues_with_a_new_token() {
    let cluster = Cluster::serving(1).await;
    let issuer = Issuer::new(cluster.dir.path());
    let rules = vec![
        rule("web", &["Create"], "mail"),
        rule("mailer", &["Work"], "mail"),
    ];
    set(&cluster, &issuer, rules).await;
    let file = issuer.mount("mailer", 600);
    let client = cluster.client(&[0]).with_token_file(&file);
    let waiting = tokio::spawn({
        let client = client.clone();
        async move { client.claim(claim(50_000)).await }
    });
    cluster.until_metric(0, "taskstore_waiters 1").await;
    fs::copy(issuer.mount("web", 600), &file).unwrap();
    while let Err(rejected) = client.create(create("new")).await {
        assert_eq!(rejected.reason(), "NOT_ALLOWED");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    // The claim was made with the token from before, on the same connection.
    assert_eq!(waiting.await.unwrap().unwrap().tasks.len(), 1);
    cluster.until_metric(0, "taskstore_connections 1").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn callers_authenticate_with_a_certificate_or_a_revocable_token() {
    let mut cluster = Cluster::blank(1);
    let tokens = cluster.dir.path().join("tokens");
    let clients = Authority::new("apps").unwrap();
    let clients_ca = cluster.dir.path().join("apps.crt");
    fs::write(&clients_ca, clients.ca_pem()).unwrap();
    cluster.kill(0);
    let more = [
        format!("--tokens-dir={}", tokens.display()),
        format!("--clients-ca-file={}", clients_ca.display()),
    ];
    cluster.start_with(0, &more);
    cluster.bootstrap().await.unwrap();
    let caller = |caller| v1::AccessRule {
        to: vec![caller],
        ..rule("", &["Create"], "mail")
    };
    // The common name of all certificates that this authority signs.
    let by_certificate = v1::AccessCaller {
        certificate: "taskstore".into(),
        ..Default::default()
    };
    let by_token = v1::AccessCaller {
        token: "on-call".into(),
        ..Default::default()
    };
    let issuer = Issuer::new(cluster.dir.path());
    set(
        &cluster,
        &issuer,
        vec![caller(by_certificate), caller(by_token)],
    )
    .await;
    until_rules_hold(&cluster, 0).await;

    let issued = clients.issue(vec!["mailer".into()]).unwrap();
    let mut endpoints = cluster.endpoints(&[0]);
    if let Trust::Tls { identity, .. } = &mut endpoints.trust {
        *identity = Some(Identity {
            certificate: Pem::Text(issued.certificate_pem),
            key: Pem::Text(issued.key_pem),
        });
    }
    let known = TaskStoreClient::connect(&endpoints).unwrap();
    known.create(create("a")).await.unwrap();
    let rejected = known.claim(claim(0)).await.unwrap_err();
    let expected =
        "certificate taskstore lacks the Work permission on queue mail in namespace shop";
    assert!(rejected.message.contains(expected), "{rejected:?}");

    let token_file = cluster.dir.path().join("shown");
    fs::write(&token_file, "on-call".repeat(5)).unwrap();
    let on_call = cluster.client(&[0]).with_token_file(&token_file);
    assert_eq!(reason(on_call.create(create("b")).await), "TOKEN_INVALID");
    // The member notices a Secret that appears after its start, and notices its removal.
    fs::create_dir(&tokens).unwrap();
    fs::copy(&token_file, tokens.join("on-call")).unwrap();
    while on_call.create(create("b")).await.is_err() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    // If a caller presents both, the token takes precedence.
    let both = known.with_token_file(&token_file);
    let rejected = both.claim(claim(0)).await.unwrap_err();
    assert!(
        rejected.message.contains("token on-call lacks"),
        "{rejected:?}"
    );
    fs::remove_dir_all(&tokens).unwrap();
    while on_call.create(create("b")).await.is_ok() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    assert_eq!(reason(on_call.create(create("b")).await), "TOKEN_INVALID");
}
