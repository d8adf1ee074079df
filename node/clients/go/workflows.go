package taskstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"slices"
	"strconv"

	v1 "taskstore.dev/go/internal/v1"
)

// The number of effects that a transaction can have.
const maxSteps = 1000

// Steps are one or more steps of a workflow that has not been created yet. See [Queue.Step] and [Chain].
type Steps struct {
	// A step comes before those that it waits for.
	steps []step
}

type step struct {
	createEffect
	hasID bool
}

// Step returns a step of a workflow. With [Options.Cleanup], it runs even if the steps before it fail, and the workflow
// stops after it.
func (q Queue[P, R]) Step(payload P, options Options) Steps {
	options = q.fill(options)
	hasID := options.ID != ""
	options.ID = cmp.Or(options.ID, newID())
	return Steps{steps: []step{{createEffect: createEffect{q.name, payload, options}, hasID: hasID}}}
}

// Always returns the steps so that each runs even if the steps before it fail. The workflow then goes on.
func (s Steps) Always() Steps {
	return s.with(func(o *Options) { o.Always, o.NeedsSuccess = !o.Cleanup, false })
}

// WithGroup returns the steps with this group for each that has none.
func (s Steps) WithGroup(group string) Steps {
	return s.with(func(o *Options) { o.Group = cmp.Or(o.Group, group) })
}

// WithLabels returns the steps with these labels beside their own.
func (s Steps) WithLabels(labels ...string) Steps {
	return s.with(func(o *Options) {
		for _, label := range labels {
			if !slices.Contains(o.Labels, label) {
				o.Labels = append(slices.Clip(o.Labels), label)
			}
		}
	})
}

func (s Steps) with(change func(*Options)) Steps {
	s.steps = slices.Clone(s.steps)
	for i := range s.steps {
		change(&s.steps[i].options)
	}
	return s
}

// Parallel runs steps or chains at the same time.
func Parallel(parts ...Steps) (all Steps) {
	for _, part := range parts {
		all.steps = append(all.steps, part.steps...)
	}
	return all
}

// Chain runs steps in sequence. An empty [Parallel] is skipped.
func Chain(first Steps, later ...Steps) Steps {
	var stages [][]step
	for _, part := range append([]Steps{first}, later...) {
		if len(part.steps) > 0 {
			stages = append(stages, slices.Clone(part.steps))
		}
	}
	for i := 1; i < len(stages); i++ {
		link(stages[i-1], stages[i])
	}
	slices.Reverse(stages)
	return Steps{slices.Concat(stages...)}
}

// link makes the first steps of later wait for earlier. One is the parent, and the others wait with it.
func link(earlier, later []step) {
	parents, parent := map[string]bool{}, ""
	for _, one := range later {
		parents[one.options.Parent] = true
	}
	for i := range later {
		if options := &later[i].options; !parents[options.ID] && options.WaitsWith == "" {
			options.NeedsSuccess, options.WaitsWith = !options.Always && !options.Cleanup, parent
			parent = cmp.Or(parent, options.ID)
		}
	}
	for i := range earlier {
		earlier[i].options.Parent = cmp.Or(earlier[i].options.Parent, parent)
	}
}

// Effects returns the effects that create the steps as part of a [Transaction].
func (s Steps) Effects() ([]Effect, error) {
	ids := map[string]bool{}
	for _, one := range s.steps {
		if ids[one.options.ID] {
			return nil, invalid("step %s is used twice; to fan out, put Parallel steps after it", one.options.ID)
		}
		ids[one.options.ID] = true
	}
	return readAll(s.steps, func(one *step) Effect { return one.createEffect }), nil
}

// transaction returns the transaction that creates the steps as one workflow.
func (s Steps) transaction() (Transaction, error) {
	effects, err := s.Effects()
	switch {
	case err != nil:
		return Transaction{}, err
	case len(effects) == 0 || slices.ContainsFunc(s.steps[1:], func(one step) bool { return one.options.Parent == "" }):
		return Transaction{}, invalid("a workflow must end with a single step")
	case len(effects) > maxSteps:
		return Transaction{}, errorf("TOO_LARGE", "a workflow can have at most %d steps, got %d", maxSteps, len(effects))
	}
	return Transaction{Effects: effects}, nil
}

// CreateWorkflow creates a [Chain] of up to 1,000 steps atomically, and returns the id of the last one. The workflow
// stops at a step that is dead-lettered or cancelled, until that step is retried.
//
// If a step's id exists, nothing is created, and the error is [ErrDuplicate].
func (s *Store) CreateWorkflow(ctx context.Context, first Steps, later ...Steps) (string, error) {
	all := Chain(first, later...)
	transaction, err := all.transaction()
	if err != nil {
		return "", err
	}
	_, err = s.Write(ctx, transaction)
	return all.steps[0].options.ID, err
}

// EnsureWorkflow is an idempotent [Store.CreateWorkflow]: if the last step's id exists, it succeeds and creates
// nothing. That ID must be explicit.
func (s *Store) EnsureWorkflow(ctx context.Context, first Steps, later ...Steps) (string, error) {
	all := Chain(first, later...)
	transaction, err := all.transaction()
	if err != nil {
		return "", err
	}
	last := all.steps[0]
	if !last.hasID {
		return "", invalid("EnsureWorkflow needs an explicit id on the last step")
	}
	_, err = s.Write(ctx, transaction)
	if e, ok := errors.AsType[*Error](err); ok && e.Is(ErrDuplicate) && e.Facts["id"] == last.options.ID {
		err = nil
	}
	return last.options.ID, err
}

