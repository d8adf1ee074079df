//! Checks the behaviour that earlier programs rely on, in both ways to upgrade: the previous release's client tests
//! run against today's clients and store, and the clients of earlier releases against today's store.

use crate::build::baseline::{self, Baseline, LEVEL_7, LEVEL_8, LEVEL_9};
use crate::build::cargo::{NODE, compile, harness, workspace};
use crate::build::go::go;
use crate::build::python::{self, PACKAGE as PYTHON};
use crate::build::typescript::{self, PACKAGE as TYPESCRIPT, npm};
use crate::checks::conformance::SUITE;
use crate::checks::go::MODULE as GO;
use crate::checks::python::pytest;
use crate::host;
use crate::process::{output, program};
use crate::progress::step;
use anyhow::Result;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use tempfile::TempDir;
use tokio::process::Command;

pub const FULL_BATCH_SCRIPT: &str = "compat/full_batch.py";

const PYTHON_SAMPLE: [&str; 4] = [
    "tests/test_actions.py",
    "tests/test_compat.py",
    "tests/test_typed_queues.py",
    "tests/test_workflows.py",
];
/// These need more tools, and mostly test other projects. The `python` check runs today's.
const PYTHON_OMITTED: [&str; 4] = [
    "--ignore=tests/test_celery_suites.py",
    "--ignore=tests/test_celery_vs_redis.py",
    "--ignore=tests/test_django.py",
    "--ignore=tests/test_sqs_clients.py",
];
const CASES_SAMPLE: [&str; 3] = [
    "--clients=python",
    "cases/test_calls.py",
    "cases/test_workflows.py",
];

/// Today's files with workflow programs that use only the API of level 9.
const PYTHON_PROGRAMS: &str = "tests/test_compat_workflows.py";
const TYPESCRIPT_PROGRAMS: &str = "test/compat-workflows.test.ts";
const GO_PROGRAMS: &str = "compat_workflows_test.go";
/// It calls unexported functions, whose signatures may change. So today's version replaces it.
const GO_PRIVATE_TESTS: &str = "coalesce_test.go";
/// It compares private tables with the store's fields.
const PYTHON_PRIVATE_TESTS: &str = "test_protocol.py";
const GO_FIXTURE: &str = "devstore";

/// Test code that a new feature or Python has outdated: the file in `node/clients`, the text and its replacement.
const OUTDATED: [[&str; 3]; 4] = [
    // Python now warns about an error response that is not closed.
    [
        "python/tests/conftest.py",
        "except (urllib.error.URLError, OSError):",
        "except urllib.error.HTTPError as error:\n            error.close()\n            return False\n        except OSError:",
    ],
    // The text of a ForwardRef now names its owner.
    [
        "python/tests/test_exports.py",
        "str(annotation)",
        r#"str(getattr(annotation, "__forward_arg__", annotation))"#,
    ],
    // An earlier client does not call the operations that were added since.
    [
        "conformance/cases/test_calls.py",
        "called == offered",
        "called <= offered",
    ],
    // This was its example of an unknown option.
    [
        "python/tests/test_typed_queues.py",
        r#"{"delay": 1}"#,
        r#"{"unknown": 1}"#,
    ],
];

/// A sample has a few tests of the previous release.
pub async fn check(is_sample: bool) -> Result<()> {
    let [.., previous] = &baseline::ALL;
    let today = Today {
        node: compile(&[NODE]).await?.join(NODE),
        python: python::tools().await?,
        is_sample,
    };
    for release in [&LEVEL_7, &LEVEL_8, previous] {
        today.reject_half_a_batch(release).await?;
        if !is_sample || release.commit == previous.commit {
            let title = format!("The installed clients of {:.8}", release.commit);
            step(&title, today.serve_clients_of(release)).await?;
        }
    }
    let title = format!(
        "Workflow programs with the clients of {:.8}",
        LEVEL_9.commit
    );
    step(&title, today.run_programs_with(&LEVEL_9)).await?;
    let title = format!("The client tests of {:.8}", previous.commit);
    step(&title, today.run_tests_of(previous)).await
}

struct Today {
    node: PathBuf,
    python: python::Tools,
    is_sample: bool,
}

impl Today {
    async fn run_tests_of(&self, release: &Baseline) -> Result<()> {
        let copy = copy_of(release).await?;
        let root = copy.path();
        self.go_tests(root).await?;
        self.typescript_tests(root).await?;
        self.python_tests(root).await
    }

    async fn python_tests(&self, root: &Path) -> Result<()> {
        update(root, PYTHON, |name| {
            ["src", "pyproject.toml"].contains(&name)
        })
        .await?;
        let tests = format!("{PYTHON}/tests");
        update(root, &tests, |name| name == PYTHON_PRIVATE_TESTS).await?;
        let mut tests = self.pytest(root, PYTHON)?;
        if self.is_sample {
            return pytest(tests.args(PYTHON_SAMPLE)).await;
        }
        host::ensure_packages(&[("redis-server", "redis-server")]).await?;
        pytest(tests.args(PYTHON_OMITTED)).await
    }

    /// The build also checks the types of all tests.
    async fn typescript_tests(&self, root: &Path) -> Result<()> {
        update(root, TYPESCRIPT, |name| {
            ["src", "scripts"].contains(&name) || name.ends_with(".json")
        })
        .await?;
        let package = build_typescript(root).await?;
        let mut tests = match self.is_sample {
            true => program(
                "node",
                [
                    "--test",
                    "dist/test/compat.test.js",
                    "dist/test/workflow.test.js",
                ],
            ),
            false => npm(&package, &["test"]),
        };
        output(tests.current_dir(package).env("TASKSTORE", &self.node))
            .await
            .map(drop)
    }

