//! Runs the recipes in the client's examples.

#[path = "../../clients/rust/examples/recipes/main.rs"]
#[allow(dead_code)]
mod example;

use crate::support::Cluster;

#[tokio::test]
async fn each_recipe_does_what_it_says() {
    let cluster = Cluster::serving(1).await;
    example::run_all(&cluster.client(&[0])).await.unwrap();
}
