//! Damage to the identity file, and to `CURRENT`, which names the directory in use.

use crate::case::{self, Row, name};
use crate::damage::{DAMAGES, Damage};
use crate::fixture::{Fixture, HOME, Kind, current_path, identity_path};
use crate::tally::Tally;

pub async fn trials(fixtures: &[Fixture], rng: &mut fastrand::Rng) -> Tally {
    let mut tally = Tally::default();
    for fixture in fixtures {
        let what = "untouched";
        case::run(
            &mut tally,
            fixture,
            &fixture.files,
            case::untouched(fixture),
            what,
        )
        .await;
        for damage in DAMAGES.into_iter().flat_map(|damage| [damage; 8]) {
            stamp(&mut tally, fixture, damage, rng).await;
            current(&mut tally, fixture, damage, rng).await;
        }
        directories(&mut tally, fixture).await;
    }
    tally
}

async fn stamp(tally: &mut Tally, fixture: &Fixture, damage: Damage, rng: &mut fastrand::Rng) {
    let mut files = fixture.files.clone();
    if !damage.hit(&identity_path(), &mut files, fixture, rng) {
        return;
    }
    let expected = match damage {
        Damage::Foreign => Row::Damaged("the volume is stamped with cluster id other"),
        Damage::Gone => Row::Damaged("the identity file is missing"),
        _ => Row::Damaged("the identity file"),
    };
    let what = name(&[&"identity", &damage]);
    case::run(tally, fixture, &files, expected, &what).await;
}

async fn current(tally: &mut Tally, fixture: &Fixture, damage: Damage, rng: &mut fastrand::Rng) {
    let mut files = fixture.files.clone();
    if !damage.hit(&current_path(), &mut files, fixture, rng) {
        return;
    }
    let text = files
        .get(&current_path())
        .map(|bytes| std::str::from_utf8(bytes));
    let expected = match text {
        // White space at the end does not change the meaning.
        Some(Ok(text)) if text.trim_end() == HOME => case::untouched(fixture),
        _ => Row::Damaged("CURRENT"),
    };
    let what = name(&[&"CURRENT", &damage, &text]);
    case::run(tally, fixture, &files, expected, &what).await;
}

/// Removes whole directories.
async fn directories(tally: &mut Tally, fixture: &Fixture) {
    let without = |lost: &str| {
        let mut files = fixture.files.clone();
        files.retain(|path, _| !path.starts_with(lost));
        files
    };
    let lost_home = Row::Damaged("CURRENT names store-1, which is missing");
    case::run(tally, fixture, &without(HOME), lost_home, "no home").await;
    case::run(tally, fixture, &without(""), Row::Blank, "an empty volume").await;
    let no_log = Row::Damaged("missing");
    case::run(tally, fixture, &without("store-1/log"), no_log, "no log").await;
    if fixture.kind == Kind::Fresh {
        let mut files = fixture.files.clone();
        let path = crate::fixture::snapshot_path(crate::fixture::NEWEST);
        files.insert(path, b"anything".to_vec());
        let row = Row::Damaged("there is a snapshot but no log");
        case::run(tally, fixture, &files, row, "a snapshot without a log").await;
    }
}
