//! Installs the product on a cluster as users do: with `kubectl apply`, or by both charts with Helm.

use crate::build::cargo::{NODE, OPERATOR, workspace};
use crate::cluster::{Cluster, Kind, local};
use crate::progress::step;
use crate::release::images::{self, Image, Product};
use crate::release::manifest::{self, CRDS_RELEASE, default_image};
use anyhow::{Context, Result, anyhow};
use std::time::Duration;
use tokio::time::timeout;

pub use crate::release::manifest::{NAMESPACE, RELEASE};

pub const DEPLOYMENT: &str = "taskstore-operator";
/// Lets Helm adopt objects from `kubectl apply` or another Helm release.
const TAKE_OVER: &str = "--take-ownership";
const WAIT: &str = "--timeout=180s";
/// Timeout of the body in `with_values`. It must expire before the test's own, or the values would not be restored.
const BODY_TIMEOUT: Duration = Duration::from_mins(8);

/// Builds and loads the images, applies `charts/install.yaml`, and waits for the operator. A second call upgrades it.
pub async fn from_checkout(cluster: &Cluster) -> Result<Product> {
    let product = product(cluster).await?;
    let manifest = manifest::with_images(&product.node.reference, &product.operator.reference)?;
    step("Install the operator", apply(cluster, &manifest)).await?;
    Ok(product)
}

/// Applies a manifest like `charts/install.yaml`, and returns when the operator is ready.
pub async fn apply(cluster: &Cluster, manifest: &str) -> Result<()> {
    // The field manager is that of Helm, which can then take over these objects without a conflict.
    let apply = ["apply", "--server-side", "--field-manager=helm"];
    let force = ["--force-conflicts", "-f", "-"];
    let apply = [&apply[..], &force].concat();
    cluster.kubectl_feed(&apply, manifest).await?;
    let deployment = format!("deployment/{DEPLOYMENT}");
    let rollout = ["rollout", "status", &deployment, "--namespace", NAMESPACE];
    cluster.kubectl(&[&rollout[..], &[WAIT]].concat()).await?;
    Ok(())
}

/// Installs both charts with Helm, so that tests can change the operator's values.
pub async fn with_helm(cluster: &Cluster) -> Result<Product> {
    let product = product(cluster).await?;
    step("Install both charts", charts(cluster, &product, &[])).await?;
    Ok(product)
}

/// Builds the images and loads them onto the nodes. An external cluster pulls the images that the user has pushed.
async fn product(cluster: &Cluster) -> Result<Product> {
    if cluster.kind == Kind::External {
        return pushed();
    }
    let product = images::product().await?;
    step("Load the images onto the nodes", async {
        for (image, name) in [(&product.node, NODE), (&product.operator, OPERATOR)] {
            cluster.load(&image.archive).await?;
            // Under this name a plain `kubectl apply -f charts/install.yaml` finds the image, too.
            local::name_image(&image.reference, &default_image(name)).await?;
        }
        Ok(())
    })
    .await?;
    Ok(product)
}

/// Installs or upgrades both charts; `values` are further `--set` arguments of the operator's.
pub async fn charts(cluster: &Cluster, product: &Product, values: &[&str]) -> Result<()> {
    async fn install(
        cluster: &Cluster,
        release: &str,
        chart: &str,
        options: &[&str],
    ) -> Result<String> {
        let chart = workspace().join("charts").join(chart);
        let upgrade = ["upgrade", "--install", release, &chart.to_string_lossy()];
        let common = ["--namespace", NAMESPACE, TAKE_OVER];
        cluster
            .helm(&[&upgrade[..], &common, options].concat())
            .await
    }
    install(
        cluster,
        CRDS_RELEASE,
        "taskstore-crds",
        &["--create-namespace"],
    )
    .await?;
    let image = |key: &str, image: &Image| {
        let (repository, tag) = (image.repository(), image.tag());
        format!("{key}.repository={repository},{key}.tag={tag}")
    };
    let operator = image("image", &product.operator);
    let member = image("member.image", &product.node);
    let mut options = vec!["--wait", WAIT, "--set", &operator, "--set", &member];
    options.extend(values.iter().flat_map(|value| ["--set", value]));
    install(cluster, RELEASE, "taskstore", &options)
        .await
        .map(drop)
}

/// Runs `body` with other operator values, given as one `--set` argument, and rolls back afterwards.
pub async fn with_values(
    cluster: &Cluster,
    values: &str,
    body: impl Future<Output = Result<()>>,
) -> Result<()> {
    let chart = workspace().join("charts/taskstore");
    let chart = chart.to_string_lossy();
    let in_namespace = ["--namespace", NAMESPACE, "--wait", WAIT];
    let upgrade = [
        "upgrade",
        RELEASE,
        &chart,
        "--reuse-values",
        "--set",
        values,
    ];
    let outcome = match cluster.helm(&[&upgrade[..], &in_namespace].concat()).await {
        Ok(_) => match timeout(BODY_TIMEOUT, body).await {
            Ok(ended) => ended,
            Err(_) => Err(anyhow!("timed out after {} s", BODY_TIMEOUT.as_secs())),
        },
        Err(error) => Err(error),
    };
    let rollback = ["rollback", RELEASE];
    let rolled_back = cluster.helm(&[&rollback[..], &in_namespace].concat()).await;
    outcome?;
    rolled_back
        .context("roll back the operator's values")
        .map(drop)
}

/// Returns the images that the user has pushed to the registry from which an external cluster pulls.
fn pushed() -> Result<Product> {
    let named = |variable: &str| -> Result<Image> {
        let reference = std::env::var(variable)
            .with_context(|| format!("{variable} is not set: on an external cluster it must name the pushed image and tag"))?;
        Ok(Image {
            reference,
            archive: std::path::PathBuf::new(),
        })
    };
    Ok(Product {
        node: named("TASKSTORE_IMAGE")?,
        operator: named("TASKSTORE_OPERATOR_IMAGE")?,
    })
}
