package taskstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"sync"

	v1 "taskstore.dev/go/internal/v1"
)

const maxFailingErrorBytes = 256

var errRecorder = fmt.Errorf("taskstore: a Recorder only creates, completes and reads tasks: %w", errors.ErrUnsupported)

// Recorder captures what a producer creates, for tests. See [Queue.Recorded] and [Recorder.RunAll].
type Recorder struct {
	// Store records new tasks without validating them, and deduplicates them by id, but not by unique key. It also reads tasks and
	// workflows, and runs transactions that create or complete tasks. It keeps queue settings and group limits, but
	// enforces none, and a queue's counts stay 0. Its other calls return [errors.ErrUnsupported].
	Store *Store

	mu    sync.Mutex
	tasks []*recorded
	byID  map[string]*recorded
	// The ids of the transactions that have committed.
	written  map[string]bool
	settings map[settingsKey]patch
}

// A settingsKey has no group for the settings of the queue itself.
type settingsKey struct{ path, group string }

type recorded struct {
	v1.Task
	created v1.NewTask
}

func (t *recorded) finished() bool { return State(t.State).Finished() }

// NewRecorder returns an empty recorder. It ignores the connection settings.
func NewRecorder(config Config) *Recorder {
	r := &Recorder{
		Store: newStore(config.withDefaults(), &cluster{}, 0),
		byID:  map[string]*recorded{}, written: map[string]bool{}, settings: map[settingsKey]patch{},
	}
	r.Store.recorder, r.Store.transport.recorder = r, r
	return r
}

func (r *Recorder) record(queue string, task v1.NewTask) (Created, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch found := r.byID[task.ID]; {
	case found == nil:
		r.add(queue, task)
		return Created{ID: task.ID}, nil
	case found.Queue != queue || !isSameTask(found.created, task):
		return Created{}, duplicate(task.ID)
	case found.finished() && State(found.State) != StateCompleted:
		return Created{}, errorf("TASK_"+string(found.State), "task %s already exists, and is %s", task.ID, found.State)
	}
	return Created{ID: task.ID, Existed: true}, nil
}

// isSameTask reports whether a create repeats an earlier one. Its delay and trace context may differ.
func isSameTask(first, again v1.NewTask) bool {
	if again.DelayMs != 0 {
		again.DelayMs, again.NotBeforeMs = first.DelayMs, first.NotBeforeMs
	}
	again.Traceparent, again.Tracestate = first.Traceparent, first.Tracestate
	// Unlike the structs, their JSON ignores time zones.
	a, _ := marshalMessage(first)
	b, _ := marshalMessage(again)
	return bytes.Equal(a, b)
}

func duplicate(id string) error {
	err := errorf("DUPLICATE", "a task with id %s already exists", id)
	err.Facts = map[string]any{"id": id}
	return err
}

func (r *Recorder) add(queue string, task v1.NewTask) {
	task.Payload, task.Labels = slices.Clone(task.Payload), slices.Clone(task.Labels)
	r.byID[task.ID] = &recorded{v1.Task{
		ID: task.ID, Queue: queue, Kind: task.Kind, Payload: task.Payload, ContentType: task.ContentType,
		Group: task.Group, Labels: task.Labels, Parent: task.Parent, NeedsSuccess: task.NeedsSuccess,
		Cleanup: task.Cleanup, Always: task.Always, WaitsWith: task.WaitsWith, State: v1.Enum(StateAvailable),
	}, task}
	r.tasks = append(r.tasks, r.byID[task.ID])
}

// Recorded returns the queue's tasks in creation order: those of its default Kind, if it has one. It panics if a
// payload is not a valid P.
func (q Queue[P, R]) Recorded(r *Recorder) (tasks []NewTask[P]) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, one := range r.tasks {
		if !q.matches(one.Queue, one.Kind) {
			continue
		}
		task, err := q.Decode(TaskInfo{ID: one.ID, State: StateRunning, RawPayload: one.Payload})
		if err != nil {
			panic(err)
		}
		tasks = append(tasks, NewTask[P]{task.Payload, readOptions(&one.created)})
	}
	return tasks
}

