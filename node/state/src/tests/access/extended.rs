//! Users, groups, namespace patterns and the `Monitor` permission.

use super::*;
use crate::model::OidcProvider;

fn row_with(rule: AccessRule) -> AccessRow {
    AccessRow {
        access: AccessPolicy { rules: vec![rule] },
        ..AccessRow::default()
    }
}

#[test]
fn a_name_matches_only_subjects_of_its_own_kind() {
    let user = |name: &str, group: &str| Caller::User {
        name: name.into(),
        groups: vec![group.into()],
    };
    let subjects = [user("a", ""), Caller::Group("a".into()), token("a")];
    for (at, caller) in [user("a", "b"), user("b", "a"), token("a")]
        .iter()
        .enumerate()
    {
        assert_eq!(
            subjects.each_ref().map(|it| caller.matches(it)),
            [0, 1, 2].map(|it| it == at)
        );
    }
}

#[test]
fn a_namespace_pattern_applies_to_checks_and_lists() {
    for (texts, from, expected) in [
        (&["n*", "ns"][..], "", 1),
        (&["*"], "ns", 1),
        (&["*"], "nt", 0),
        (&["n", "nsa*", "m*"], "", 0),
    ] {
        let mut world = world();
        let row = row_with(AccessRule {
            namespaces: patterns(texts).unwrap(),
            ..rule("a", &[Permission::Monitor])
        });
        let may = |permission| {
            row.access.may(
                &token("a"),
                permission,
                &Scope::Queue(name("ns"), name("mail")),
            )
        };
        assert_eq!(
            (may(Permission::Monitor), may(Permission::Read)),
            (texts[0] != "n", false)
        );
        world.one(Command::SetAccess(Some(Box::new(row))));
        let filter = crate::query::QueueFilter {
            namespace: None,
            prefix: "mail".into(),
        };
        let cursor = crate::query::QueueCursor {
            namespace: from.into(),
            queue: String::new(),
        };
        assert_eq!(
            world
                .state
                .list_queues(Some(&token("a")), &filter, &cursor, 9, 0)
                .queues
                .len(),
            expected,
            "{texts:?}"
        );
    }
}

#[test]
fn each_extension_survives_encoding() {
    let plain = || rule("a", &[Permission::Read]);
    let oidc = OidcProvider {
        issuer: "i".into(),
        audience: "a".into(),
        extra_audiences: Vec::new(),
        ca_bundle: None,
        username_claim: "u".into(),
        groups_claim: "g".into(),
    };
    let with_oidc = |oidc| AccessRow {
        oidc: Some(oidc),
        ..row_with(plain())
    };
    let monitor = rule("a", &[Permission::Monitor]);
    let pattern = AccessRule {
        namespaces: Pattern::ALL.to_vec(),
        ..plain()
    };
    let two_audiences = OidcProvider {
        extra_audiences: vec!["b".into()],
        ..oidc.clone()
    };
    for row in [
        row_with(monitor),
        row_with(pattern),
        with_oidc(oidc),
        with_oidc(two_audiences),
    ] {
        assert_eq!(
            postcard::from_bytes(&postcard::to_vec(&row).unwrap()),
            Ok(row)
        );
    }
}
