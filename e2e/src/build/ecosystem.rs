//! Builds the controllers that users run beside TaskStore, from their Go modules.
//!
//! `go install` refuses modules with `replace` directives, so each is built in a copy of its source.

use crate::build::cache::{self, Key};
use crate::build::cargo::harness;
use crate::build::go::go;
use crate::process::{output, program};
use crate::progress::step;
use anyhow::{Context, Result};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};

/// Unoptimized code compiles in half the time, and these programs mostly wait.
const FLAGS: [&str; 5] = [
    "-mod=mod",
    "-buildvcs=false",
    "-trimpath",
    "-gcflags=all=-N -l -dwarf=false",
    "-ldflags=-s -w",
];
/// The package for a program's `main.go` in `e2e/ecosystem`.
const OWN_MAIN: &str = "./cmd/controllers";

pub struct Project {
    name: &'static str,
    module: &'static str,
    /// Each with its package.
    programs: &'static [(&'static str, &'static str)],
    /// Shell patterns.
    crds: &'static str,
    /// Dependencies at another version than the module asks for.
    replaces: &'static [&'static str],
}

macro_rules! projects {
    ($($constant:ident $name:literal $module:literal $programs:expr, $crds:literal $(, $replace:literal)*;)*) => {
        $(pub const $constant: Project = Project { name: $name, module: $module, programs: &$programs, crds: $crds, replaces: &[$($replace),*] };)*
        pub const ALL: &[Project] = &[$($constant),*];
    };
}

projects! {
    ARGO_CD "argocd" "github.com/argoproj/argo-cd/v3@v3.2.11"
        [("argocd", OWN_MAIN)], "manifests/crds/app*-crd.yaml";
    FLUX_SOURCE "flux-source" "github.com/fluxcd/source-controller@v1.10.3"
        [("source-controller", ".")], "config/crd/bases/*";
    FLUX_KUSTOMIZE "flux-kustomize" "github.com/fluxcd/kustomize-controller@v1.10.3"
        [("kustomize-controller", ".")], "config/crd/bases/*";
    FLUX_HELM "flux-helm" "github.com/fluxcd/helm-controller@v1.7.3"
        [("helm-controller", ".")], "config/crd/bases/*";
    VELERO "velero" "github.com/vmware-tanzu/velero@v1.18.3"
        [("velero", "./cmd/velero")], "config/crd/*/bases/*", "k8s.io/cli-runtime=k8s.io/cli-runtime@v0.33.13";
    VELERO_AWS "velero-aws" "github.com/vmware-tanzu/velero-plugin-for-aws@v1.14.2"
        [("velero-plugin-for-aws", "./velero-plugin-for-aws")], "";
    KEDA "keda" "github.com/kedacore/keda/v2@v2.20.2"
        [("keda", "./cmd/operator"), ("keda-adapter", "./cmd/adapter")], "config/crd/bases/*";
    METRICS_SERVER "metrics-server" "sigs.k8s.io/metrics-server@v0.9.2"
        [("metrics-server", "./cmd/metrics-server")], "";
    CERT_MANAGER "cert-manager" "github.com/cert-manager/cert-manager@v1.21.3"
        [("cert-manager", OWN_MAIN)], "deploy/crds/cert-manager.io_*";
    KUBE_ROUTER "kube-router" "github.com/cloudnativelabs/kube-router/v2@v2.12.1"
        [("kube-router", "./cmd/kube-router")], "";
    PROMETHEUS_OPERATOR "prometheus-operator" "github.com/prometheus-operator/prometheus-operator@v0.95.2"
        [], "example/prometheus-operator-crd/*monitors.yaml example/prometheus-operator-crd/*rules.yaml";
}

impl Project {
    /// Returns a directory with the programs in `bin`, and the CRDs in `crds`.
    pub async fn built(&self) -> Result<PathBuf> {
        let main = harness().join("ecosystem").join(self.name).join("main.go");
        let main = fs::read(main).ok();
        let inputs = format!(
            "{} {:?} {} {:?} {FLAGS:?}",
            self.module, self.programs, self.crds, self.replaces
        );
        let key = Key::default()
            .text(&inputs)
            .text(main.as_deref().unwrap_or_default());
        cache::entry("ecosystem", self.name, &key, async |fresh| {
            let title = format!("Build {} (once, up to 10 minutes)", self.module);
            step(&title, self.build(&fresh, main.as_deref())).await
        })
        .await
    }

    async fn build(&self, dir: &Path, main: Option<&[u8]>) -> Result<()> {
        let mut download = go(["mod", "download", "-json", self.module]);
        let found: Value =
            serde_json::from_str(&output(with_toolchain(&mut download).current_dir(dir)).await?)?;
        let script = format!(
            r#"cp -r --no-preserve=mode "$0" source && mkdir bin crds && cd source && for it in {}; do cp "$it" ../crds; done"#,
            self.crds
        );
        let mut copy = program(
            "sh",
            ["-c", &script, found["Dir"].as_str().context("no module")?],
        );
        output(copy.current_dir(dir)).await?;
        let source = dir.join("source");
        if let Some(main) = main {
            fs::create_dir_all(source.join(OWN_MAIN))?;
            fs::write(source.join(OWN_MAIN).join("main.go"), main)?;
        }
        let run =
            async |mut command| output(with_toolchain(&mut command).current_dir(&source)).await;
        // A module's archive lacks its nested modules, so their published versions take their place.
        let manifest: Value = serde_json::from_str(&run(go(["mod", "edit", "-json"])).await?)?;
        for replace in manifest["Replace"].as_array().into_iter().flatten() {
            if let Some(path) = replace["Old"]["Path"]
                .as_str()
                .filter(|_| replace["New"]["Version"].is_null())
            {
                run(go(["mod", "edit", "-dropreplace", path])).await?;
            }
        }
        for replace in self.replaces {
            run(go(["mod", "edit", "-replace", replace])).await?;
        }
        for (name, package) in self.programs {
            let mut build = go(["build", "-o", &format!("../bin/{name}")]);
            build.args(FLAGS).arg(package);
            run(build).await?;
        }
        Ok(fs::remove_dir_all(source)?)
    }
}

/// Lets Go fetch the newer compiler that a module asks for.
fn with_toolchain(go: &mut tokio::process::Command) -> &mut tokio::process::Command {
    go.env("GOTOOLCHAIN", "auto")
}
