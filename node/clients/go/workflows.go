package taskstore

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"

	v1 "taskstore.dev/go/internal/v1"
)

// Steps are one or more steps of a workflow that has not been created yet. See [Queue.Step] and [Chain].
type Steps struct {
	// A step comes before those that it waits for.
	steps []step
	err   error
}

type step struct {
	createEffect
	always bool
}

// Step returns a step of a workflow.
func (q Queue[P, R]) Step(payload P, options Options) Steps {
	options = q.fill(options)
	options.ID = cmp.Or(options.ID, newID())
	return Steps{steps: []step{{createEffect: createEffect{q.name, payload, options}}}}
}

// Always returns the steps so that each runs even if the steps before it fail.
func (s Steps) Always() Steps {
	s.steps = slices.Clone(s.steps)
	for i := range s.steps {
		s.steps[i].always, s.steps[i].options.NeedsSuccess = true, false
	}
	return s
}

// Parallel runs steps or chains at the same time. The result must come first in a [Chain].
func Parallel(parts ...Steps) (all Steps) {
	for _, part := range parts {
		all = Steps{append(all.steps, part.steps...), cmp.Or(all.err, part.err)}
	}
	return all
}

// Chain runs steps in sequence.
func Chain(first Steps, later ...Steps) Steps {
	for _, next := range later {
		first = first.then(next)
	}
	return first
}

func (s Steps) then(later Steps) Steps {
	joined := Parallel(later, s)
	parents := map[string]bool{}
	for _, one := range later.steps {
		parents[one.options.Parent] = true
	}
	var firsts []*step
	for i := range later.steps {
		if one := &joined.steps[i]; !parents[one.options.ID] {
			firsts = append(firsts, one)
		}
	}
	if len(firsts) != 1 {
		return Steps{err: errorf("INVALID_FIELD", "parallel steps must come first in a chain: only one step can wait for a step")}
	}
	for i := len(later.steps); i < len(joined.steps); i++ {
		options := &joined.steps[i].options
		options.Parent = cmp.Or(options.Parent, firsts[0].options.ID)
		firsts[0].options.NeedsSuccess = !firsts[0].always
	}
	return joined
}

// Effects returns the effects that create the steps as part of a [Transaction].
func (s Steps) Effects() ([]Effect, error) {
	return readAll(s.steps, func(one *step) Effect { return one.createEffect }), s.err
}

// CreateWorkflow creates a [Chain] of up to 1,000 steps atomically, and returns the id of the last one. The workflow
// stops at a step that is dead-lettered or cancelled, until that step is retried.
func (s *Store) CreateWorkflow(ctx context.Context, first Steps, later ...Steps) (string, error) {
	all := Chain(first, later...)
	effects, err := all.Effects()
	if err != nil {
		return "", err
	}
	if len(effects) == 0 || slices.ContainsFunc(all.steps[1:], func(one step) bool { return one.options.Parent == "" }) {
		return "", errorf("INVALID_FIELD", "a workflow must end with a single step")
	}
	_, err = s.Write(ctx, Transaction{Effects: effects})
	return all.steps[0].options.ID, err
}

// Workflow is a workflow with its retained steps.
type Workflow struct {
	// ID is that of the last step.
	ID string
	// State is StateRunning while any step is unfinished. Then it is StateDiscarded or StateCancelled if any step is, and
	// otherwise StateCompleted.
	State State
	// Steps have their payloads and results. A step comes before those that it waits for.
	Steps []TaskInfo
}

// Workflow returns the workflow that a task belongs to.
func (s *Store) Workflow(ctx context.Context, id string) (Workflow, error) {
	return s.workflow(ctx, id, false)
}

// Children returns the steps that a task directly waits for, in their order. See [Queue.DecodeResult].
func (s *Store) Children(ctx context.Context, id string) ([]TaskInfo, error) {
	workflow, err := s.workflow(ctx, id, true)
	return workflow.Steps, err
}

func (s *Store) workflow(ctx context.Context, id string, children bool) (workflow Workflow, _ error) {
	query := url.Values{"view": {"FULL"}, "children": {strconv.FormatBool(children)}}
	read := func(page *v1.Workflow) ([]TaskInfo, string) {
		workflow.ID, workflow.State = page.ID, State(page.State)
		return readAll(page.Steps, readTaskInfo), page.NextPageToken
	}
	for task, err := range paginate(ctx, s, "/workflows/"+escape(id), query, read) {
		if err != nil {
			return Workflow{}, err
		}
		workflow.Steps = append(workflow.Steps, task)
	}
	return workflow, nil
}

// ActOnWorkflow retries, cancels or deletes the workflow that a task belongs to, and returns the number of steps
// changed.
func (s *Store) ActOnWorkflow(ctx context.Context, action Action, id string) (int, error) {
	response, err := call[v1.ActResponse](ctx, s, post("/tasks:act", &v1.ActRequest{Action: v1.Enum(action), Workflow: id}))
	if err != nil {
		return 0, err
	}
	return int(response.Tasks), nil
}

// DecodeResult returns the result of a finished task. If that did not complete, the error is a [*TaskFailedError].
func (q Queue[P, R]) DecodeResult(task TaskInfo) (result R, _ error) {
	if task.State != StateCompleted {
		return result, &TaskFailedError{task}
	}
	if err := decode(task.RawResult, &result); err != nil {
		return result, fmt.Errorf("taskstore: decode the result of task %s: %w", task.ID, err)
	}
	return result, nil
}
