//! Runs every scenario once without a crash and compares it with the model. Then repeats it once per effect, killing
//! the operator right after that effect. Each run has its own namespace and process.

use operator::actions::{
    Action, CertificateAction, MemberAction, ObjectAction, PodAction, Singleton, VolumeAction,
};
use operator::world::VersionedRef;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use crds::cluster::{TaskStoreClusterSpec, VolumePolicy};
use crds::{MemberId, TaskStoreCluster, names};
use futures::{FutureExt, StreamExt, stream};
use k8s_openapi::api::core::v1::{Namespace, PersistentVolumeClaim, Pod};
use kube::Api;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use serde_json::json;

use crate::control_plane::{TESTER, tail, write_kubeconfig};
use crate::effects::Effects;
use crate::objects::held;
use crate::process::{Binary, Settings};
use crate::proxy;
use crate::site::Site;
use crate::stage::Stage;
use crate::world::World;

/// The name that the model world gives its cluster.
const CLUSTER: &str = "demo";
/// The shortest `spec.replacement.after` that the schema allows.
const REPLACED_AFTER: &str = "10s";
/// A cluster is settled after this long without a change.
const REST: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(120);

struct Case {
    name: &'static str,
    /// Number of members at the start. 0 if the cluster does not exist yet.
    from: i32,
    happens: Event,
}

#[derive(Clone, Copy)]
enum Event {
    Created(i32),
    Resized(i32),
    VolumeLost(MemberId),
}

#[rustfmt::skip]
const CASES: [Case; 4] = [
    Case { name: "create-3", from: 0, happens: Event::Created(3) },
    Case { name: "scale-3-to-5", from: 3, happens: Event::Resized(5) },
    Case { name: "scale-5-to-3", from: 5, happens: Event::Resized(3) },
    Case { name: "lose-volume", from: 3, happens: Event::VolumeLost(MemberId(1 << 32 | 2)) },
];

/// The effects that a case should have, according to the model.
struct Baseline {
    begins: Vec<String>,
    ends: Vec<String>,
    /// Writes to the API server, and calls to members.
    effects: Vec<String>,
}

struct Ended {
    has_crashed: bool,
    objects: Vec<String>,
    effects: Vec<String>,
}

pub struct Crashes {
    pub stage: Arc<Stage>,
    pub binary: Binary,
    /// Number of runs at the same time.
    pub jobs: usize,
}

impl Crashes {
    /// Runs the cases. Fails unless every run with a crash ends like the one without.
    pub async fn run(&self, only: Option<&str>) -> Result<()> {
        let is_wanted = |case: &&Case| only.is_none_or(|only| only == case.name);
        let cases: Vec<&Case> = CASES.iter().filter(is_wanted).collect();
        ensure!(!cases.is_empty(), "no case is named {only:?}");
        let whole = stream::iter(cases).map(|case| async move {
            let baseline = case.baseline();
            let ended = self.play(case, &baseline, None).await;
            let ended = ended.with_context(|| format!("{} without a crash", case.name))?;
            // The number of status updates between two effects depends on timing, so they are not compared.
            let counted = |effect: &&String| !effect.starts_with("update taskstoreclusters/");
            let mut written: Vec<_> = ended.effects.iter().filter(counted).cloned().collect();
            written.sort();
            // A reconcile that has not seen a deletion yet may delete the object once more. That changes nothing, so
            // repeated deletes count once.
            written.dedup_by(|one, other| one == other && one.starts_with("delete "));
            let other = difference(&baseline.effects, written);
            if !other.is_empty() {
                eprintln!("{}: its effects are not the model's:\n{other}", case.name);
            }
            anyhow::Ok((case, baseline, ended, other.is_empty()))
        });
        let whole: Vec<_> = whole.buffered(self.jobs).collect().await;
        let whole = whole.into_iter().collect::<Result<Vec<_>>>()?;
        let is_honest = whole.iter().all(|(.., is_honest)| *is_honest);
        ensure!(is_honest, "the model is not as the real API server");

        let plans = whole.iter().flat_map(|(case, baseline, ended, _)| {
            (1..=ended.effects.len()).map(move |at| (*case, baseline, ended, at))
        });
        let effects = plans.clone().count();
        let runs = stream::iter(plans).map(|(case, baseline, ended, at)| async move {
            let outcome = self.crash(case, baseline, ended, at).await;
            if let Err(error) = &outcome {
                let effect = &ended.effects[at - 1];
                eprintln!("{}: died of effect {at}, `{effect}`: {error:#}", case.name);
            }
            outcome.ok()
        });
        let runs: Vec<Option<bool>> = runs.buffer_unordered(self.jobs).collect().await;
        let failed = runs.iter().filter(|run| run.is_none()).count();
        // A run may write status less often than the first one did. Then its last effects do not happen, and
        // nothing crashes.
        let missed = runs.iter().filter(|run| **run == Some(false)).count();
        println!(
            "real crashes: scenarios={} effects={effects} run={} failed={failed}",
            whole.len(),
            runs.len() - missed
        );
        ensure!(failed == 0, "{failed} crashes changed the final state");
        Ok(())
    }