    async fn go_tests(&self, root: &Path) -> Result<()> {
        update(root, GO, |name| {
            let has_tests = name.ends_with("_test.go") || ["testdata", GO_FIXTURE].contains(&name);
            name == GO_PRIVATE_TESTS || !has_tests
        })
        .await?;
        let fixture = format!("{GO}/{GO_FIXTURE}");
        update(root, &fixture, |name| !name.ends_with("_test.go")).await?;
        let mut tests = go(["test", "-count=1", "-parallel=8", ".", "./devstore"]);
        let sample = "-run=Workflow|Release|Payload|Drain";
        tests.args(self.is_sample.then_some(sample));
        output(
            tests
                .current_dir(root.join(GO))
                .env("TASKSTORE", &self.node),
        )
        .await
        .map(drop)
    }

    /// Runs a release's conformance suite with its own clients.
    async fn serve_clients_of(&self, release: &Baseline) -> Result<()> {
        let copy = copy_of(release).await?;
        let root = copy.path();
        let mut cases = self.pytest(root, SUITE)?;
        if self.is_sample {
            return pytest(cases.args(CASES_SAMPLE)).await;
        }
        let driver = build_typescript(root)
            .await?
            .join("dist/conformance/driver.js");
        output(go(["build", "./internal/driver"]).current_dir(root.join(GO))).await?;
        cases
            .arg("--clients=python,typescript,go")
            .env("TASKSTORE_DRIVER_TYPESCRIPT", format!("node {driver:?}"))
            .env(
                "TASKSTORE_DRIVER_GO",
                format!("{:?}", root.join(GO).join("driver")),
            );
        pytest(&mut cases).await
    }

    /// The check of each language runs the same programs with today's client. A sample has only Python's.
    async fn run_programs_with(&self, release: &Baseline) -> Result<()> {
        let copy = copy_of(release).await?;
        let root = copy.path();
        for (dir, file) in [
            (PYTHON, PYTHON_PROGRAMS),
            (TYPESCRIPT, TYPESCRIPT_PROGRAMS),
            (GO, GO_PROGRAMS),
        ] {
            fs::copy(workspace().join(dir).join(file), root.join(dir).join(file))?;
        }
        pytest(self.pytest(root, PYTHON)?.arg(PYTHON_PROGRAMS)).await?;
        if self.is_sample {
            return Ok(());
        }
        let compiled = Path::new("dist")
            .join(TYPESCRIPT_PROGRAMS)
            .with_extension("js");
        let mut node = program("node", ["--test"]);
        node.arg(compiled)
            .current_dir(build_typescript(root).await?);
        output(node.env("TASKSTORE", &self.node)).await?;
        let mut tests = go(["test", "-count=1", "-run=CompatWorkflow"]);
        tests.current_dir(root.join(GO));
        output(tests.env("TASKSTORE", &self.node)).await.map(drop)
    }

    async fn reject_half_a_batch(&self, release: &Baseline) -> Result<()> {
        let (dir, ports) = (tempfile::tempdir()?, ports::reserve::<2>()?);
        let mut script = self.python_tool(&release.source().await?, "python3")?;
        script
            .arg(harness().join(FULL_BATCH_SCRIPT))
            .arg(&self.node)
            .args(ports.map(|it| it.to_string()));
        output(script.current_dir(&dir)).await.map(drop)
    }

    fn pytest(&self, root: &Path, dir: &str) -> Result<Command> {
        let mut pytest = self.python_tool(root, "pytest")?;
        pytest
            .args(["-q", "-pno:cacheprovider", "--dist=worksteal"])
            .arg(if self.is_sample { "-n2" } else { "-n8" })
            .env("TASKSTORE", &self.node)
            .current_dir(root.join(dir));
        Ok(pytest)
    }

    /// The tool imports the package in `root`.
    fn python_tool(&self, root: &Path, name: &str) -> Result<Command> {
        let path = std::env::join_paths([root.join(PYTHON).join("src"), self.python.libraries()])?;
        let mut tool = self.python.run(name, &[]);
        tool.env("PYTHONPATH", path);
        Ok(tool)
    }
}

async fn copy_of(release: &Baseline) -> Result<TempDir> {
    let copy = tempfile::tempdir()?;
    output(
        program("cp", ["-rT"])
            .arg(release.source().await?)
            .arg(copy.path()),
    )
    .await?;
    for [file, old, new] in OUTDATED {
        let file = copy.path().join("node/clients").join(file);
        if file.exists() {
            fs::write(&file, fs::read_to_string(&file)?.replace(old, new))?;
        }
    }
    Ok(copy)
}

/// Replaces the chosen entries of a directory in `root` with today's.
async fn update(root: &Path, dir: &str, is_chosen: fn(&str) -> bool) -> Result<()> {
    let chosen = |root: &Path| -> Result<Vec<PathBuf>> {
        let mut entries = fs::read_dir(root.join(dir))?.collect::<Result<Vec<_>, _>>()?;
        entries.retain(|it| is_chosen(&it.file_name().to_string_lossy()));
        Ok(entries.iter().map(fs::DirEntry::path).collect())
    };
    output(program("rm", ["-r"]).args(chosen(root)?)).await?;
    output(
        program("cp", ["-r"])
            .args(chosen(workspace())?)
            .arg(root.join(dir)),
    )
    .await
    .map(drop)
}

async fn build_typescript(root: &Path) -> Result<PathBuf> {
    let package = root.join(TYPESCRIPT);
    symlink(typescript::tools().await?, package.join("node_modules"))?;
    output(&mut npm(&package, &["run", "build"])).await?;
    Ok(package)
}