// Workflows lists the workflows in these states, or all, newest first. Those that a dead letter has stopped are
// StateDiscarded. An error ends the sequence.
func (s *Store) Workflows(ctx context.Context, states ...State) iter.Seq2[ListedWorkflow, error] {
	return s.FindWorkflows(ctx, WorkflowFilter{States: states})
}

// WorkflowsByStatus is like [Store.Workflows], and selects by status, such as [WorkflowStatusStuck].
func (s *Store) WorkflowsByStatus(ctx context.Context, statuses ...WorkflowStatus) iter.Seq2[ListedWorkflow, error] {
	return s.FindWorkflows(ctx, WorkflowFilter{Statuses: statuses})
}

// WorkflowFilter selects the workflows that match all fields that are not nil. Those must not be empty.
type WorkflowFilter struct {
	States   []State
	Statuses []WorkflowStatus
	// One step must have both the group and all labels.
	Group  *string
	Labels []string
}

// FindWorkflows is like [Store.Workflows], with any filter.
func (s *Store) FindWorkflows(ctx context.Context, filter WorkflowFilter) iter.Seq2[ListedWorkflow, error] {
	query := url.Values{}
	if err := cmp.Or(
		setList(query, "states", filter.States),
		setList(query, "statuses", filter.Statuses),
		setList(query, "labels", filter.Labels),
	); err != nil {
		return failedList[ListedWorkflow](err)
	}
	if filter.Group != nil {
		query.Set("group", *filter.Group)
	}
	return s.paginate(ctx, "/workflows", query, func(page *v1.ListWorkflowsResponse) ([]ListedWorkflow, string) {
		return readAll(page.Workflows, readListedWorkflow), page.NextPageToken
	})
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
	// Status is what the workflow is doing.
	Status WorkflowStatus
	// FailingStep is the id of a dead-lettered step, or else of a retrying one. FailingError is the start of its error.
	FailingStep, FailingError string
}

// Workflow returns the workflow that a task belongs to.
func (s *Store) Workflow(ctx context.Context, id string) (Workflow, error) {
	return s.workflow(ctx, id, false)
}

// Children returns the steps that a task directly waits for, in their order. See also [Queue.ChildResults].
func (s *Store) Children(ctx context.Context, id string) ([]TaskInfo, error) {
	workflow, err := s.workflow(ctx, id, true)
	return workflow.Steps, err
}

func (s *Store) workflow(ctx context.Context, id string, children bool) (workflow Workflow, _ error) {
	query := url.Values{"view": {"FULL"}, "children": {strconv.FormatBool(children)}}
	read := func(page *v1.Workflow) ([]TaskInfo, string) {
		workflow.ID, workflow.State = page.ID, State(page.State)
		workflow.Status, workflow.FailingStep, workflow.FailingError = WorkflowStatus(page.Status), page.FailingStep, page.FailingError
		return readAll(page.Steps, readTaskInfo), page.NextPageToken
	}
	for task, err := range s.paginate(ctx, "/workflows/"+escape(id), query, read) {
		if err != nil {
			return Workflow{}, err
		}
		workflow.Steps = append(workflow.Steps, task)
	}
	return workflow, nil
}

// CancelWorkflow stops the workflow of a task, and runs its cleanup steps. It returns the number of steps cancelled.
func (s *Store) CancelWorkflow(ctx context.Context, id string) (int, error) {
	return s.ActOnWorkflow(ctx, ActionCancel, id)
}

// ActOnWorkflow retries, cancels or deletes the workflow that a task belongs to, and returns the number of steps
// changed.
func (s *Store) ActOnWorkflow(ctx context.Context, action Action, id string) (int, error) {
	body := action.request()
	body.Workflow = id
	response, err := s.call[v1.ActResponse](ctx, post("/tasks:act", body))
	if err != nil {
		return 0, err
	}
	return int(response.Tasks), nil
}

// ChildResults returns the results of the steps of this queue and kind that a task directly waits for, in order. If one
// of them did not complete, the error is a [*TaskFailedError].
func (q Queue[P, R]) ChildResults(ctx context.Context, s *Store, id string) ([]R, error) {
	children, err := s.Children(ctx, id)
	if err != nil {
		return nil, err
	}
	children = slices.DeleteFunc(children, func(child TaskInfo) bool { return !q.matches(child.Queue, child.Kind) })
	results := make([]R, len(children))
	for i, child := range children {
		if results[i], err = q.DecodeResult(child); err != nil {
			return nil, err
		}
	}
	return results, nil
}

// ChildResult is like [Queue.ChildResults], for exactly one step.
func (q Queue[P, R]) ChildResult(ctx context.Context, s *Store, id string) (result R, _ error) {
	results, err := q.ChildResults(ctx, s, id)
	if err != nil {
		return result, err
	}
	if len(results) != 1 {
		return result, fmt.Errorf("taskstore: task %s waits for %d steps of queue %s, expected 1", id, len(results), q.name)
	}
	return results[0], nil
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