// RunAll runs all recorded tasks, and those that they create, in the order of their workflows. Each gets one attempt in
// the worker's handlers, without its delay, and is dead-lettered unless it completes. Read the outcomes with
// [Store.Get], [Queue.Result] or [Store.Workflow].
func (r *Recorder) RunAll(ctx context.Context, w *Worker) {
	ctx = ContextWithStore(ctx, r.Store)
	for task := r.next(); task != nil; task = r.next() {
		a := &attempt{task: readTaskInfo(&task.Task)}
		a.task.State, a.task.Attempts = StateRunning, 1
		settle, err := a.run(ctx, w.handlers.find(&a.task, w.config.FailUnknownKinds), w.config.Middleware)
		r.mu.Lock()
		switch {
		case task.finished():
		case err == nil:
			task.State, task.Result = v1.Enum(StateCompleted), settle.Complete.Result
		default:
			task.State, task.Error = v1.Enum(StateDiscarded), err.Error()
		}
		r.mu.Unlock()
	}
}

// next returns an unfinished task whose children have finished.
func (r *Recorder) next() *recorded {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := 0; i < len(r.tasks); i++ {
		task := r.tasks[i]
		if task.finished() {
			continue
		}
		failed := r.incomplete(&task.Task)
		if slices.ContainsFunc(failed, func(child v1.Task) bool { return !State(child.State).Finished() }) {
			continue
		}
		if task.ChildrenFailed = len(failed); len(failed) == 0 || task.Always || task.Cleanup {
			return task
		}
		task.State, task.Cause = v1.Enum(StateCancelled), v1.Enum(CauseFailedStep)
		task.FailedStep = cmp.Or(failed[0].FailedStep, failed[0].ID)
		task.Error = fmt.Sprintf("the workflow stopped: step %s did not complete", task.FailedStep)
		i = -1 // Its parent comes earlier, and may be ready now.
	}
	return nil
}

// incomplete returns the children that have not completed, and the failures that cleanup steps pass on.
func (r *Recorder) incomplete(task *v1.Task) (tasks []v1.Task) {
	for _, child := range r.children(task) {
		if State(child.State) != StateCompleted {
			tasks = append(tasks, child)
		} else if child.Cleanup && child.ChildrenFailed > 0 {
			tasks = append(tasks, r.incomplete(&child)[0])
		}
	}
	return tasks
}

func (r *Recorder) children(parent *v1.Task) (children []v1.Task) {
	for _, task := range r.tasks {
		if task.Parent == cmp.Or(parent.WaitsWith, parent.ID) {
			children = append(children, task.Task)
		}
	}
	return children
}

func (r *Recorder) find(id string) (*recorded, error) {
	if task := r.byID[id]; task != nil {
		return task, nil
	}
	return nil, errorf("TASK_NOT_FOUND", "task %s not found", id)
}

// respond runs the request that expects this type of response.
func (r *Recorder) respond(request request, out any) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	id, _ := url.PathUnescape(request.path[strings.LastIndex(request.path, "/")+1:])
	if request.path == queuePath(id) && request.method != http.MethodDelete {
		update, _ := request.body.(patch)
		return r.configure(settingsKey{request.path, ""}, update, map[string]any{"queue": id}, out)
	}
	if update, ok := request.body.(groupPatch); ok {
		if update.Group == "" {
			return invalid("group must not be empty")
		}
		key := settingsKey{request.path, update.Group}
		return r.configure(key, update.Settings, map[string]any{"group": update.Group}, out)
	}
	task, err := r.find(id)
	switch out := out.(type) {
	case *v1.WriteResponse:
		out.Done = true
		return r.write(request.body.(*v1.WriteRequest))
	case *v1.Task:
		if err != nil {
			return err
		}
		if *out = task.Task; request.wait > 0 && !task.finished() {
			return fmt.Errorf("taskstore: task %s has not run; call RunAll first", id)
		}
		return nil
	case *v1.Workflow:
		if err == nil {
			*out = r.workflow(task, request.query.Get("children") == "true")
		}
		return err
	}
	return errRecorder
}

