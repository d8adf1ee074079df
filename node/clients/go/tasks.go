package taskstore

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	v1 "taskstore.dev/go/internal/v1"
)

// Task is a task with its payload decoded.
type Task[P any] struct {
	TaskInfo
	Payload P

	reported *atomic.Pointer[string]
}

// SetProgress reports a handler's progress, of up to 4 KiB. The worker saves it within a second, and when the
// attempt fails or is released. The next attempt finds it in Progress.
//
// It does no I/O, and is safe for concurrent use. Outside a worker, see [Extend].
func (t *Task[P]) SetProgress(progress string) error {
	if len(progress) > v1.ExtendProgressBytesMax || !utf8.ValidString(progress) {
		return errorf("INVALID_FIELD", "progress must be valid UTF-8 of at most %d bytes", v1.ExtendProgressBytesMax)
	}
	if t.reported != nil {
		t.reported.Store(&progress)
	}
	return nil
}

// Finished reports whether the state is terminal.
func (s State) Finished() bool {
	return s == StateCompleted || s == StateDiscarded || s == StateCancelled
}

func taskPath(id string) string { return "/tasks/" + escape(id) }

// Get returns a task with its payload and result. A completed task no longer has a payload.
func (s *Store) Get(ctx context.Context, id string) (TaskInfo, error) {
	return s.Await(ctx, id, 0)
}

// Await is like Get, but first waits up to a minute for the task to finish. See also [Queue.Result].
func (s *Store) Await(ctx context.Context, id string, wait time.Duration) (TaskInfo, error) {
	r := get(taskPath(id), url.Values{"view": {"FULL"}})
	r.wait = wait
	return s.fetch(ctx, r, readTaskInfo)
}

// ListOptions select the tasks to list. A field that is nil selects every task. One that is set must not be empty, so
// that an unset variable causes [ErrInvalid] instead of a wider selection.
type ListOptions struct {
	// States selects the tasks in any of these states.
	States []State
	// Labels selects the tasks that have all of these labels.
	Labels []string
	// Full includes payloads and results.
	Full bool
	// Kind and Group select the tasks with exactly this value.
	Kind, Group *string
	// Error selects the tasks whose last error contains this text, ignoring ASCII case, and Fingerprint those of one
	// failure cause. With either, States defaults to StateRetryable and StateDiscarded.
	Error, Fingerprint *string
	// Since (inclusive) and Before select by the time that a task finished, or else last failed, or else was created.
	Since, Before *time.Time
	// NewestFirst reverses the order.
	NewestFirst bool
	// PayloadContains selects the tasks whose payload is still stored and contains this text, ignoring ASCII case.
	PayloadContains *string
}

// Tasks lists a queue's tasks in creation order. An error ends the sequence. See also [Queue.Tasks].
func (s *Store) Tasks(ctx context.Context, queue string, options ListOptions) iter.Seq2[TaskInfo, error] {
	query := url.Values{}
	err := cmp.Or(setList(query, "states", options.States), setList(query, "labels", options.Labels))
	if err != nil {
		return failedList[TaskInfo](err)
	}
	for name, text := range map[string]*string{
		"kind": options.Kind, "group": options.Group, "error": options.Error, "fingerprint": options.Fingerprint,
		"payload_contains": options.PayloadContains,
	} {
		if text != nil {
			query.Set(name, *text)
		}
	}
	for name, t := range map[string]*time.Time{"since_ms": options.Since, "before_ms": options.Before} {
		if t != nil {
			query.Set(name, strconv.FormatInt(time.Time(*filterTime(t)).UnixMilli(), 10))
		}
	}
	if options.Full {
		query.Set("view", "FULL")
	}
	if options.NewestFirst {
		query.Set("newest_first", "true")
	}
	return s.paginate(ctx, queuePath(queue)+"/tasks", query, func(page *v1.ListResponse) ([]TaskInfo, string) {
		return readAll(page.Tasks, readTaskInfo), page.NextPageToken
	})
}

// setList adds a list that is not nil to a query, unless joining it with commas would change its meaning.
func setList[T ~string](query url.Values, name string, items []T) error {
	isLost := func(item T) bool { return item == "" || strings.Contains(string(item), ",") }
	switch {
	case items == nil:
		return nil
	case len(items) == 0 || slices.ContainsFunc(items, isLost):
		return invalid("%s must not be empty, or have an item that is empty or contains a comma", name)
	}
	query.Set(name, strings.Join(convert[string](items), ","))
	return nil
}

