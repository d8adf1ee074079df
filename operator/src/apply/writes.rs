//! Creates and updates objects of any kind. Updates are conditional on the resourceVersion.

use std::collections::BTreeMap;

use crds::MemberId;
use crds::template::TemplateMetadata;
use kube::ResourceExt;
use kube::api::{ObjectMeta, Patch, PatchParams, PostParams};
use serde_json::{Value, json};

use super::scope::Scope;
use crate::clients::objects::Namespaced;
use crate::clock;
use crate::error::{Error, Result, kubernetes, outdated};
use crate::resources::add_metadata;
use crate::world::Rejected;
use crate::world::sizes::Resource;

const OURS: &str = "taskstore.dev/";

/// Creates an object. Succeeds as well if the object already exists and belongs to this cluster.
pub async fn create<K: Namespaced>(scope: &Scope<'_>, context: &'static str, object: &K) -> Result {
    let api = scope.namespace.api();
    match api.create(&PostParams::default(), object).await {
        Err(kube::Error::Api(status)) if status.is_already_exists() => {
            let (kind, name) = (K::kind(&()).into_owned(), object.name_any());
            let found = scope.namespace.metadata::<K>(context, &name).await?;
            let is_ours = found.is_none_or(|found| scope.is_labelled(&found));
            is_ours.then_some(()).ok_or(Error::NameTaken { kind, name })
        }
        created => created.map(drop).map_err(kubernetes(context)),
    }
}

/// Creates the pod or the PVC of a member. A rejection is remembered, because the plan may have to give up a size.
pub async fn create_for_member<K: Namespaced>(
    scope: &Scope<'_>,
    context: &'static str,
    object: &K,
    subject: (MemberId, Resource),
) -> Result {
    let created = create(scope, context, object).await;
    let rejection = created.as_ref().err().filter(|error| error.is_rejection());
    let rejected = rejection.map(|error| Rejected {
        subject,
        message: error.to_string(),
        at: clock::now(),
    });
    scope.memory(|memory| {
        let known = &mut memory.responses.rejected_create;
        *known = rejected.or(known.take().filter(|it| it.subject != subject));
    });
    created
}

/// Replaces exactly the version in `found`, preserving labels and annotations set by others.
pub async fn replace<K: Namespaced>(
    scope: &Scope<'_>,
    context: &'static str,
    found: &ObjectMeta,
    mut object: K,
) -> Result {
    let of_others = |texts: &Option<BTreeMap<String, String>>| {
        let texts = texts.clone().into_iter().flatten();
        texts.filter(|(key, _)| !key.starts_with(OURS)).collect()
    };
    let others = TemplateMetadata {
        labels: of_others(&found.labels),
        annotations: of_others(&found.annotations),
    };
    add_metadata(object.meta_mut(), &others);
    object.meta_mut().resource_version = found.resource_version.clone();
    let (api, name) = (scope.namespace.api::<K>(), object.name_any());
    let replaced = api.replace(&name, &PostParams::default(), &object).await;
    replaced.map(drop).map_err(outdated(context))
}

/// Sends a merge patch. Returns `Stale` if the object has changed or was deleted.
pub async fn patch<K: Namespaced>(
    scope: &Scope<'_>,
    context: &'static str,
    name: &str,
    version: &str,
    mut change: Value,
) -> Result {
    change["metadata"]["resourceVersion"] = json!(version);
    let (api, how) = (scope.namespace.api::<K>(), PatchParams::default());
    let patched = api.patch(name, &how, &Patch::Merge(&change)).await;
    patched.map(drop).map_err(outdated(context))
}
