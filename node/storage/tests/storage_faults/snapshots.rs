//! Damage to the kept snapshots, and to the marker of an install.

use crate::case::{self, Row, name};
use crate::damage::{DAMAGES, Damage};
use crate::fixture::{
    END, Files, Fixture, Kind, NEWEST, OLDER, SENT, SENT_END, marker_path, snapshot_path,
};
use crate::tally::Tally;

/// What happened to a snapshot.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Snapshot {
    #[default]
    Whole,
    Bad,
    Gone,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Marker {
    #[default]
    Whole,
    /// The marker is missing, or names another position.
    Other,
    Unreadable,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct FileStates {
    pub newest: Snapshot,
    pub older: Snapshot,
    pub marker: Marker,
}

/// Returns the expected outcome of a start, by what happened to which file. This is the start table once more.
pub fn row(kind: Kind, states: FileStates) -> Row {
    let starts = |base, end| Row::Starts {
        base,
        end: Some(end),
    };
    let none_good = Row::Damaged("no valid snapshot");
    let FileStates {
        newest,
        older,
        marker,
    } = states;
    let (has_newest, has_older) = (newest == Snapshot::Whole, older == Snapshot::Whole);
    match kind {
        Kind::Fresh => Row::Starts {
            base: None,
            end: None,
        },
        Kind::NoSnapshot => starts(None, END),
        Kind::OneSnapshot | Kind::TwoSnapshots if has_newest => starts(Some(NEWEST), END),
        Kind::TwoSnapshots if has_older => starts(Some(OLDER), END),
        Kind::OneSnapshot | Kind::TwoSnapshots => starts(None, END),
        Kind::PurgedBehindOlder | Kind::PurgedBehindNewest if has_newest => {
            starts(Some(NEWEST), END)
        }
        Kind::PurgedBehindOlder if has_older => starts(Some(OLDER), END),
        Kind::PurgedBehindOlder | Kind::PurgedBehindNewest => none_good,
        _ if marker == Marker::Unreadable => Row::Damaged("installing marker"),
        Kind::Installed | Kind::InstalledMarked if has_newest => starts(Some(SENT), SENT_END),
        Kind::Installed | Kind::InstalledMarked => none_good,
        Kind::Installing => match (newest, older, marker) {
            (Snapshot::Whole, _, Marker::Whole) => starts(Some(SENT), SENT),
            (Snapshot::Whole | Snapshot::Bad, _, Marker::Other) => {
                Row::Damaged("beyond the end of the log")
            }
            // The log is whole, so the install looks as if it had not begun.
            (_, Snapshot::Whole, _) => starts(Some(NEWEST), END),
            (..) => none_good,
        },
    }
}

/// Returns the positions of the newest and the older snapshot.
pub fn kept(kind: Kind) -> [Option<u64>; 2] {
    match kind {
        Kind::Fresh | Kind::NoSnapshot => [None, None],
        Kind::OneSnapshot => [Some(NEWEST), None],
        Kind::TwoSnapshots | Kind::PurgedBehindOlder | Kind::PurgedBehindNewest => {
            [Some(NEWEST), Some(OLDER)]
        }
        Kind::Installing | Kind::Installed | Kind::InstalledMarked => [Some(SENT), Some(NEWEST)],
    }
}

pub async fn trials(fixtures: &[Fixture], rng: &mut fastrand::Rng) -> Tally {
    let mut tally = Tally::default();
    for fixture in fixtures {
        files(&mut tally, fixture, rng).await;
        places(&mut tally, fixture).await;
        markers(&mut tally, fixture, rng).await;
        bystanders(&mut tally, fixture, rng).await;
    }
    tally
}

/// Damages the newest snapshot, the older one, and both.
async fn files(tally: &mut Tally, fixture: &Fixture, rng: &mut fastrand::Rng) {
    let [newest, older] = kept(fixture.kind);
    for hits in [[true, false], [false, true], [true, true]] {
        for damage in DAMAGES.into_iter().flat_map(|damage| [damage; 12]) {
            let mut files = fixture.files.clone();
            let mut state = |is_hit: bool, index: Option<u64>| {
                let path = snapshot_path(index.unwrap_or(0));
                match is_hit && damage.hit(&path, &mut files, fixture, rng) {
                    true if damage == Damage::Gone => Snapshot::Gone,
                    true => Snapshot::Bad,
                    false => Snapshot::Whole,
                }
            };
            let states = FileStates {
                newest: state(hits[0], newest),
                older: state(hits[1], older),
                marker: Marker::Whole,
            };
            if states.newest == Snapshot::Whole && states.older == Snapshot::Whole {
                continue;
            }
            let what = name(&[&damage, &states]);
            case::run(tally, fixture, &files, row(fixture.kind, states), &what).await;
        }
    }
}

/// Puts good snapshots under wrong names.
async fn places(tally: &mut Tally, fixture: &Fixture) {
    let [Some(newest), Some(older)] = kept(fixture.kind) else {
        return;
    };
    let (newest, older) = (snapshot_path(newest), snapshot_path(older));
    let both = |newest, older| FileStates {
        newest,
        older,
        marker: Marker::Whole,
    };
    let rows = [
        (&older, &newest, both(Snapshot::Bad, Snapshot::Bad)),
        (&older, &older, both(Snapshot::Bad, Snapshot::Whole)),
        (&newest, &newest, both(Snapshot::Whole, Snapshot::Bad)),
    ];
    for (as_newest, as_older, states) in rows {
        let mut files = fixture.files.clone();
        files.insert(newest.clone(), fixture.files[as_newest].clone());
        files.insert(older.clone(), fixture.files[as_older].clone());
        let what = name(&[&"misplaced", &states]);
        case::run(tally, fixture, &files, row(fixture.kind, states), &what).await;
    }
}

async fn markers(tally: &mut Tally, fixture: &Fixture, rng: &mut fastrand::Rng) {
    let Some(whole) = fixture.files.get(&marker_path()) else {
        return;
    };
    for damage in DAMAGES.into_iter().flat_map(|damage| [damage; 20]) {
        for newest in [Snapshot::Whole, Snapshot::Bad, Snapshot::Gone] {
            let mut files = fixture.files.clone();
            damage.hit(&marker_path(), &mut files, fixture, rng);
            let marker = match files.get(&marker_path()) {
                Some(bytes) if bytes == whole => continue,
                None => Marker::Other,
                Some(bytes) if is_position(bytes) => Marker::Other,
                Some(_) => Marker::Unreadable,
            };
            hit_newest(&mut files, fixture, newest, rng);
            let states = FileStates {
                newest,
                older: Snapshot::Whole,
                marker,
            };
            let what = name(&[&damage, &states]);
            case::run(tally, fixture, &files, row(fixture.kind, states), &what).await;
        }
    }
}

fn hit_newest(files: &mut Files, fixture: &Fixture, state: Snapshot, rng: &mut fastrand::Rng) {
    let [Some(newest), _] = kept(fixture.kind) else {
        return;
    };
    let damage = match state {
        Snapshot::Whole => return,
        Snapshot::Bad => Damage::Flip,
        Snapshot::Gone => Damage::Gone,
    };
    damage.hit(&snapshot_path(newest), files, fixture, rng);
}

/// Whether the marker is two numbers with a dash between them.
fn is_position(bytes: &[u8]) -> bool {
    let text = std::str::from_utf8(bytes).unwrap_or_default();
    let parts: Vec<&str> = text.split('-').collect();
    let is_number = |part: &&str| part.parse::<u64>().is_ok();
    parts.len() == 2 && parts.iter().all(is_number)
}

/// Puts other files beside the snapshots. A start ignores them, whatever they contain.
async fn bystanders(tally: &mut Tally, fixture: &Fixture, rng: &mut fastrand::Rng) {
    let names = [
        "ballast",
        "cut.tmp",
        "arrived-0.tmp",
        "arrived-0-installing.tmp",
        "installing.tmp",
        "receive-0123456789abcdef0123456789abcdef.tmp",
        "00000000000000000002-00000000000000000099.snapshot.bad",
        "lost+found",
    ];
    for file in names {
        let mut files = fixture.files.clone();
        let path = marker_path().with_file_name(file);
        files.insert(path, (0..rng.usize(0..9_000)).map(|_| rng.u8(..)).collect());
        let what = name(&[&"beside", &file]);
        case::run(tally, fixture, &files, case::untouched(fixture), &what).await;
    }
}