    async fn crash(
        &self,
        case: &Case,
        baseline: &Baseline,
        whole: &Ended,
        at: usize,
    ) -> Result<bool> {
        let run = AssertUnwindSafe(self.play(case, baseline, Some(at)));
        let ended = run.catch_unwind().await;
        let ended = ended.map_err(|_| anyhow!("the referee has stopped it"))??;
        let other = difference(&whole.objects, ended.objects);
        ensure!(other.is_empty(), "it ends otherwise:\n{other}");
        Ok(ended.has_crashed)
    }

    async fn play(
        &self,
        case: &Case,
        baseline: &Baseline,
        dies_after: Option<usize>,
    ) -> Result<Ended> {
        let namespace = match dies_after {
            None => format!("{}-whole", case.name),
            Some(at) => format!("{}-{at}", case.name),
        };
        let run = Run {
            crashes: self,
            site: self.stage.site(&namespace, CLUSTER),
            effects: Arc::default(),
            namespace,
        };
        run.open().await?;
        let played = run.play(case, baseline, dies_after).await;
        let ended = run.effects.end_operator().await?;
        let log = || tail(&self.binary.log(&run.namespace));
        let played =
            played.with_context(|| format!("the operator's last log lines:\n{}", log()))?;
        ensure!(
            ended.is_none(),
            "the operator has ended by itself:\n{}",
            log()
        );
        Ok(played)
    }
}

struct Run<'a> {
    crashes: &'a Crashes,
    namespace: String,
    site: Arc<Site>,
    effects: Arc<Effects>,
}

