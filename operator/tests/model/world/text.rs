//! Tests write `m2` for the member `demo-1-2`, and `i2m4` for `demo-2-4`.

use crds::MemberId;
use operator::actions::Action;
use operator::world::Names;

pub const NAMES: Names = Names("demo");

pub fn short(member: MemberId) -> String {
    match member.incarnation() {
        1 => format!("m{}", member.number()),
        later => format!("i{later}m{}", member.number()),
    }
}

pub fn list<'a>(members: impl IntoIterator<Item = &'a MemberId>) -> String {
    Vec::from_iter(members.into_iter().copied().map(short)).join(",")
}

/// Formats a message with short names. PVCs are named like members, so it uses a cluster name that no PVC has.
pub fn abbreviated(message: impl FnOnce(Names) -> String) -> String {
    let message = message(Names("§"));
    let mut parts = message.split("§-");
    let mut text = parts.next().unwrap().to_owned();
    for part in parts {
        let (incarnation, part) = part.split_once('-').unwrap();
        let (number, rest) = part.split_at(
            part.find(|it: char| !it.is_ascii_digit())
                .unwrap_or(part.len()),
        );
        text += &short(MemberId::new(
            incarnation.parse().unwrap(),
            number.parse().unwrap(),
        ));
        text += if rest == ", " { "," } else { rest };
    }
    text
}

pub fn describe(action: &Action) -> String {
    abbreviated(|names| action.info(names).message)
}
