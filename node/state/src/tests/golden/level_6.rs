//! The encodings that feature level 6 added.

use super::*;
use crate::commands::{Drain, Evict};
use crate::model::{Namespaces, Ownership, QueueLimit, Split, TakeoverPhase, TakeoverRow};

pub fn encodings(golden: &mut Golden) {
    let destination = Encoded(v1::BackupDestination {
        url: "s3://b".into(),
        ..Default::default()
    });
    let namespaces = || Namespaces::parse(&["a", "b*"]).expect("patterns");
    let limits = v1::QueueSettings {
        max_length: 1,
        max_bytes: 300,
        ..Default::default()
    };
    let commands = [
        Command::SetTakeover(Some(Box::new(destination.clone()))),
        Command::SetTakeover(None),
        Command::Drain(Drain {
            successor: "s".into(),
            drain_ms: 300,
            record: 2,
            namespaces: namespaces(),
        }),
        Command::DeleteNamespace(name("ns")),
        Command::Evict(Evict {
            finished_until_ms: 300,
            tombstone_bytes_max: 2,
        }),
        Command::ConfigureQueue(configure_of("q", limits)),
    ];
    for command in commands {
        golden.line("6/command", command);
    }

    let draining = TakeoverPhase::Draining {
        successor: "s".into(),
        deadline_ms: LeaseTime(300),
        namespaces: namespaces(),
    };
    let sealed = TakeoverPhase::Sealed {
        successor: "s".into(),
    };
    for phase in [TakeoverPhase::Allowed, draining, sealed] {
        let destination = destination.clone();
        golden.line("6/row/takeover", TakeoverRow { destination, phase });
    }
    let ownership = Ownership {
        namespaces: Namespaces::default(),
        splits: vec![Split {
            seal_index: 300,
            has_deletions: true,
            ..Split::new("s".into(), namespaces())
        }],
        last_record: 2,
    };
    golden.line("6/row/ownership", ownership);

    let full = |setting| Rejection::QueueFull {
        queue: name("q"),
        setting,
        limit: 300,
    };
    let rejections = [
        full(QueueLimit::Length),
        full(QueueLimit::Bytes),
        Rejection::PayloadOverQueueLimit {
            queue: name("q"),
            bytes: 300,
            limit: 2,
        },
        Rejection::NamespaceMoved {
            namespace: name("ns"),
            successor: "s".into(),
        },
        Rejection::NamespaceNotServed {
            namespace: name("ns"),
        },
        Rejection::NamespaceNotMoved {
            namespace: name("ns"),
        },
    ];
    for rejection in rejections {
        golden.line("6/rejection", rejection);
    }
    golden.line(
        "6/outcome/namespace-deleted",
        Outcome::NamespaceDeleted(Ok(true)),
    );
}