func failedList[T any](err error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) { yield(*new(T), err) }
}

// Cancel cancels a task. A running handler is cancelled in about a second, and a dead letter is left out of later bulk
// retries. A workflow step is cancelled with the steps before it, so a workflow's id cancels the workflow.
func (s *Store) Cancel(ctx context.Context, id string) error {
	response, err := s.call[v1.SettleResponse](ctx, post(taskPath(id)+":cancel", struct{}{}))
	if err == nil && response.WorkflowContinues {
		s.log.Warn("taskstore: cancelled only one step; its workflow continues. To stop all steps, use CancelWorkflow", "id", id)
	}
	return err
}

// RunNow runs a waiting task now, or retries (redrives) a discarded or cancelled one.
func (s *Store) RunNow(ctx context.Context, id string) error {
	return s.transport.send(ctx, post(taskPath(id)+":run", struct{}{}), &struct{}{})
}

// DeleteTask deletes a task in any state, if it exists. Its id can be reused.
func (s *Store) DeleteTask(ctx context.Context, id string) error {
	err := s.transport.send(ctx, request{method: http.MethodDelete, path: taskPath(id)}, &struct{}{})
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

// Action is a bulk action.
type Action string

// The actions do what [Store.RunNow], [Store.Cancel] and [Store.DeleteTask] do for one task.
const (
	ActionRun    Action = "RUN"
	ActionCancel Action = "CANCEL"
	ActionDelete Action = "DELETE"
	// ActionForceDelete deletes the whole workflow of each step, even a running or stuck one, without its cleanup.
	ActionForceDelete Action = "FORCE_DELETE"
)

func (a Action) request() *v1.ActRequest {
	if a == ActionForceDelete {
		return &v1.ActRequest{Action: v1.Enum(ActionDelete), Force: true}
	}
	return &v1.ActRequest{Action: v1.Enum(a)}
}

// Filter selects the tasks in a queue that match all given fields. A field that is nil selects every task. One that is
// set must not be empty, so that an unset variable causes [ErrInvalid] instead of a wider action.
type Filter struct {
	Queue string
	// States defaults to StateDiscarded for ActionRun, and otherwise to every state that the action applies to.
	States []State
	Kind   *string
	Labels []string
	// FinishedFrom is inclusive, and FinishedBefore exclusive.
	FinishedFrom, FinishedBefore *time.Time
	// These are as in [ListOptions].
	Group, Error, Fingerprint *string
	Since, Before             *time.Time
	PayloadContains           *string
	// All confirms a cancel or delete of a whole queue, or a delete by Since or Before in every state.
	All bool
}

// Act retries, cancels or deletes all matching tasks, and returns their number. See also [Queue.Act].
//
// A retry skips expired tasks, unless the filter has Error or Fingerprint. A delete keeps the steps of running and
// stuck workflows. Either logs a warning with their number.
func (s *Store) Act(ctx context.Context, action Action, filter Filter) (int, error) {
	body := action.request()
	body.Filter = &v1.Filter{
		Queue:            filter.Queue,
		States:           convert[v1.Enum](filter.States),
		Kind:             filter.Kind,
		Labels:           filter.Labels,
		FinishedFromMs:   filterTime(filter.FinishedFrom),
		FinishedBeforeMs: filterTime(filter.FinishedBefore),
		Group:            filter.Group,
		Error:            filter.Error,
		Fingerprint:      filter.Fingerprint,
		PayloadContains:  filter.PayloadContains,
		SinceMs:          filterTime(filter.Since),
		BeforeMs:         filterTime(filter.Before),
		All:              filter.All,
	}
	r, changed := post("/tasks:act", body), 0
	for {
		response, err := s.call[v1.ActResponse](ctx, r)
		if err != nil {
			return changed, err
		}
		if changed += int(response.Tasks); response.More {
			continue
		}
		if response.Spared > 0 {
			s.log.Warn("taskstore: a bulk action skipped tasks that have expired, or that a workflow still needs",
				"action", action, "queue", filter.Queue, "spared", response.Spared)
		}
		return changed, nil
	}
}

// convert keeps nil, which stands for an absent list.
func convert[To, From ~string](names []From) []To {
	if names == nil {
		return nil
	}
	return readAll(names, func(name *From) To { return To(*name) })
}
