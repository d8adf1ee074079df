//! Runs the manual's examples against a cluster with the operator. Each page gets its own namespace, with a cluster
//! `demo` unless the page creates one.

use super::TestContext;
use super::support::fixtures::small;
use crate::build::cargo::{self, NODE, PLUGIN, workspace};
use crate::build::python;
use crate::cluster::bucket;
use crate::cluster::store::READY_TIMEOUT;
use crate::docs::{Target, rewritten, script};
use crate::host;
use crate::process::{output, program, search_path};
use crate::release::images;
use anyhow::{Context, Result, ensure};
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

const STORE: &str = "demo";
/// Timeout of a page and its background jobs. The test's own timeout is longer, and would kill only bash.
const SECONDS_MAX: &str = "480";
const PROGRAMS: &[(&str, &str)] = &[("curl", "curl"), ("jq", "jq"), ("openssl", "openssl")];
const IMAGE: &str = "registry.example.com/team/taskstore:0.1.0";
/// The bucket that the pages name.
const BUCKET: &str = "s3://acme-backups/taskstore";
/// How the disaster recovery recipe starts, and what the test does first. The page must not invite readers to run this.
const RECIPE: &str = "lineage=$(";
const DISASTER: &str = "\
kubectl delete taskstoreclusters,taskstorebackups,taskstorerestores --all
kubectl delete pod,pvc,secret,configmap --selector taskstore.dev/cluster=demo --ignore-not-found
";

pub async fn readme(test: TestContext) -> Result<()> {
    run_page(&test, "README.md").await
}

pub async fn tutorial(test: TestContext) -> Result<()> {
    bucket::make().await?;
    run_page(&test, "docs/tutorial.md").await?;
    remove_backups(&test)
}

pub async fn installing(test: TestContext) -> Result<()> {
    run_page(&test, "docs/installing.md").await
}

pub async fn operating(test: TestContext) -> Result<()> {
    run_page(&test, "docs/operating.md").await
}

pub async fn backups(test: TestContext) -> Result<()> {
    bucket::make().await?;
    run_page(&test, "docs/backups.md").await?;
    let store = test.store(STORE).await?;
    let restored = store.get().await?.spec;
    let original: crds::TaskStoreCluster = serde_norway::from_str(&small(STORE, 3))?;
    ensure!(
        restored.restored_by.is_some()
            && restored.backup.is_some()
            && restored.storage == original.spec.storage,
        "after disaster recovery the spec is {restored:?}"
    );
    remove_backups(&test)
}

fn remove_backups(test: &TestContext) -> Result<()> {
    let dir = bucket::dir().join(&test.namespace);
    fs::remove_dir_all(&dir).with_context(|| format!("remove {}", dir.display()))
}

pub async fn standby(test: TestContext) -> Result<()> {
    bucket::make().await?;
    run_page(&test, "docs/standby.md").await
}

pub async fn scaling_out(test: TestContext) -> Result<()> {
    bucket::make().await?;
    run_page(&test, "docs/scaling-out.md").await
}

pub async fn gitops(test: TestContext) -> Result<()> {
    run_page(&test, "docs/gitops.md").await
}

pub async fn recovery(test: TestContext) -> Result<()> {
    run_page(&test, "docs/recovery.md").await
}

pub async fn access(test: TestContext) -> Result<()> {
    run_page(&test, "docs/access.md").await
}

pub async fn python(test: TestContext) -> Result<()> {
    run_page(&test, "docs/python.md").await
}

