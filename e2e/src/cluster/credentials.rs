//! A store's default token, as a client outside Kubernetes would copy it.

use super::store::Store;
use anyhow::{Context, Result};
use crds::names;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{Api, Patch, PatchParams};
use serde_json::json;
use std::path::PathBuf;
use taskstore_api::{Endpoints, TaskStoreClient};

const TOKEN: &str = "token";

impl Store {
    fn secrets(&self) -> Api<Secret> {
        Api::namespaced(self.kube.clone(), &self.namespace)
    }

    /// Returns a key of the credentials Secret. The last release's operator creates none.
    pub async fn credential(&self, key: &str) -> Result<Option<String>> {
        let name = names::credentials_secret(&self.name);
        let secret = self.secrets().get_opt(&name).await?;
        let value = secret.and_then(|it| it.data?.remove(key));
        Ok(value.map(|it| String::from_utf8(it.0)).transpose()?)
    }

    /// Returns the file of the token that clients send. The default token's is refreshed for all that already use it.
    pub async fn current_token_file(&self) -> Result<PathBuf> {
        if let Some(file) = &self.token_file {
            return Ok(file.clone());
        }
        let fresh = tempfile::tempdir()?;
        let dir = self.cluster.tokens.get_or_init(|| fresh).path();
        let file = dir.join(format!("{}.{}", self.namespace, self.name));
        if let Some(token) = self.credential(TOKEN).await? {
            let next = tempfile::NamedTempFile::new_in(dir)?;
            std::fs::write(&next, token)?;
            next.persist(&file)?;
        }
        Ok(file)
    }

    /// Returns a client with this store's token, for addresses that may also belong to other stores.
    pub async fn client_at(&self, endpoints: &Endpoints) -> Result<TaskStoreClient> {
        let file = self.current_token_file().await?;
        Ok(TaskStoreClient::connect(endpoints)?.with_token_file(file))
    }

    /// Returns a client without a token.
    pub async fn stranger(&self) -> Result<TaskStoreClient> {
        Ok(TaskStoreClient::connect(&self.endpoints().await?)?)
    }

    /// Gives this standby the token of its primary, as the manual says.
    pub async fn copy_token(&self, primary: &Store) -> Result<()> {
        let token = primary.credential(TOKEN).await?.context("no token")?;
        let patch = Patch::Merge(json!({"stringData": {TOKEN: token}}));
        let name = names::credentials_secret(&self.name);
        let secrets = self.secrets();
        secrets
            .patch(&name, &PatchParams::default(), &patch)
            .await?;
        Ok(())
    }
}