impl Run<'_> {
    async fn open(&self) -> Result<()> {
        let client = &self.crashes.stage.client;
        let mut namespace = Namespace::default();
        namespace.metadata.name = Some(self.namespace.clone());
        let namespaces: Api<Namespace> = Api::all(client.clone());
        namespaces
            .create(&PostParams::default(), &namespace)
            .await?;
        self.crashes
            .stage
            .count(&self.namespace, self.effects.clone());
        let gate = proxy::open(client.clone(), self.effects.clone()).await?;
        write_kubeconfig(&self.kubeconfig(), &format!("server: \"{gate}\""), TESTER)?;
        self.start("first")
    }

    fn kubeconfig(&self) -> std::path::PathBuf {
        self.crashes
            .binary
            .dir
            .join(format!("{}.kubeconfig", self.namespace))
    }

    fn start(&self, lease: &str) -> Result<()> {
        let operator = self.crashes.binary.start(&Settings {
            name: &self.namespace,
            lease,
            kubeconfig: &self.kubeconfig(),
            namespace: Some(&self.namespace),
            metrics_port: 0,
        })?;
        self.effects.follow(operator);
        Ok(())
    }

    async fn play(
        &self,
        case: &Case,
        baseline: &Baseline,
        dies_after: Option<usize>,
    ) -> Result<Ended> {
        if case.from > 0 {
            self.happen(Event::Created(case.from)).await?;
            self.settle(&baseline.begins).await?;
        }
        self.effects.begin(dies_after);
        self.happen(case.happens).await?;
        let has_crashed = tokio::select! {
            () = self.effects.death() => true,
            settled = self.settle(&baseline.ends) => settled.map(|()| false)?,
        };
        if has_crashed {
            self.effects.end_operator().await?;
            self.start("second")?;
            self.settle(&baseline.ends).await?;
        }
        Ok(Ended {
            has_crashed,
            objects: held(&self.crashes.stage.client, &self.namespace).await?,
            effects: self.effects.so_far(),
        })
    }

    async fn happen(&self, event: Event) -> Result<()> {
        let client = &self.crashes.stage.client;
        let clusters: Api<TaskStoreCluster> = Api::namespaced(client.clone(), &self.namespace);
        match event {
            Event::Created(replicas) => {
                let mut spec = TaskStoreClusterSpec {
                    replicas,
                    ..TaskStoreClusterSpec::default()
                };
                spec.replacement.after = REPLACED_AFTER.into();
                let cluster = TaskStoreCluster::new(CLUSTER, spec);
                clusters.create(&PostParams::default(), &cluster).await?;
            }
            Event::Resized(replicas) => {
                let patch = Patch::Merge(json!({ "spec": { "replicas": replicas } }));
                clusters
                    .patch(CLUSTER, &PatchParams::default(), &patch)
                    .await?;
            }
            Event::VolumeLost(member) => {
                let (name, how) = (names::pod(CLUSTER, member), DeleteParams::default());
                let claims: Api<PersistentVolumeClaim> =
                    Api::namespaced(client.clone(), &self.namespace);
                let pods: Api<Pod> = Api::namespaced(client.clone(), &self.namespace);
                claims.delete(&name, &how).await?;
                pods.delete(&name, &how).await?;
            }
        }
        Ok(())
    }

    /// Waits until the cluster is as the model says and nothing changes any more.
    async fn settle(&self, expected: &[String]) -> Result<()> {
        let mut changes = self.site.changes.subscribe();
        let settled = async {
            loop {
                let is_so = self.site.summary() == expected;
                let moved = tokio::time::timeout(REST, changes.changed()).await;
                if is_so && moved.is_err() {
                    return;
                }
            }
        };
        if tokio::time::timeout(TIMEOUT, settled).await.is_err() {
            bail!(
                "never as in the model:\n{}",
                difference(expected, self.site.summary())
            );
        }
        Ok(())
    }
}

impl Case {
    /// Plays the case in the model world.
    fn baseline(&self) -> Baseline {
        let mut world = World::new();
        if self.from > 0 {
            create(&mut world, self.from);
            world.run();
        }
        let begins = world.summary();
        let mut made = BTreeSet::new();
        written(&world.done, &mut made);
        match self.happens {
            Event::Created(size) => create(&mut world, size),
            Event::Resized(size) => world.edit(|cluster| cluster.spec.replicas = size),
            Event::VolumeLost(member) => world.lose_volume(member),
        }
        world.done.clear();
        world.run();
        // Some steps wait only for time to pass.
        world.tick(60);
        world.run();
        // The operator keeps each spec that was accepted, which is no action of a plan.
        let kept = format!("secrets/{}", names::spec_secret(CLUSTER));
        let kept = match self.happens {
            Event::Created(_) => Some(format!("create {kept}")),
            Event::Resized(_) => Some(format!("update {kept}")),
            Event::VolumeLost(_) => None,
        };
        let mut effects = written(&world.done, &mut made);
        effects.extend(kept);
        Baseline {
            begins,
            ends: world.summary(),
            effects,
        }
    }
}