async fn run_page(test: &TestContext, page: &str) -> Result<()> {
    host::ensure_packages(PROGRAMS).await?;
    let text = fs::read_to_string(workspace().join(page)).with_context(|| page.to_owned())?;
    let commands = script(&text, Target::Cluster).with_context(|| page.to_owned())?;
    let mut commands = commands.with_context(|| format!("{page} has nothing to run"))?;
    if !makes_store(&commands) {
        test.apply(&small(STORE, 3)).await?;
        let store = test.store(STORE).await?;
        store.ready(3, READY_TIMEOUT).await?;
    }
    let dir = tempfile::tempdir()?;
    let at = dir.path();
    // The pages name files of the checkout.
    std::os::unix::fs::symlink(workspace().join("crds"), at.join("crds"))?;
    let kubeconfig = at.join("kubeconfig");
    write_kubeconfig(test, &kubeconfig).await?;
    let [port] = ports::reserve()?;
    if commands.contains(IMAGE) {
        commands = commands.replace(IMAGE, &images::product().await?.node.reference);
    }
    fs::write(at.join("page.sh"), on_this_machine(test, &commands, port)?)?;

    let path = path(test).await?;
    let mut bash = program("timeout", ["--kill-after=5", SECONDS_MAX, "bash", "-x"]);
    bash.arg("page.sh")
        .current_dir(at)
        .env("PATH", path)
        .env("KUBECONFIG", kubeconfig)
        .env("TASKSTORE_ENDPOINTS", format!("127.0.0.1:{port}"));
    if commands.contains(BUCKET) {
        bash.envs(bucket::credentials()?);
    }
    if commands.contains("python3 ") {
        python::tools().await?.add_python_path(&mut bash);
    }
    output(&mut bash).await.context(page.to_owned()).map(drop)
}

fn makes_store(commands: &str) -> bool {
    let made = ["kind: TaskStoreCluster\n", "crds/examples/cluster.yaml"];
    made.iter().any(|made| commands.contains(made))
}

/// Replaces port 7400, which may be taken on this machine, and the bucket, which is on the local S3 server.
fn on_this_machine(test: &TestContext, commands: &str, port: u16) -> Result<String> {
    let mut words = vec![
        ("/demo 7400", format!("/demo {port}:7400")),
        ("localhost:7400", format!("localhost:{port}")),
    ];
    if commands.contains(BUCKET) {
        let ca = serde_json::to_string(&bucket::ca_pem()?)?;
        let (pods, here) = (bucket::endpoint(), bucket::endpoint_here());
        let ca_file = bucket::ca_file();
        words.extend([
            (RECIPE, format!("{DISASTER}{RECIPE}")),
            (BUCKET, bucket::url(&test.namespace)),
            (
                "region: eu-central-1",
                format!("endpoint: {pods}\npathStyle: true\ncaBundle: {ca}"),
            ),
            (
                "taskstore backup ",
                format!(
                    "taskstore backup --endpoint={here} --path-style --ca-file={} ",
                    ca_file.display()
                ),
            ),
        ]);
    }
    Ok(rewritten(commands, &words))
}

/// Writes the kubeconfig of the cluster with the test's namespace as the default.
pub async fn write_kubeconfig(test: &TestContext, file: &Path) -> Result<()> {
    let whole = ["config", "view", "--raw", "--flatten"];
    fs::write(file, test.cluster.kubectl(&whole).await?)?;
    let file = format!("--kubeconfig={}", file.display());
    let namespace = format!("--namespace={}", test.namespace);
    let set = ["config", "set-context", "--current", &file, &namespace];
    test.cluster.kubectl(&set).await.map(drop)
}

