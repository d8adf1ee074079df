//! Runs the scripts in `tests/scenarios`. Lines that start with `>` are commands; the lines after them are what the
//! operator did. `UPDATE=1 cargo test -p taskstore-operator --test model scenarios` rewrites the transcripts; review
//! the diff.

use std::path::Path;

use crate::world::text;
use crate::world::{Disk, World};
use crds::MemberId;
use crds::cluster::VolumePolicy;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use operator::world::{Drift, Lifecycle, PodPhase, Restore, RestoreProgress, VolumeState};

fn member(word: &str) -> MemberId {
    let later = word.strip_prefix('i').and_then(|word| word.split_once('m'));
    let (incarnation, number) = later.unwrap_or(("1", word.trim_start_matches('m')));
    MemberId::new(
        incarnation
            .parse()
            .expect("a later member is called i2m4, …"),
        number.parse().expect("a member is called m1, m2, …"),
    )
}

fn command(world: &mut World, line: &str) -> Vec<String> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let policy = |word: &str| {
        if words.contains(&word) {
            VolumePolicy::Delete
        } else {
            VolumePolicy::Retain
        }
    };
    match words.as_slice() {
        ["create", size, ..] => {
            let size = size.trim_start_matches("size=").parse().expect("a size");
            world.create(size, policy("deleted=Delete"), policy("scaled=Delete"));
        }
        ["restore", size] => {
            let size = size.trim_start_matches("size=").parse().expect("a size");
            world.create_restored(size);
        }
        ["forget", "restore"] => world.objects.restore = None,
        ["fail", "restore"] => world.objects.restore = Some(Restore::Ended),
        ["go", "back", name] => world.restore_in_place(name, |_| {}),
        ["go", "back", name, "without", "a", "backup"] => {
            world.restore_in_place(name, |order| order.safety_backup = false);
        }
        ["go", "back", name, "as", "incarnation", number] => {
            let number = number.parse().expect("a number");
            world.restore_in_place(name, |order| order.identity.incarnation = number);
        }
        ["delete", "restore", name] => world.restores.retain(|order| order.name != *name),
        ["restores"] => {
            let mut lines = world.summary();
            lines.retain(|line| line.starts_with("restore "));
            return lines;
        }
        ["bucket", "fails", words @ ..] => {
            world.restore_response = Some(RestoreProgress::Failing(words.join(" ")));
        }
        ["bucket", "refuses", words @ ..] => {
            world.restore_response = Some(RestoreProgress::Rejected(words.join(" ")));
        }
        ["bucket", "knows", "incarnation", highest] => {
            let highest = highest.parse().expect("a number");
            world.restore_response = Some(RestoreProgress::IncarnationTaken(highest));
        }
        ["bucket", "is", "good"] => world.restore_response = None,
        ["run"] => {
            let mut lines = world.run();
            lines.extend(world.waits());
            return lines;
        }
        ["step"] => {
            world.turn();
            let seen = world.look().expect("there is a cluster");
            return world.reconcile_once(&seen, usize::MAX);
        }
        ["show"] => return world.summary(),
        ["waits"] => return world.waits(),
        ["say", condition] => {
            let status = world.cluster.clone().and_then(|known| known.status);
            let conditions = status.expect("it was looked after").conditions;
            let known = conditions.into_iter().find(|it| it.type_ == *condition);
            return vec![known.expect("a condition").message];
        }
        ["scale", size] => {
            let replicas = size.parse().expect("a size");
            world.edit(|cluster| cluster.spec.replicas = replicas);
        }
        ["pause"] => world.edit(|cluster| cluster.spec.paused = true),
        ["unpause"] => world.edit(|cluster| cluster.spec.paused = false),
        ["acknowledge"] => world.acknowledge(),
        ["acknowledge", nonce] => {
            let nonce = Some((*nonce).to_owned()).filter(|nonce| nonce != "nothing");
            world.edit(|cluster| cluster.spec.recovery.acknowledge = nonce);
        }
        ["accept", members @ ..] => {
            let members = members.iter().map(|word| member(word)).collect();
            world.edit(|cluster| cluster.spec.recovery.accept_unconfirmed = members);
        }
        ["hibernate"] => world.edit(|cluster| cluster.spec.hibernated = true),
        ["rouse"] => world.edit(|cluster| cluster.spec.hibernated = false),
        ["restarted", "at", time] => {
            let time = Some(Time(time.parse().expect("a time")));
            world.edit(|cluster| cluster.spec.restarted_at = time);
        }
        ["restarted", "never"] => world.edit(|cluster| cluster.spec.restarted_at = None),
        ["image", image] => {
            let image = (*image).to_owned();
            world.edit(|cluster| cluster.spec.image = Some(image));
        }
        ["no", "image"] => world.edit(|cluster| cluster.spec.image = None),
        ["template", image, "runs", command] => world.set_template(image, command),
        ["no", "template"] => world.edit(|cluster| cluster.spec.template = None),
        ["cpu", cpus] => {
            let cpu = Quantity((*cpus).to_owned());
            world.edit(|cluster| {
                cluster.spec.resources.requests.insert("cpu".into(), cpu);
            });
        }
        // Another operator, with another renderer, has created the pod.
        ["rendered", who, "by", revision, "as", hash] => {
            let pod = world.pod_mut(member(who));
            pod.renderer_revision = revision.parse().expect("a revision");
            pod.template_hash = (*hash).to_owned();
        }
        ["upgrade", "operator", "with", image] => {
            world.objects.default_image = (*image).to_owned();
            world.replace_operator();
        }
        ["pods"] => {
            let pods = world.objects.pods.values();
            return pods
                .map(|pod| {
                    let problem = pod.problem.as_ref().map(|what| format!(" {what:?}"));
                    let app = pod.app.as_ref().map(|app| {
                        let problem = app.problem.as_deref().unwrap_or("Ready");
                        let member = pod.container.as_deref().unwrap_or("not there");
                        format!(" member={member} app={:?} {problem}", app.images["app"])
                    });
                    format!(
                        "{} {} {} ready={}{}{}",
                        pod.name,
                        pod.uid,
                        pod.image,
                        pod.ready,
                        problem.unwrap_or_default(),
                        app.unwrap_or_default()
                    )
                })
                .collect();
        }
        // The kubelet or a person deletes the pod.
        ["crash", who] => world.pod_mut(member(who)).lifecycle = Lifecycle::Deleting,
        ["fail", who] => world.pod_mut(member(who)).phase = PodPhase::Ended,
        ["evict", who] => {
            let granted = world.evict(member(who));
            return vec![if granted {
                "granted".into()
            } else {
                "refused by the budget".into()
            }];
        }
        ["apps", "end", "in", seconds] => {
            let seconds = seconds.parse().expect("seconds");
            world.apps_end_at = Some(world.now + jiff::SignedDuration::from_secs(seconds));
        }
        ["cordon", node] => world.cordoned.push((*node).to_owned()),
        ["fill", "node", node] => world.full.push((*node).to_owned()),
        ["empty", "node", node] => world.full.retain(|known| known != node),
        ["kill", "node", node] => world.kill_node(node),
        ["kill", "node", "of", who] => {
            let node = world.pod_mut(member(who)).node.clone();
            world.kill_node(&node.expect("it runs somewhere"));
        }
        ["revive", "node", node] => world.revive_node(node),
        ["replacement", after, max] => {
            let max = max.parse().expect("a number of replacements an hour");
            let after = (*after).to_owned();
            world.edit(|cluster| {
                cluster.spec.replacement.after = after;
                cluster.spec.replacement.max_per_hour = max;
            });
        }
        ["drains", "replace"] => {
            world.edit(|cluster| {
                cluster.spec.replacement.on_drain = crds::cluster::OnDrain::Replace;
            });
        }
        ["fence", members @ ..] => {
            let members = members.iter().map(|word| member(word)).collect();
            world.edit(|cluster| cluster.spec.fenced = members);
        }
        ["size", size] => {
            let size = Quantity((*size).to_owned());
            world.edit(|cluster| cluster.spec.storage.size = size);
        }
        ["class", class] => {
            let class = Some((*class).to_owned());
            world.edit(|cluster| cluster.spec.storage.class_name = class);
        }
        ["volumes", "are", "fixed"] => world.has_fixed_volumes = true,
        ["volumes", "may", "grow"] => world.has_fixed_volumes = false,
        // Returns when the operator wants its timer to wake it.
        ["wake"] => {
            let at = world.plan().wake_at.expect("it wants to be woken");
            return vec![format!("in {} s", at.duration_since(world.now).as_secs())];
        }
        ["uncordon", node] => world.cordoned.retain(|known| known != node),
        ["lead", who] => {
            world.raft.leader = Some(member(who));
            world.raft.term += 1;
        }
        ["slow", who] => {
            world.raft.slow.insert(member(who));
        }
        ["fast", who] => {
            world.raft.slow.remove(&member(who));
        }
        ["damage", who] => {
            let uid = world
                .objects
                .volume_of(member(who))
                .expect("a volume")
                .uid
                .clone();
            world.disks.get_mut(&uid).expect("a disk").damage = Some("a frame is bad".into());
        }
        // Somebody has emptied the volume behind the PVC.
        ["wipe", who] => {
            let uid = world
                .objects
                .volume_of(member(who))
                .expect("a volume")
                .uid
                .clone();
            let disk = world.disks.get_mut(&uid).expect("a disk");
            (disk.stamped, disk.member, disk.known) = (false, None, None);
        }
        ["lose", "volume", who] => world.lose_volume(member(who)),
        // Somebody has recreated the PVC with its labels, so the old name now has another volume.
        ["exchange", "volume", who] => {
            let name = world
                .objects
                .volume_of(member(who))
                .expect("a volume")
                .name
                .clone();
            let uid = world.fresh("uid");
            let volume = world.objects.volumes.get_mut(&name).expect("it was found");
            world.disks.remove(&volume.uid);
            world.disks.insert(uid.clone(), Disk::default());
            volume.uid = uid;
            world.pod_mut(member(who)).lifecycle = Lifecycle::Deleting;
        }
        // A person labels a volume as retired, or removes the label.
        ["retire", who] => world.label_volume(member(who), VolumeState::Retired),
        ["unretire", who] => world.label_volume(member(who), VolumeState::Formatted),
        ["tls", secret] => {
            let secret = (*secret).to_owned();
            world.edit(|cluster| cluster.spec.tls.secret_name = Some(secret));
        }
        ["clients", "of", secret] => {
            let secret = (*secret).to_owned();
            world.edit(|cluster| cluster.spec.tls.client_ca_secret_name = Some(secret));
        }
        ["rotate", word] => {
            let word = (*word).to_owned();
            world.edit(|cluster| cluster.spec.tls.rotate = Some(word));
        }
        ["kubelet", "of", who, "stalls"] => {
            world.trust.stalled.insert(member(who));
        }
        ["kubelet", "of", who, "goes", "on"] => {
            world.trust.stalled.remove(&member(who));
        }
        ["trust"] => {
            let pods = world.objects.pods.values();
            let mut lines: Vec<String> = pods
                .map(|pod| format!("{} trusts {}", pod.name, world.trust.of(pod).join(",")))
                .collect();
            let status = world
                .cluster
                .as_ref()
                .and_then(|known| known.status.clone());
            let rotated = status.and_then(|status| status.tls?.rotated);
            lines.push(format!(
                "rotated for {}",
                rotated.as_deref().unwrap_or("nobody")
            ));
            return lines;
        }
        ["secret", name] => world.secrets.push((*name).to_owned()),
        ["let", account, "read"] => {
            let to = serde_json::json!([{"serviceAccount": account}]);
            let rules = serde_json::json!({"rules": [{"to": to, "may": ["Read"]}]});
            let rules = serde_json::from_value(rules).expect("rules of access");
            world.edit(|cluster| cluster.spec.access = Some(rules));
        }
        ["ask", "for", audiences] => {
            let audiences = audiences.split(',').map(str::to_owned).collect();
            world.edit(|cluster| {
                let access = cluster.spec.access.get_or_insert_default();
                access.audiences = audiences;
            });
        }
        ["take", "tokens", "of", secret] => {
            let secret = (*secret).to_owned();
            world.edit(|cluster| {
                let access = cluster.spec.access.get_or_insert_default();
                access.tokens_secret_name = Some(secret);
            });
        }
        ["let", "everybody", "in"] => world.edit(|cluster| cluster.spec.access = None),
        ["narrow", "budget"] => {
            let version = world.fresh("v");
            let budget = world.objects.budget.as_mut().expect("a budget");
            budget.object.drift = Drift::Changed;
            budget.object.version = version;
        }
        // The operator dies right after the effect that starts with these words.
        ["die", "after", words @ ..] => {
            let last = words.join(" ");
            for _ in 0..60 {
                world.turn();
                let seen = world.look().expect("there is a cluster");
                let planned = world.plan_for(&seen);
                let at = planned
                    .actions
                    .iter()
                    .position(|action| text::describe(action).starts_with(&last));
                let is_next = !planned.must_record(&seen.0);
                let effects_max = at.filter(|_| is_next).map_or(usize::MAX, |at| at + 1);
                let done = world.reconcile_once(&seen, effects_max);
                if effects_max != usize::MAX {
                    world.replace_operator();
                    return done;
                }
            }
            panic!("it never came to: {last}");
        }
        ["lose", "status"] => world.edit(|cluster| cluster.status = None),
        ["back", "up", "to", url] => {
            let url = (*url).to_owned();
            world.back_up(|policy| policy.destination.url = url);
        }
        ["back", "up", "no", "more"] => world.edit(|cluster| cluster.spec.backup = None),
        ["credentials", secret] => {
            let name = (*secret).to_owned();
            world.back_up(|policy| {
                policy.destination.credentials = Some(crds::destination::SecretName { name });
            });
        }
        ["schedule", fields @ ..] => {
            world.schedule_backups(&fields.join(" "));
        }
        ["suspend"] => world.back_up(|policy| policy.suspend = true),
        ["resume"] => world.back_up(|policy| policy.suspend = false),
        ["keep", count] => {
            let count = count.parse().expect("a number of backups");
            world.back_up(|policy| policy.keep.count = Some(count));
        }
        ["ship", "no", "log"] => world.back_up(|policy| policy.log_shipping = false),
        ["ship", "log"] => world.back_up(|policy| policy.log_shipping = true),
        ["backup", name] => world.create_backup(name),
        ["backups"] => {
            let status = |world: &World| world.cluster.clone()?.status?.backup;
            let mut lines = world.summary();
            lines.retain(|line| {
                let starts = ["backup ", "bucket ", "BackupReady ", "BackupVerified "];
                starts.iter().any(|start| line.starts_with(start))
            });
            if let Some(status) = status(world) {
                let at = |time: Option<k8s_openapi::apimachinery::pkg::apis::meta::v1::Time>| {
                    time.map_or("never".into(), |time| time.0.to_string())
                };
                lines.push(format!(
                    "last success {}, recoverable from {} to {}",
                    at(status.last_success),
                    at(status.recoverable_from),
                    at(status.recoverable_to)
                ));
            }
            return lines;
        }
        ["until", "a", "backup", "is", "under", "way"] => {
            let member = world.until_under_way();
            return vec![format!("at {}", text::short(member))];
        }
        ["replace", "operator"] => world.replace_operator(),
        ["bucket", "lacks", right] => world.bucket.lacks = Some((*right).to_owned()),
        ["bucket", "lacks", "nothing", "more"] => world.bucket.lacks = None,
        ["bucket", "rots", "no", "more"] => world.bucket.rot = None,
        ["bucket", "rots", words @ ..] => world.bucket.rot = Some(words.join(" ")),
        ["bucket", "is", "down"] => world.bucket.is_down = true,
        ["bucket", "is", "up"] => world.bucket.is_down = false,
        ["restore", "reads", backup] => {
            let in_use = &mut world.objects.backups.in_use;
            in_use.insert((*backup).to_owned());
        }
        ["delete", "cluster"] => world.delete_cluster(),
        ["tick", seconds] => world.tick(seconds.parse().expect("seconds")),
        _ => panic!("no such command: {line}"),
    }
    Vec::new()
}

fn play(script: &str) -> String {
    let mut world = World::new();
    let mut transcript = String::new();
    for line in script.lines() {
        if let Some(order) = line.strip_prefix("> ") {
            transcript.push_str(line);
            transcript.push('\n');
            for output in command(&mut world, order) {
                transcript.push_str(&format!("  {output}\n"));
            }
        } else if line.starts_with('#') || line.is_empty() {
            transcript.push_str(line);
            transcript.push('\n');
        }
    }
    transcript
}

#[test]
fn every_scenario_matches_its_transcript() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scenarios");
    let mut cases: Vec<_> = std::fs::read_dir(&dir)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    cases.sort();
    assert!(!cases.is_empty());
    for case in cases {
        let written = std::fs::read_to_string(&case).unwrap();
        let actual = play(&written);
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(&case, &actual).unwrap();
        } else {
            assert!(
                actual == written,
                "{} went differently:\n{actual}",
                case.display()
            );
        }
    }
}
