//! Replaces short member names such as `m2` with pod names in conditions and Events, because users look them up with
//! kubectl. Waits and actions describe themselves without knowing their cluster, so this happens last.

use crds::conditions::truncate_message;
use crds::{MemberId, TaskStoreClusterStatus, names};

use crate::world::short;

/// The word after one of these is a name that the user chose, even if it looks like a member.
const KINDS: [&str; 9] = [
    "node",
    "namespace",
    "Secret",
    "PVC",
    "class",
    "backup",
    "restore",
    "TaskStoreRestore",
    "ServiceAccount",
];

pub fn in_conditions(status: &mut TaskStoreClusterStatus, cluster: &str) {
    for condition in &mut status.conditions {
        condition.message = truncate_message(in_text(&condition.message, cluster));
    }
}

pub fn in_text(text: &str, cluster: &str) -> String {
    let mut previous = "";
    let words = text.split(' ').map(|word| {
        let is_name = KINDS.contains(&std::mem::replace(&mut previous, word));
        let renamed = (!is_name).then(|| in_word(word, cluster)).flatten();
        renamed.unwrap_or_else(|| word.to_owned())
    });
    words.collect::<Vec<_>>().join(" ")
}

/// Returns `None` unless the word is a list of members, apart from punctuation.
fn in_word(word: &str, cluster: &str) -> Option<String> {
    let members = word.trim_start_matches('(');
    let members = members.trim_end_matches([')', ',', ';', ':']);
    let pod = |name: &str| Some(names::pod(cluster, member(name)?));
    let pods: Vec<String> = members.split(',').map(pod).collect::<Option<_>>()?;
    Some(word.replacen(members, &pods.join(", "), 1))
}

/// The inverse of [`short`].
fn member(name: &str) -> Option<MemberId> {
    let (incarnation, number) = name.split_once('m')?;
    let incarnation = incarnation.strip_prefix('i').unwrap_or("1");
    let member = MemberId::new(incarnation.parse().ok()?, number.parse().ok()?);
    (short(member) == name).then_some(member)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_get_pod_names_and_other_words_stay() {
        for (text, expected) in [
            ("voters are m1,m2", "voters are db-1-1, db-1-2"),
            ("(i2m13): m4; m5,", "(db-2-13): db-1-4; db-1-5,"),
            ("m1 runs on node m2", "db-1-1 runs on node m2"),
        ] {
            assert_eq!(in_text(text, "db"), expected);
        }
        let others = "Secret m1 m5.large 5m vm2 m02 m1-1-1 app:m1 \"m1\"  m, i1m1 m1,x";
        assert_eq!(in_text(others, "db"), others);
    }
}
