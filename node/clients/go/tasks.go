package taskstore

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"net/url"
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
	return fetch(ctx, s, r, readTaskInfo)
}

// ListOptions select the tasks to list.
type ListOptions struct {
	// States selects the tasks in any of these states.
	States []State
	// Labels selects the tasks that have all of these labels.
	Labels []string
	// Full includes payloads and results.
	Full bool
	// Kind and Group select the tasks with exactly this value.
	Kind, Group string
	// Error selects the tasks whose last error contains this text, ignoring ASCII case, and Fingerprint those of one
	// failure cause. With either, States defaults to StateRetryable and StateDiscarded.
	Error, Fingerprint string
	// Since (inclusive) and Before select by the time that a task finished, or else last failed, or else was created.
	Since, Before time.Time
	// NewestFirst reverses the order.
	NewestFirst bool
	// PayloadContains selects the tasks whose payload is still stored and contains this text, ignoring ASCII case.
	PayloadContains string
}

// Tasks lists a queue's tasks in creation order. An error ends the sequence.
func (s *Store) Tasks(ctx context.Context, queue string, options ListOptions) iter.Seq2[TaskInfo, error] {
	query := url.Values{}
	set := func(name, value string, isSet bool) {
		if isSet {
			query.Set(name, value)
		}
	}
	set("view", "FULL", options.Full)
	set("states", strings.Join(convert[string](options.States), ","), len(options.States) > 0)
	set("labels", strings.Join(options.Labels, ","), len(options.Labels) > 0)
	set("kind", options.Kind, options.Kind != "")
	set("group", options.Group, options.Group != "")
	set("error", options.Error, options.Error != "")
	set("payload_contains", options.PayloadContains, options.PayloadContains != "")
	set("fingerprint", options.Fingerprint, options.Fingerprint != "")
	set("since_ms", strconv.FormatInt(options.Since.UnixMilli(), 10), !options.Since.IsZero())
	set("before_ms", strconv.FormatInt(options.Before.UnixMilli(), 10), !options.Before.IsZero())
	set("newest_first", "true", options.NewestFirst)
	if strings.Contains(strings.Join(options.Labels, ""), ",") {
		return func(yield func(TaskInfo, error) bool) {
			yield(TaskInfo{}, errorf("INVALID_FIELD", "labels must not contain a comma in a listing"))
		}
	}
	return paginate(ctx, s, queuePath(queue)+"/tasks", query, func(page *v1.ListResponse) ([]TaskInfo, string) {
		return readAll(page.Tasks, readTaskInfo), page.NextPageToken
	})
}

// Cancel cancels a task. A running handler is cancelled in about a second. Given a workflow's id, it cancels only its
// last step: see [Store.CancelWorkflow].
func (s *Store) Cancel(ctx context.Context, id string) error {
	response, err := call[v1.SettleResponse](ctx, s, post(taskPath(id)+":cancel", struct{}{}))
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
)

// Filter selects the tasks in a queue that match all given fields. A zero value, such as an empty Kind, matches every
// task.
type Filter struct {
	Queue string
	// States defaults to StateDiscarded for ActionRun, and otherwise to every state that the action applies to.
	States []State
	Kind   string
	Labels []string
	// FinishedFrom is inclusive, and FinishedBefore exclusive.
	FinishedFrom, FinishedBefore time.Time
	// These are as in [ListOptions].
	Group, Error, Fingerprint string
	Since, Before             time.Time
	PayloadContains           string
	// AllowEmpty makes an empty States or Labels count as nil. Otherwise it is an error.
	AllowEmpty bool
}

// Act retries, cancels or deletes all matching tasks, and returns their number.
func (s *Store) Act(ctx context.Context, action Action, filter Filter) (int, error) {
	hasEmpty := filter.States != nil && len(filter.States) == 0 || filter.Labels != nil && len(filter.Labels) == 0
	if hasEmpty && !filter.AllowEmpty {
		return 0, errorf("INVALID_FIELD", "States and Labels must not be empty: that would select every task")
	}
	r := post("/tasks:act", &v1.ActRequest{Action: v1.Enum(action), Filter: &v1.Filter{
		Queue:            filter.Queue,
		States:           convert[v1.Enum](filter.States),
		Kind:             filter.Kind,
		Labels:           filter.Labels,
		FinishedFromMs:   v1.Time(filter.FinishedFrom),
		FinishedBeforeMs: v1.Time(filter.FinishedBefore),
		Group:            filter.Group,
		Error:            filter.Error,
		Fingerprint:      filter.Fingerprint,
		PayloadContains:  filter.PayloadContains,
		SinceMs:          v1.Time(filter.Since),
		BeforeMs:         v1.Time(filter.Before),
	}})
	changed := 0
	for {
		response, err := call[v1.ActResponse](ctx, s, r)
		if err != nil {
			return changed, err
		}
		if changed += int(response.Tasks); !response.More {
			return changed, nil
		}
	}
}

func convert[To, From ~string](names []From) []To {
	return readAll(names, func(name *From) To { return To(*name) })
}
