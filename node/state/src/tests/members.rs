//! Member ids are never reused.

use super::*;
use crate::commands::ReserveMembers;
use crate::model::{LimitKind, Rejection};

fn reserve(
    world: &mut World,
    operation: &str,
    count: u32,
    above: u64,
) -> Result<Vec<u64>, Rejection> {
    let reserve = ReserveMembers {
        operation_id: operation.into(),
        count,
        above,
    };
    match world
        .apply(vec![Command::ReserveMembers(reserve)])
        .remove(0)
    {
        Outcome::Reserved(result) => result,
        other => panic!("{other:?}"),
    }
}

#[test]
fn member_ids_increase_and_reservations_are_idempotent() {
    let mut world = World::new();
    assert_eq!(reserve(&mut world, "a", 2, 3), Ok(vec![4, 5]));
    assert_eq!(reserve(&mut world, "b", 1, 0), Ok(vec![6]));
    assert_eq!(reserve(&mut world, "a", 2, 9), Ok(vec![4, 5]));
    assert_eq!(reserve(&mut world, "c", 1, 9), Ok(vec![10]));
    let at_limit = |limit, max| Err(Rejection::AtLimit { limit, max });
    assert_eq!(
        reserve(&mut world, "d", 65, 0),
        at_limit(LimitKind::MembersReserved, 64)
    );
    assert_eq!(
        reserve(&mut world, "e", 1, u64::MAX),
        at_limit(LimitKind::MemberNumber, u64::MAX)
    );
    world.check();
}

#[test]
fn an_id_from_a_configuration_is_never_reused() {
    let mut world = World::new();
    world.state.note_members([3, 5, 4]);
    world.state.note_members([1, 2, 3]);
    assert_eq!(reserve(&mut world, "a", 2, 3), Ok(vec![6, 7]));
    world.check();
}

#[test]
fn the_last_sixty_four_operations_are_remembered() {
    let mut world = World::new();
    for n in 0..65 {
        reserve(&mut world, &format!("o{n}"), 1, 0).expect("reserved");
    }
    assert_eq!(reserve(&mut world, "o1", 1, 0), Ok(vec![2]));
    assert_eq!(
        reserve(&mut world, "o0", 1, 0),
        Ok(vec![66]),
        "forgotten, so new numbers: never old ones"
    );
}
