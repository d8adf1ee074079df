//! Builds the release image's `taskstore` with profile-guided optimisation (PGO): an instrumented build, a training
//! load, and a build that uses its profile.

use crate::build::architecture::Architecture;
use crate::build::cache::{self, Key};
use crate::build::cargo::{self, Build, NODE, cargo};
use crate::build::conda;
use crate::process::{output, program};
use crate::progress::{say, step};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use tokio::process::Command;

const TRAINING: &str = "taskstore-training";
/// Both builds must use the same cargo profile, because its settings are hashed into every symbol name. Flags are not,
/// so these can replace the slow, serial LTO pass with parallel code generation in the linker. The compiler's passes up
/// to the instrumentation stay the same.
const INSTRUMENT: [&str; 4] = [
    "-Cprofile-generate",
    "-Clto=off",
    "-Clinker-plugin-lto",
    "-Clink-arg=-Wl,--lto-O0",
];
const OPTIMISE: [&str; 2] = [
    "-Cllvm-args=-pgo-warn-missing-function",
    // Keeps hot functions together.
    "-Clink-arg=-Wl,-z,keep-text-section-prefix",
];
/// LLVM's warnings for a function that has a different name or different code in the profile.
const UNMATCHED: [&str; 2] = ["no profile data available for function", "(hash mismatch)"];
/// Some functions always lack a profile, because the linker leaves out libraries that nothing calls.
const UNMATCHED_PERCENT_MAX: usize = 20;

/// Compiles the images' binaries, and returns the directory of each architecture. The first must be this machine's.
pub async fn compile_release(
    names: &[&str],
    architectures: &[Architecture],
) -> Result<Vec<PathBuf>> {
    if Architecture::here()? != Architecture::X86_64 {
        say("Building without PGO, which needs an x86-64 machine");
        return cargo::compile_for(Build::Image, names, architectures).await;
    }
    let optimised = taskstore().await?;
    let others = names.iter().copied().filter(|name| *name != NODE);
    let others: Vec<&str> = others.collect();
    let is_native_only = architectures.len() == 1;
    let plain = if is_native_only { &others } else { names };
    let mut dirs = cargo::compile_for(Build::Image, plain, architectures).await?;
    for name in others {
        fs::copy(dirs[0].join(name), optimised.with_file_name(name))?;
    }
    dirs[0] = optimised.parent().context("no directory")?.to_owned();
    Ok(dirs)
}

/// Builds `taskstore` as in the release image, and returns its path.
pub async fn taskstore() -> Result<PathBuf> {
    ensure!(
        Architecture::here()? == Architecture::X86_64,
        "PGO needs an x86-64 machine"
    );
    for name in ["RUSTFLAGS", "CARGO_ENCODED_RUSTFLAGS"] {
        let is_set = std::env::var_os(name).is_some();
        ensure!(!is_set, "unset {name}, which overrides the flags for PGO");
    }
    let profdata = llvm_profdata().await?;
    let training = cargo::compile(&[TRAINING]).await?.join(TRAINING);
    // A target directory of its own, so that these binaries never replace those of other builds.
    let dir = cargo::target_dir().await?.join("pgo");
    let target = cargo::host_triple().await?;
    let binary = dir.join(&target).join("image").join(NODE);
    let profile = dir.join("taskstore.profdata");

    let mut instrument = build(&dir, &target, &INSTRUMENT);
    step("Compile taskstore for training", output(&mut instrument)).await?;
    let train = train(&training, &binary, &profdata, &profile);
    let functions = step("Run the training load", train).await?;

    let use_profile = format!("-Cprofile-use={}", profile.display());
    let flags = [&[use_profile.as_str()], &OPTIMISE[..]].concat();
    let mut optimise = build(&dir, &target, &flags);
    // Without `-vv`, cargo hides the warnings of dependencies.
    let optimise = output(optimise.args(["-vv", "--message-format=json"]));
    let messages = step("Compile taskstore with its profile", optimise).await?;
    let unmatched = count_unmatched(&messages);
    let summary = format!("The profile has {functions} functions and lacks {unmatched}");
    ensure!(
        unmatched * 100 <= functions * UNMATCHED_PERCENT_MAX,
        "{summary}, so it does not match {}",
        binary.display()
    );
    say(&summary);
    Ok(binary)
}

fn build(target_dir: &Path, target: &str, flags: &[&str]) -> Command {
    let mut build = cargo(&["build", "--profile=image", "--bin", NODE]);
    // Cargo appends these to the flags for a static binary. A JSON array of strings is valid TOML.
    let flags = format!("--config=target.{target}.rustflags={}", Value::from(flags));
    build.args(load::build::static_target(target)).arg(flags);
    build.arg("--target-dir").arg(target_dir);
    build
}

/// Writes the profile, and returns the number of functions in it.
async fn train(training: &Path, binary: &Path, profdata: &Path, profile: &Path) -> Result<usize> {
    let raw = tempfile::tempdir()?;
    let mut load = program(training, [binary]);
    output(load.env("LLVM_PROFILE_FILE", raw.path().join("%p.profraw"))).await?;
    let has_files = fs::read_dir(raw.path())?.next().is_some();
    ensure!(has_files, "{} wrote no profile", binary.display());
    let mut merge = program(profdata, ["merge", "--output"]);
    output(merge.arg(profile).arg(raw.path())).await?;
    let summary = output(program(profdata, ["show"]).arg(profile)).await?;
    let number = |name| Ok::<usize, anyhow::Error>(field(&summary, name)?.parse()?);
    ensure!(
        number("Maximum function count")? > 0,
        "the profile is empty"
    );
    number("Total functions")
}

fn count_unmatched(messages: &str) -> usize {
    let is_unmatched = |line: &&str| UNMATCHED.iter().any(|warning| line.contains(warning));
    messages.lines().filter(is_unmatched).count()
}

/// Returns the `llvm-profdata` of rustc's LLVM version, because the format of raw profiles changes between versions.
async fn llvm_profdata() -> Result<PathBuf> {
    const BINARY: &str = "bin/llvm-profdata";
    let libraries = output(&mut program("rustc", ["--print=target-libdir"])).await?;
    let component = Path::new(libraries.trim()).with_file_name(BINARY);
    if component.is_file() {
        return Ok(component);
    }
    conda::tool().context("llvm-profdata is missing: run `rustup component add llvm-tools`")?;
    let rustc = output(&mut program("rustc", ["--version", "--verbose"])).await?;
    let package = format!("llvm-tools={}", field(&rustc, "LLVM version")?);
    let key = Key::default().text(&package);
    let dir = cache::entry("conda", "llvm-tools", &key, async |fresh| {
        let (environment, packages) = (fresh.join("environment"), [package.as_str()]);
        let install = conda::install(&environment, &packages);
        let binaries = step(&format!("Fetch {package} (once)"), install).await?;
        // The link is relative, because the cache renames the directory.
        let relative = binaries.strip_prefix(&fresh)?;
        Ok(symlink(relative, fresh.join("bin"))?)
    })
    .await?;
    Ok(dir.join(BINARY))
}

/// Returns the value in the line `name: value`.
fn field<'a>(text: &'a str, name: &str) -> Result<&'a str> {
    let mut pairs = text.lines().filter_map(|line| line.split_once(": "));
    let pair = pairs.find(|pair| pair.0 == name);
    Ok(pair.with_context(|| format!("no {name:?} in {text:?}"))?.1)
}