/// Returns the writes of these actions, one after the other. An `Ensure…` action writes only the first time,
/// so `made` holds the objects that exist.
fn written(actions: &[Action], made: &mut BTreeSet<String>) -> Vec<String> {
    let is_written = |line: &String| {
        if let Some(gone) = line.strip_prefix("delete ") {
            made.remove(gone);
        }
        match line.strip_prefix("create ") {
            Some(object) if object.starts_with("secrets/") || object.starts_with("configmaps/") => {
                made.insert(object.to_owned())
            }
            _ => true,
        }
    };
    let lines = actions.iter().flat_map(writes);
    lines.filter(is_written).collect()
}

fn create(world: &mut World, size: i32) {
    world.create(size, VolumePolicy::Retain, VolumePolicy::Retain);
    world.edit(|cluster| cluster.spec.replacement.after = REPLACED_AFTER.into());
}

/// Returns what an action writes to the API server, or which member it calls.
fn writes(action: &Action) -> Vec<String> {
    let volume = |member: &MemberId| names::volume_claim(CLUSTER, *member);
    let pod = |member: &MemberId| names::pod(CLUSTER, *member);
    let secret = |member: &MemberId| names::member_secret(CLUSTER, *member);
    let budget = names::disruption_budget(CLUSTER);
    vec![match action {
        Action::Certificate(CertificateAction::EnsureAuthority) => {
            let (key, public) = (names::ca_secret(CLUSTER), names::ca_config_map(CLUSTER));
            return vec![
                format!("create secrets/{key}"),
                format!("create configmaps/{public}"),
                format!("create secrets/{}", names::credentials_secret(CLUSTER)),
            ];
        }
        Action::Certificate(CertificateAction::EnsureClient) => {
            format!("create secrets/{}", names::client_secret(CLUSTER))
        }
        Action::Certificate(CertificateAction::Ensure(member)) => {
            format!("create secrets/{}", secret(member))
        }
        Action::Certificate(CertificateAction::Delete(member)) => {
            format!("delete secrets/{}", secret(member))
        }
        Action::Object(ObjectAction::Create(Singleton::ServiceAccount)) => {
            format!("create serviceaccounts/{}", names::service_account(CLUSTER))
        }
        Action::Object(ObjectAction::Create(Singleton::PeerService)) => {
            format!("create services/{}", names::peer_service(CLUSTER))
        }
        Action::Object(ObjectAction::Create(Singleton::ClientService)) => {
            format!("create services/{}", names::client_service(CLUSTER))
        }
        Action::Object(ObjectAction::CreateBudget { .. }) => {
            format!("create poddisruptionbudgets/{budget}")
        }
        Action::Object(ObjectAction::SetBudget { .. }) => {
            format!("update poddisruptionbudgets/{budget}")
        }
        Action::Volume(VolumeAction::Create(member)) => {
            format!("create persistentvolumeclaims/{}", volume(member))
        }
        Action::Volume(VolumeAction::MarkFormatted(VersionedRef { member, .. }))
        | Action::Volume(VolumeAction::Retire(VersionedRef { member, .. }, _)) => {
            format!("patch persistentvolumeclaims/{}", volume(member))
        }
        Action::Pod(PodAction::Create { member, .. }) => format!("create pods/{}", pod(member)),
        Action::Pod(PodAction::MarkVoter(VersionedRef { member, .. })) => {
            format!("patch pods/{}", pod(member))
        }
        Action::Pod(PodAction::Delete(VersionedRef { member, .. }, _)) => {
            format!("delete pods/{}", pod(member))
        }
        Action::Member(MemberAction::SetAccess { .. }) => return Vec::new(),
        of_members => crate::world::text::describe(of_members),
    }]
}

/// Returns the lines that only one side has, or has more often.
fn difference(expected: &[String], found: Vec<String>) -> String {
    let mut counts: BTreeMap<&str, i64> = BTreeMap::new();
    for line in expected {
        *counts.entry(line).or_default() -= 1;
    }
    for line in &found {
        *counts.entry(line).or_default() += 1;
    }
    let lines = counts.iter().filter(|(_, count)| **count != 0);
    let lines = lines.map(|(line, count)| format!("  {count:+} {line}\n"));
    lines.collect()
}
