//! The encodings that feature level 7 added.

use std::borrow::Cow;

use super::*;
use crate::format::Row;
use crate::model::{
    Budget, ByResource, CapacityRow, Evicted, LimitCause, Part, Quotas, Resource, SealRow,
    Shortage, WriteOutcome, WriteRow,
};

pub fn encodings(golden: &mut Golden) {
    let [memory, storage] =
        [(300, 1), (7, 2)].map(|(bytes, member_id)| Budget { bytes, member_id });
    let budgets = ByResource { memory, storage };
    let quota = v1::Quota {
        namespaces: vec!["n*".into(), "ns".into()],
        memory_bytes: 300,
        storage_bytes: 0,
    };
    let quotas = Quotas::parse(&[quota]).expect("valid");
    let filter = TaskFilter::new(name("q"), Selection::of_states([TaskState::Discarded]));
    let found = Target::Found(Box::new(filter), vec![2, 300]);
    golden.line("7/command/budgets", Command::SetBudgets(budgets));
    golden.line("7/command/quotas", Command::SetQuotas(quotas.clone()));
    golden.line(
        "7/command/cancel-found",
        Command::Act(action_of(found, Action::Cancel)),
    );

    let shortage = Shortage {
        namespace: name("ns"),
        resource: Resource::Storage,
        cause: LimitCause::Quota,
        used_bytes: 300,
        limit_bytes: 2,
        others_bytes: 3,
        largest: (Part::History, 4),
        is_temporary: false,
        parent: Some(id("t1")),
    };
    golden.line(
        "7/rejection/no-space",
        Rejection::NoSpace(Box::new(shortage)),
    );
    golden.line("7/resources", Resource::ALL);
    golden.line("7/causes", [LimitCause::Quota, LimitCause::Store]);
    golden.line("7/parts", *Part::PROTECTED.first_chunk::<7>().unwrap());
    golden.line(
        "7/limits",
        [LimitKind::NamespaceQueues, LimitKind::NamespaceSchedules],
    );

    let seal = SealRow {
        record: 1,
        index: 2,
        state_hash: 1 << 100,
    };
    let write = WriteRow {
        revision: 2,
        id: [3; 16],
        body_hash: [4; 16],
        lease_time_ms: LeaseTime(300),
        outcome: WriteOutcome::Done([5].into()),
        namespace: None,
    };
    let capacity = CapacityRow {
        budgets,
        inherited_bytes: ByResource {
            memory: 8,
            storage: 9,
        },
        evicted: Evicted::ALL.map(|what| what as u64),
    };
    for (what, row) in [
        ("seal", Row::Seal(seal)),
        (
            "write",
            Row::NamespaceWrite(NamespaceId(1), Cow::Owned(write)),
        ),
        ("capacity", Row::Capacity(capacity)),
        ("quotas", Row::Quotas(Cow::Owned(quotas))),
    ] {
        // Rows cannot be compared, so the line has their bytes, after a length.
        let bytes = postcard::to_vec(&row).expect("plain values");
        golden.line(&format!("7/row/{what}"), bytes);
    }
}
