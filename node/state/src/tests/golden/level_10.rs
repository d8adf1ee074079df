//! The encodings that feature level 10 added.

use super::*;
use crate::model::OidcProvider;

pub fn encodings(golden: &mut Golden) {
    workflow_rows(golden);
    let purge = action_of(Target::Ids(vec![id("t1")]), Action::Purge);
    golden.line("10/command/purge", Command::Act(purge));
    extra_audiences(golden);
}

fn workflow_rows(golden: &mut Golden) {
    let mut world = World::at_level(10, Limits::default());
    let steps = [("last", ""), ("first", "last")].map(|(id, parent)| {
        let fields = v1::NewTask {
            parent: parent.into(),
            needs_success: parent.is_empty(),
            ..Default::default()
        };
        creation(id, fields)
    });
    world.one(Command::CreateTasks(create_of("q", steps.into())));
    for row in world.state.tables().rows() {
        if let Row::LegacyWorkflow(..) = row {
            let bytes = postcard::to_vec(&row).expect("plain values");
            golden.line("10/row/workflow", bytes);
        }
    }
}

fn extra_audiences(golden: &mut Golden) {
    let row = AccessRow {
        oidc: Some(OidcProvider {
            issuer: "i".into(),
            audience: "a".into(),
            extra_audiences: vec!["b".into(), "c".into()],
            ca_bundle: None,
            username_claim: "u".into(),
            groups_claim: "g".into(),
        }),
        ..AccessRow::default()
    };
    golden.line("10/command/access", Command::SetAccess(Some(Box::new(row))));
}
