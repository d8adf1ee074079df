package taskstore

// Workflow programs that work at feature level 9, and must keep working. `cargo verify compat-clients` also runs this
// file with that release's client, so it may use only that API.

import (
	"context"
	"errors"
	"testing"
)

var firstSteps, lastSteps = NewQueue[int, string]("first"), NewQueue[int, string]("last")

func claimStep(ctx context.Context, t *testing.T, s *Store, queue Queue[int, string]) TaskInfo {
	t.Helper()
	tasks := try(s.Claim(ctx, ClaimOptions{Queues: []string{queue.Name()}, Lease: testTimeout})).or(t)
	equal(t, len(tasks), 1)
	return tasks[0]
}

func TestCompatWorkflowHoldsACancelledLastStepUntilItIsRetried(t *testing.T) {
	ctx, s := setUp(t, Config{})
	last := try(s.CreateWorkflow(ctx, firstSteps.Step(0, Options{}), lastSteps.Step(0, Options{}))).or(t)
	ok(t, s.Cancel(ctx, last))
	ok(t, s.Complete(ctx, claimStep(ctx, t, s, firstSteps), "parcel 7"))
	equal(t, try(s.Get(ctx, last)).or(t).State, StateCancelled)
	ok(t, s.RunNow(ctx, last))
	equal(t, try(firstSteps.ChildResult(ctx, s, last)).or(t), "parcel 7")
	ok(t, s.Complete(ctx, claimStep(ctx, t, s, lastSteps), ""))
	equal(t, try(s.Workflow(ctx, last)).or(t).State, StateCompleted)
}

func TestCompatWorkflowForcesAReportBeforeItsLastPart(t *testing.T) {
	ctx, s := setUp(t, Config{})
	report := try(s.CreateWorkflow(ctx, firstSteps.Step(0, Options{}), lastSteps.Step(0, Options{}).Always())).or(t)
	ok(t, s.RunNow(ctx, report))
	ok(t, s.Complete(ctx, claimStep(ctx, t, s, lastSteps), "partial"))
	ok(t, s.Complete(ctx, claimStep(ctx, t, s, firstSteps), ""))
	equal(t, try(lastSteps.Result(ctx, s, report)).or(t), "partial")
}

func TestCompatWorkflowFreesTheIDOfAReportOnDeadParts(t *testing.T) {
	ctx, s := setUp(t, Config{})
	for range 2 {
		try(s.CreateWorkflow(ctx, firstSteps.Step(0, Options{}), lastSteps.Step(0, Options{ID: "daily"}).Always())).or(t)
		ok(t, s.Fail(ctx, claimStep(ctx, t, s, firstSteps), Discard(errors.New("unreadable"))))
		task := claimStep(ctx, t, s, lastSteps)
		equal(t, task.ChildrenFailed, 1)
		ok(t, s.Complete(ctx, task, ""))
		equal(t, try(s.Act(ctx, ActionDelete, Filter{Queue: lastSteps.Name(), States: []State{StateCompleted}})).or(t), 1)
	}
}
