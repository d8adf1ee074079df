"""The rules of workflows, which hold on a store and on each client's test helper."""

import itertools
import random

import pytest

from harness.case import Case
from harness.workflows import Backend, nodes, step

DECLINED = step("charge", kind="failing")
STOPPED = ("CANCELLED", "the workflow stopped: step charge did not complete")


@pytest.fixture(params=["store", "test_helper"])
def backend(request: pytest.FixtureRequest, case: Case, client: str) -> Backend:
    if request.param == "store":
        return Backend(case.start(client), is_test_helper=False)
    return Backend(case.start_test_helper(client), is_test_helper=True)


def test_fan_out_runs_each_step_once_with_the_results_before_it(backend: Backend) -> None:
    last = backend.create("charge", ["ship", step("invoice", kind="other")], "notify")
    first, *parallel, final = backend.run(last)
    assert (first, sorted(parallel), final) == ("charge", ["invoice", "ship"], "notify")
    call = backend.driver.call
    assert call("child_results", id="ship") == call("child_results", id="invoice") == ["charge"]
    assert call("child_results", id="notify") == ["ship", "invoice"]
    assert call("child_results", id="notify", kind="other") == ["invoice"]
    assert call("child_results", id="notify", queue="another") == []
    assert call("workflow", id="invoice") == ["notify", "COMPLETED", 4]


def test_lists_nest_and_follow_each_other(backend: Backend) -> None:
    last = backend.create([], ["a", "b"], [(["c", "d"], "e"), ("f", ["g", "h"])], [], ["i", "j"], "k")
    order = backend.run(last)
    assert sorted(order) == list("abcdefghijk")
    for later, earlier in {"ab": "", "cdf": "ab", "e": "cd", "gh": "f", "ij": "egh", "k": "ij"}.items():
        for one in later:
            assert backend.driver.call("child_results", id=one) == list(earlier)
            assert set(earlier) <= set(order[: order.index(one)])


def test_failure_stops_all_later_steps_but_no_parallel_branch(backend: Backend) -> None:
    last = backend.create("order", [(DECLINED, ["ship", "invoice"]), ("index", "report")], "notify")
    assert sorted(backend.run(last)) == ["charge", "index", "order", "report"]
    assert {backend.outcome(one) for one in ("ship", "invoice", "notify")} == {STOPPED}
    assert backend.driver.call("workflow", id="order") == ["notify", "DISCARDED", 7]
    status, failing_step, error = backend.driver.call("workflow_status", id="order")
    assert (status, failing_step, error) == ("STUCK", "charge", backend.outcome("charge")[1])


def test_cleanup_steps_run_and_pass_the_failure_on(backend: Backend) -> None:
    last = backend.create(DECLINED, step("unlock", cleanup=True), step("audit", cleanup=True), "ship")
    assert backend.run(last) == ["charge", "unlock", "audit"]
    assert backend.driver.until_event("started", id="audit")["children_failed"] == 1
    assert backend.outcome("ship") == STOPPED
    assert "charge" in backend.driver.error("child_results", id="unlock")["message"]


def test_always_step_handles_the_failure(backend: Backend) -> None:
    last = backend.create(DECLINED, "ship", step("report", always=True), "publish")
    assert backend.run(last) == ["charge", "report", "publish"]
    assert backend.outcome("ship") == STOPPED


def test_workflow_with_exist_ok_is_created_once(backend: Backend) -> None:
    driver, steps = backend.driver, nodes({}, [{}, {}], "order-7")
    deliveries = [driver.send("create_workflow", steps=steps, exist_ok=True) for _ in range(3)]
    assert {driver.value(one) for one in deliveries} == {"order-7"}
    assert len(backend.run("order-7")) == 4
    steps = nodes("order-7", "later")
    assert "order-7" in driver.error("create_workflow", steps=steps, exist_ok=True)["message"]
    assert "not found" in driver.error("get", id="later")["message"].lower().replace("_", " ")


def test_invalid_workflows_are_rejected_by_the_client(backend: Backend, case: Case) -> None:
    for steps, message in [
        (nodes("charge", ["ship", "invoice"]), "must end with a single step"),
        (nodes([]), "must end with a single step"),
        (nodes([("charge", "ship"), ("charge", "invoice")], "notify"), "step charge is used twice"),
        (nodes("order", ("charge", "charge")), "step charge is used twice"),
        (nodes([{}] * 1_500, "sum"), "at most 1000 steps, got 1501"),
        (nodes("charge", {}), "needs an explicit id on the last step"),
    ]:
        assert message in backend.driver.error("create_workflow", steps=steps, exist_ok=True)["message"]
    assert not case.proxy.seen("write")
    assert backend.create("split", [{}] * 998, "sum") == "sum"


def test_settings_are_kept(backend: Backend) -> None:
    backend.driver.call("set_queue", max_concurrency=5)
    backend.driver.call("set_group_rate", every_ms=1_000)
    assert backend.driver.call("queue")["max_concurrency"] == 5
    assert backend.driver.call("queue", queue="another")["max_concurrency"] == 0
    assert backend.driver.call("set_group", group="acme", max_concurrency=2)["max_concurrency"] == 2


@pytest.mark.parametrize("seed", range(2))
def test_test_helper_agrees_with_the_store_on_random_workflows(case: Case, client: str, seed: int) -> None:
    choose, numbers = random.Random(seed).choice, itertools.count()  # noqa: S311

    def part(depth: int) -> object:
        if depth and choose([True, True, False]):
            parts = [part(depth - 1) for _ in range(choose([0, 2, 2, 3]))]
            return choose([parts, tuple(parts)])
        options = choose([{}, {}, {"always": True}, {"cleanup": True}])
        return step(str(next(numbers)), kind=choose(["", "", "", "failing"]), **options)

    workflows = [[part(2), part(2), part(0)] for _ in range(12)]
    ids = [str(number) for number in range(next(numbers))]

    def observe(backend: Backend) -> dict[str, object]:
        driver = backend.driver
        backend.run(*(backend.create(*parts) for parts in workflows))
        seen: dict[str, object] = {}
        for one in ids:
            commands = [
                driver.send(call, id=one) for call in ("get", "children", "workflow", "workflow_status")
            ]
            task, children, workflow, status = map(driver.value, commands)
            starts = [event["children_failed"] for event in driver.events("started", id=one)]
            seen[one] = task["state"], task["error"], starts, children, workflow, status
        return seen

    expected = observe(Backend(case.start(client), is_test_helper=False))
    assert observe(Backend(case.start_test_helper(client), is_test_helper=True)) == expected
