//! The credentials Secret is all that a client needs, in a pod or through the kubectl plugin.

use crate::build::cargo::{self, NODE, PLUGIN, workspace};
use crate::build::drivers;
use crate::cluster::store::{READY_TIMEOUT, Store};
use crate::process::{output, program};
use crate::tests::TestContext;
use crate::tests::support::pods::client_pod;
use anyhow::{Context, Result, ensure};
use crds::names;
use serde_json::{Value, json};
use std::process::Stdio;
use taskstore_api::v1;
use tokio::io::{AsyncBufReadExt, BufReader};

/// The pods run this machine's interpreters and drivers, so that no image has to be built for each language.
const HOST_DIRS: [&str; 7] = ["/bin", "/lib", "/lib64", "/usr", "/opt", "/root", "/home"];

pub async fn in_each_client(test: TestContext) -> Result<()> {
    test.allow_privileged_pods().await?;
    let store = test.ready_store("store", 1).await?;
    let client = store.client().await?.with_deadline(READY_TIMEOUT);
    let script = workspace()
        .join(drivers::SUITE)
        .join("drivers/python_driver.py");
    let python = (
        "PYTHON",
        vec!["python3".into(), script.display().to_string()],
    );
    for (name, driver) in drivers::built().await?.into_iter().chain([python]) {
        let name = name.to_lowercase();
        test.apply(&worker(&store, &name, &driver).await?.to_string())
            .await?;
        let task = v1::NewTask {
            id: name.clone(),
            payload: "1".into(),
            content_type: "application/json".into(),
            ..Default::default()
        };
        let create = v1::CreateRequest {
            namespace: "default".into(),
            queue: name.clone(),
            task: Some(task),
        };
        client.create(create).await?;
        let get = v1::GetRequest {
            namespace: "default".into(),
            id: name.clone(),
            wait_ms: 60_000,
            ..Default::default()
        };
        let state = client.call(get).await?.state();
        let log = test.kubectl(&["logs", &name]).await;
        ensure!(
            state == v1::TaskState::Completed,
            "{name}: {state:?}, {log:?}"
        );
    }
    Ok(())
}

/// Returns a pod whose conformance driver works on the queue `name`.
async fn worker(store: &Store, name: &str, driver: &[String]) -> Result<Value> {
    let secret = names::credentials_secret(&store.name);
    let mut pod = client_pod(
        name,
        &[],
        json!({"name": "store", "secret": {"secretName": secret}}),
    )
    .await?;
    let work = json!({
        "n": 1, "call": "work", "queue": name, "concurrency": 1, "lease_ms": 30_000, "grace_ms": 1_000,
        "scripts": {"": {}},
    });
    let shell = [
        "/bin/sh",
        "-c",
        r#"(echo "$0"; sleep 600) | "$@""#,
        &work.to_string(),
    ];
    let spec = &mut pod["spec"];
    spec["securityContext"] = json!({"runAsUser": 0});
    let container = &mut spec["containers"][0];
    container["command"] = json!(Vec::from_iter(
        shell.into_iter().chain(driver.iter().map(String::as_str))
    ));
    container["env"] = json!([
        {"name": "PATH", "value": std::env::var("PATH")?},
        {"name": "PYTHONPATH", "value": workspace().join("node/clients/python/src")},
        {"name": "TASKSTORE_NAMESPACE", "value": "default"},
        {"name": "DRIVER_DEADLINE_MS", "value": "60000"},
    ]);
    let own = [workspace().to_owned(), cargo::target_dir().await?];
    let dirs = HOST_DIRS.map(Into::into).into_iter().chain(own);
    for (index, dir) in dirs
        .filter(|it: &std::path::PathBuf| it.exists())
        .enumerate()
    {
        let name = format!("host-{index}");
        let mounts = spec["containers"][0]["volumeMounts"].as_array_mut();
        mounts
            .context("no mounts")?
            .push(json!({"name": name, "mountPath": dir, "readOnly": true}));
        let volumes = spec["volumes"].as_array_mut();
        volumes
            .context("no volumes")?
            .push(json!({"name": name, "hostPath": {"path": dir}}));
    }
    Ok(pod)
}

pub async fn through_the_plugin(test: TestContext) -> Result<()> {
    let store = test.ready_store("store", 3).await?;
    let binaries = cargo::compile(&[NODE, PLUGIN]).await?;
    let plugin = |action: &str| {
        let mut plugin = program(
            binaries.join(PLUGIN),
            [action, &store.name, "--namespace", &test.namespace],
        );
        plugin.env("KUBECONFIG", &test.cluster.kubeconfig);
        plugin
    };
    let create = [
        "task",
        "create",
        "mail",
        "--id=first",
        "--payload=classified",
    ];
    output(
        plugin("run")
            .arg("--")
            .arg(binaries.join(NODE))
            .args(create),
    )
    .await?;
    let status = plugin("run")
        .args(["--", "sh", "-c", "exit 7"])
        .status()
        .await?;
    ensure!(status.code() == Some(7), "{status}");

    let mut ui = plugin("ui")
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let mut lines = BufReader::new(ui.stdout.take().context("no output")?).lines();
    lines.next_line().await?;
    let link = lines.next_line().await?.context("no link")?;
    let (address, token) = link.split_once("/ui/#token=").context("no token")?;
    let task = format!("{address}/v1/namespaces/default/tasks/first");
    let get = async |token: &str, query: &str| {
        let header = format!("Authorization: Bearer {token}");
        output(&mut program(
            "curl",
            ["-sS", "-H", &header, &format!("{task}{query}")],
        ))
        .await
    };
    let monitor = store
        .credential("monitor-token")
        .await?
        .context("no token")?;
    // The link must outlast the member that it first led to.
    store.delete_pod(&store.leader().await?).await?;
    store.healed(3, READY_TIMEOUT).await?;
    for (token, query, expected) in [
        (token, "?view=FULL", "Y2xhc3NpZmllZA"),
        (&monitor, "?view=BASIC", "AVAILABLE"),
        (&monitor, "?view=FULL", "NOT_ALLOWED"),
        ("", "", "TOKEN_MISSING"),
    ] {
        let response = get(token, query).await?;
        ensure!(
            response.contains(expected),
            "{expected} is not in {response}"
        );
    }
    Ok(())
}