// configure applies a merge patch as the store does, and responds with the given fields and the settings.
func (r *Recorder) configure(key settingsKey, update patch, response map[string]any, out any) error {
	periods := map[Setting]Setting{SettingRateLimit: SettingRatePeriod, SettingGroupRateLimit: SettingGroupRatePeriod}
	settings := patch{}
	maps.Copy(settings, r.settings[key])
	for name, value := range update {
		if _, isFlag := value.(bool); value == nil {
			delete(settings, periods[name])
		} else if !isFlag && reflect.ValueOf(value).IsZero() {
			return invalid("%s must not be 0; null restores the default", name)
		}
	}
	maps.Copy(settings, update)
	response["settings"] = settings
	data, err := marshalMessage(response)
	if err != nil {
		return err
	}
	r.settings[key] = settings
	return unmarshalMessage(data, out)
}

func (r *Recorder) write(request *v1.WriteRequest) error {
	if r.written[request.RequestID] {
		return nil
	}
	if slices.ContainsFunc(request.Conditions, func(c v1.Condition) bool { return c.Record != nil }) {
		return errRecorder
	}
	for _, effect := range request.Effects {
		if effect.Create != nil {
			if id := effect.Create.Task.ID; r.byID[id] != nil {
				return duplicate(id)
			}
		} else if effect.Settle == nil || effect.Settle.Complete == nil {
			return errRecorder
		}
	}
	r.written[request.RequestID] = true
	for _, effect := range request.Effects {
		if effect.Create != nil {
			r.add(effect.Create.Queue, *effect.Create.Task)
		} else if task, err := r.find(effect.Settle.Complete.ID); err == nil {
			task.State, task.Result = v1.Enum(StateCompleted), effect.Settle.Complete.Result
		}
	}
	return nil
}

func (r *Recorder) workflow(task *recorded, onlyChildren bool) v1.Workflow {
	if onlyChildren {
		return v1.Workflow{Steps: r.children(&task.Task)}
	}
	for parent := task; parent != nil; parent, _ = r.find(parent.Parent) {
		task = parent
	}
	steps, state := []v1.Task{task.Task}, StateCompleted
	rank := map[State]int{StateCancelled: 1, StateDiscarded: 2, StateAvailable: 3}
	for i := 0; i < len(steps); i++ {
		if steps[i].WaitsWith == "" {
			steps = append(steps, r.children(&steps[i])...)
		}
		if own := State(steps[i].State); rank[own] > rank[state] {
			state = own
		}
	}
	if !state.Finished() {
		state = StateRunning
	}
	status, dead := r.status(task, steps)
	return v1.Workflow{
		ID: task.ID, State: v1.Enum(state), Steps: steps,
		Status: v1.Enum(status), FailingStep: dead.ID, FailingError: truncate(dead.Error, maxFailingErrorBytes),
	}
}

// status returns a workflow's status, and its failing step.
func (r *Recorder) status(last *recorded, steps []v1.Task) (WorkflowStatus, v1.Task) {
	var dead, retriable []v1.Task
	finalParents := map[string]bool{}
	for _, one := range r.tasks {
		if !slices.ContainsFunc(steps, func(step v1.Task) bool { return step.ID == one.ID }) {
			continue
		}
		state := State(one.State)
		if state == StateCompleted || state == StateDiscarded || finalParents[one.Parent] {
			finalParents[cmp.Or(one.WaitsWith, one.ID)] = true
		}
		if state == StateDiscarded {
			dead = append(dead, one.Task)
			if !finalParents[one.Parent] {
				retriable = append(retriable, one.Task)
			}
		}
	}
	failing := slices.Concat(retriable, dead, []v1.Task{{}})[0]
	switch {
	case !last.finished() && len(dead) > 0:
		return WorkflowStatusFailing, failing
	case !last.finished():
		return WorkflowStatusRunning, failing
	case len(retriable) > 0:
		return WorkflowStatusStuck, failing
	case State(last.State) != StateCompleted, last.Cleanup && last.ChildrenFailed > 0,
		slices.ContainsFunc(dead, func(one v1.Task) bool { return one.Cleanup }):
		return WorkflowStatusFailed, failing
	}
	return WorkflowStatusCompleted, v1.Task{}
}