/// Returns a PATH on which our own binaries and the kubectl of the cluster come first.
async fn path(test: &TestContext) -> Result<OsString> {
    let kubectl = test.cluster.kubectl_command(&[]);
    let kubectl = PathBuf::from(kubectl.as_std().get_program());
    let mut dirs = vec![cargo::compile(&[NODE, PLUGIN]).await?];
    dirs.extend(kubectl.parent().map(Path::to_path_buf));
    dirs.extend(std::env::split_paths(&search_path()));
    Ok(std::env::join_paths(dirs)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the path and text of each page.
    fn pages() -> Vec<(String, String)> {
        let listed = fs::read_dir(workspace().join("docs")).expect("there are pages");
        let names =
            listed.map(|page| format!("docs/{}", page.expect("listed").file_name().display()));
        let names = names
            .filter(|name| name.ends_with(".md"))
            .chain(["README.md".to_owned()]);
        let read = |name: String| {
            let text = fs::read_to_string(workspace().join(&name));
            (name, text.expect("a page is readable"))
        };
        names.map(read).collect()
    }

    #[test]
    fn every_page_with_cluster_examples_has_a_test() {
        let own = include_str!("docs.rs");
        for (name, text) in pages() {
            let runs = script(&text, Target::Cluster).expect("every block has its word");
            let test = format!("run_page(&test, \"{name}\")");
            assert_eq!(runs.is_some(), own.contains(&test), "{name}");
        }
    }

    /// `installed-from-a-clone` runs only those of the installation guide, because it needs the cluster to itself.
    #[test]
    fn the_tutorial_installs_with_the_commands_of_the_installation_guide() {
        let commands = |page: &str| {
            let text = fs::read_to_string(workspace().join(page)).expect("a page is readable");
            let (_, rest) = text.split_once("```sh registry\n").expect("a block");
            rest.split("```").next().map(str::to_owned)
        };
        assert_eq!(commands("docs/tutorial.md"), commands("docs/installing.md"));
    }

    /// Returns the first code block that could overwrite the spec of an existing store. A whole manifest is safe only
    /// with `kubectl create`, which fails if the store exists.
    fn overwriting_block(page: &str) -> Option<String> {
        let page = String::from_iter(page.lines().flat_map(|line| ["\n", line.trim_start()]));
        let blocks = Vec::from_iter(page.split("\n```").skip(1).step_by(2));
        let is_store = |text: &str| text.contains("\nkind: TaskStoreCluster\n");
        let names_store = |word: &str| {
            let written =
                |block: &&str| block.starts_with(&format!("yaml file {word}\n")) && is_store(block);
            let file = word
                .ends_with(".yaml")
                .then(|| fs::read_to_string(workspace().join(word)));
            blocks.iter().any(written) || matches!(file, Some(Ok(text)) if is_store(&text))
        };
        let overwrites = |at: &usize| {
            let (block, next) = (blocks[*at], blocks.get(at + 1).unwrap_or(&""));
            let is_created = !block.starts_with("yaml apply")
                && [block, next].concat().contains("kubectl create -f");
            let mut applies = block.lines().filter(|line| line.contains("kubectl apply"));
            (is_store(block) && !is_created)
                || applies.any(|line| is_store(block) || line.split(' ').any(names_store))
        };
        (0..blocks.len())
            .find(overwrites)
            .map(|at| blocks[at].to_owned())
    }

    #[test]
    fn no_example_overwrites_the_spec_of_an_existing_store() {
        let store = "kind: TaskStoreCluster\nspec: {}";
        let create = "```sh cluster\nkubectl create -f a.yaml\n```";
        for (page, is_safe) in [
            (format!("```yaml file a.yaml\n{store}\n```\n{create}"), true),
            (format!("```yaml\n{store}\n```"), false),
            (format!("```yaml apply\n{store}\n```\n{create}"), false),
            (
                format!("```sh cluster\nkubectl apply -f - <<END\n{store}\nEND\n```\n{create}"),
                false,
            ),
            (
                format!(
                    "```yaml file a.yaml\n{store}\n```\n{create}\n```sh dev\nkubectl apply -f a.yaml\n```"
                ),
                false,
            ),
            (
                "```sh cluster\nkubectl apply -f crds/examples/cluster.yaml\n```".into(),
                false,
            ),
        ] {
            assert_eq!(overwriting_block(&page).is_none(), is_safe, "{page}");
        }
        for (name, text) in pages() {
            let advice = "show only a `spec:` fragment, or use `kubectl create -f`";
            assert_eq!(overwriting_block(&text), None, "{name}: {advice}");
        }
    }
}
