//! Groups, parents and workflows.

use super::*;
use crate::tests::capacity::workflows::bulk_cancel_of_chains;
use crate::tests::links::{
    children_failed_after_a_late_complete, children_failed_after_a_retry, resend_without_links,
};

#[test]
fn a_retried_child_still_counts_as_failed_at_level_3() {
    assert_eq!([3, 4].map(at).map(children_failed_after_a_retry), [2, 1]);
}

#[test]
fn a_resent_create_may_omit_its_links_at_level_3() {
    resend_without_links(at(3), false);
    resend_without_links(at(4), true);
}

#[test]
fn a_child_that_completes_late_still_counts_as_failed_up_to_level_4() {
    let failed = [4, 5].map(at).map(children_failed_after_a_late_complete);
    assert_eq!(failed, [1, 0]);
}

#[test]
fn stopped_steps_do_not_count_against_the_work_limit_at_level_8() {
    let cancelled =
        [8, 9].map(|level| bulk_cancel_of_chains(|limits| World::at_level(level, limits)));
    assert_eq!(cancelled, [5, 2]);
}
