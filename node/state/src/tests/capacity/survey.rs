//! Tests the search for full namespaces.

use super::*;
use crate::query::Survey;

#[test]
fn a_survey_finds_the_full_and_the_fullest_namespaces_on_any_page() {
    let mut world = world();
    world.one(budgets(64 * BUDGET, 512 * BUDGET));
    world.one(quota("full-*", BUDGET / 16));
    let last = limits::PAGE_SIZE_MAX;
    for (number, tasks) in (0..=last)
        .map(|number| (number, 1))
        .chain([(7, 900), (last, 600)])
    {
        let mut client = world.client(&format!("n{number:04}"));
        (0..tasks).for_each(|_| client.create(plain()).unwrap());
    }
    for name in ["full-a", "full-z"] {
        world.client(name).fill(plain());
    }

    for (fullest_max, expected) in [
        (0, &[][..]),
        (4, &["full-a", "full-z", "n0007", &format!("n{last:04}")]),
    ] {
        let mut survey = Survey::of_fullest(fullest_max);
        let next = world.state.survey_namespaces(&mut survey, "").unwrap();
        assert_eq!(
            world.state.survey_namespaces(&mut survey, next.as_str()),
            None
        );
        assert_eq!((survey.full_namespaces, survey.is_memory_full), (2, true));
        let message = world.client("full-a").listed().memory.unwrap().full_message;
        assert_eq!(survey.shortage().unwrap().to_string(), message);
        let fullest = world.state.fullest_namespaces(&survey);
        assert_eq!(
            Vec::from_iter(fullest.iter().map(|it| &it.namespace)),
            expected
        );
    }
}
