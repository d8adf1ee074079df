//! Page tokens are opaque to callers, and valid only for the list that returned them.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use crate::error::{Case, Problem};
use limits::KEY_BYTES_MAX;
use service::request::{List, ListRecords};
use state::id::{Key, Name};
use state::task::queues::{QueueFilter, QueuePlace};

const VERSION: u8 = 1;
/// The bytes of a checksum. A token has its version, a position and a checksum.
const CHECK_BYTES: usize = 8;

/// Returns the token that continues `list` after `after_seq`.
pub fn write(after_seq: u64, list: &List) -> String {
    seal(&after_seq.to_be_bytes(), of_list(list))
}

pub fn read(token: &str, list: &List) -> Result<u64, Problem> {
    let position = open(token, of_list(list)).and_then(|position| position.try_into().ok());
    let position = position.ok_or_else(|| refused("queue and states"))?;
    Ok(u64::from_be_bytes(position))
}

/// Returns the token that continues a list of records after `key`.
pub fn write_key(key: &Key, list: &ListRecords) -> String {
    seal(key.as_str().as_bytes(), of_records(list))
}

pub fn read_key(token: &str, list: &ListRecords) -> Result<Key, Problem> {
    let position = open(token, of_records(list)).and_then(|bytes| String::from_utf8(bytes).ok());
    let key = position.and_then(|key| Key::parse(&key).ok());
    key.ok_or_else(|| refused("prefix and order"))
}

/// Returns the token that continues a list of queues at `place`.
pub fn write_place(place: &QueuePlace, filter: &QueueFilter) -> String {
    let position = format!("{}/{}", place.namespace, place.queue);
    seal(position.as_bytes(), of_queues(filter))
}

pub fn read_place(token: &str, filter: &QueueFilter) -> Result<QueuePlace, Problem> {
    let position = open(token, of_queues(filter)).and_then(|bytes| String::from_utf8(bytes).ok());
    let position = position.ok_or_else(|| refused("namespace and prefix"))?;
    let (namespace, queue) = position.split_once('/').unwrap_or((&position, ""));
    Ok(QueuePlace {
        namespace: namespace.to_owned(),
        queue: queue.to_owned(),
    })
}

/// Returns the token that continues a list of schedules at `name`.
pub fn write_name(name: &Name, namespace: &Name) -> String {
    seal(name.as_str().as_bytes(), of_schedules(namespace))
}

pub fn read_name(token: &str, namespace: &Name) -> Result<String, Problem> {
    let position = open(token, of_schedules(namespace));
    let name = position.and_then(|bytes| String::from_utf8(bytes).ok());
    name.ok_or_else(|| refused("namespace"))
}

fn refused(same: &str) -> Problem {
    let detail = format!("invalid page_token: it must come from a request with the same {same}");
    Problem::new(Case::PageTokenInvalid, detail)
}

fn seal(position: &[u8], of: Vec<u8>) -> String {
    let token = [&[VERSION][..], position, &check(position, &of)].concat();
    URL_SAFE_NO_PAD.encode(token)
}

/// Returns the position in a token, if the token is one of this list.
fn open(token: &str, of: Vec<u8>) -> Option<Vec<u8>> {
    // Longer tokens are not worth decoding: the longest position is a key.
    let token = Some(token).filter(|token| token.len() <= 2 * KEY_BYTES_MAX)?;
    let bytes = URL_SAFE_NO_PAD.decode(token).ok()?;
    let (version, rest) = bytes.split_first()?;
    let (position, found) = rest.split_last_chunk::<CHECK_BYTES>()?;
    (*version == VERSION && *found == check(position, &of)).then(|| position.to_vec())
}

fn check(position: &[u8], of: &[u8]) -> [u8; CHECK_BYTES] {
    let mut hasher = blake3::Hasher::new();
    hasher.update(position).update(of);
    *hasher
        .finalize()
        .as_bytes()
        .first_chunk()
        .expect("a BLAKE3 hash has 32 bytes")
}

fn of_list(list: &List) -> Vec<u8> {
    let names = [list.namespace.as_str(), "\0", list.queue.as_str(), "\0"];
    let states = list.selection.states.iter().map(|state| *state as u8);
    names.concat().bytes().chain(states).collect()
}

fn of_records(list: &ListRecords) -> Vec<u8> {
    let order = if list.descending { "down" } else { "up" };
    let namespace = list.namespace.as_str();
    ["records\0", namespace, "\0", &list.prefix, "\0", order]
        .concat()
        .into()
}

fn of_queues(filter: &QueueFilter) -> Vec<u8> {
    let namespace = filter.namespace.as_ref().map_or("", |name| name.as_str());
    ["queues\0", namespace, "\0", &filter.prefix]
        .concat()
        .into()
}

fn of_schedules(namespace: &Name) -> Vec<u8> {
    ["schedules\0", namespace.as_str()].concat().into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use state::command::TaskState;

    fn list(queue: &str, states: Vec<TaskState>) -> List {
        List {
            namespace: Name::parse("n").unwrap(),
            queue: Name::parse(queue).unwrap(),
            selection: state::command::Selection::of_states(states),
            page_size: 10,
            after_seq: 0,
            with_payload: false,
        }
    }

    #[test]
    fn a_token_for_records_continues_its_own_list_only() {
        let list = |prefix: &str, descending| ListRecords {
            namespace: Name::parse("n").unwrap(),
            prefix: prefix.into(),
            descending,
            page_size: 10,
            after: None,
        };
        let (mine, key) = (list("a", false), Key::parse("a/é").unwrap());
        let token = write_key(&key, &mine);
        assert_eq!(read_key(&token, &mine), Ok(key));
        assert!(read_key(&token, &list("b", false)).is_err());
        assert!(read_key(&token, &list("a", true)).is_err());
        for broken in ["", "?", "Ag", &token[1..], &"A".repeat(1 << 20)] {
            assert!(read_key(broken, &mine).is_err());
        }
    }

    #[test]
    fn a_token_continues_its_own_list_only() {
        let mine = list("q", vec![TaskState::Running]);
        let token = write(42, &mine);
        assert_eq!(read(&token, &mine), Ok(42));
        for other in [list("r", vec![TaskState::Running]), list("q", vec![])] {
            assert_eq!(
                read(&token, &other).unwrap_err().case,
                Case::PageTokenInvalid
            );
        }
        for broken in ["", "?", "AAAA", &token[1..], &format!("{token}A")] {
            assert_eq!(
                read(broken, &mine).unwrap_err().case,
                Case::PageTokenInvalid,
                "{broken}"
            );
        }
    }

    #[test]
    fn a_token_of_queues_continues_the_same_list_of_queues_only() {
        let filter = |namespace: Option<&str>, prefix: &str| QueueFilter {
            namespace: namespace.map(|name| Name::parse(name).unwrap()),
            prefix: prefix.into(),
        };
        let place = QueuePlace {
            namespace: "shop".into(),
            queue: "mail".into(),
        };
        let mine = filter(None, "ma");
        let token = write_place(&place, &mine);
        assert_eq!(read_place(&token, &mine), Ok(place));
        let others = [filter(Some("shop"), "ma"), filter(None, "m")];
        for other in others {
            assert!(read_place(&token, &other).is_err(), "{other:?}");
        }
        assert!(read_place(&write(42, &list("q", vec![])), &mine).is_err());
    }
}
