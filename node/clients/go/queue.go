package taskstore

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"time"
)

// Queue names a queue whose tasks have payloads of type P and results of type R. Declare it once, in a package that
// producers and workers both import.
//
// A []byte is stored as it is, struct{} as nothing, and any other type as JSON. In an any, a number is a float64,
// except that an integer of 2⁵³ or more is a json.Number, which keeps every digit.
type Queue[P, R any] struct {
	name string
	// A pointer keeps queues comparable.
	defaults *Options
}

// NewQueue returns the queue with this name. The store creates a queue on first use.
func NewQueue[P, R any](name string) Queue[P, R] { return Queue[P, R]{name: name} }

// Name returns the queue's name.
func (q Queue[P, R]) Name() string { return q.name }

// WithDefaults returns the queue with these default options, in place of any earlier ones. The options that a call
// sets override them. A default Kind also selects the tasks for [Queue.Handle], [Queue.Tasks] and [Queue.Act].
func (q Queue[P, R]) WithDefaults(defaults Options) Queue[P, R] {
	q.defaults = new(defaults.clone())
	return q
}

// clone returns options that share no memory with these.
func (o Options) clone() Options {
	o.Labels = slices.Clone(o.Labels)
	if o.Priority != nil {
		o.Priority = new(*o.Priority)
	}
	return o
}

// fill replaces zero options with the defaults.
func (q Queue[P, R]) fill(options Options) Options {
	if q.defaults == nil {
		return options
	}
	filled := *q.defaults
	if options.Delay != 0 || !options.NotBefore.IsZero() {
		filled.Delay, filled.NotBefore = 0, time.Time{}
	}
	from, to := reflect.ValueOf(options), reflect.ValueOf(&filled).Elem()
	for i := range from.NumField() {
		if !from.Field(i).IsZero() {
			to.Field(i).Set(from.Field(i))
		}
	}
	return filled
}

func (q Queue[P, R]) kind() string { return q.fill(Options{}).Kind }

func (q Queue[P, R]) matches(queue, kind string) bool {
	return queue == q.name && cmp.Or(q.kind(), kind) == kind
}

// NewTask is an item of [Queue.CreateMany].
type NewTask[P any] struct {
	Payload P
	Options Options
}

// Create creates a task. Its payload may have up to 1 MiB. Concurrent calls share requests.
func (q Queue[P, R]) Create(ctx context.Context, s *Store, payload P, options Options) (Created, error) {
	task, err := s.newTask(ctx, q.name, payload, q.fill(options), newID)
	if err != nil {
		return Created{}, err
	}
	return s.create(ctx, q.name, &task)
}

// CreateMany creates any number of tasks, and returns a result for each. If some are rejected, the error is a
// [*BatchError]. After any other error, those with a non-zero result have been created.
//
// A parent waits for all its children, even if they span several requests; that needs the Manage permission. If such a
// call fails, repeat it with the same ids within a day.
func (q Queue[P, R]) CreateMany(ctx context.Context, s *Store, tasks []NewTask[P]) ([]Created, error) {
	b := newCreateBatch(s, q.name, len(tasks))
	for i, task := range tasks {
		var err error
		if b.tasks[i], err = s.newTask(ctx, q.name, task.Payload, q.fill(task.Options), newID); err != nil {
			return b.created, fmt.Errorf("task %d: %w", i, err)
		}
	}
	return b.created, b.run(ctx)
}

// CreateEffect returns an effect that creates a task as part of a [Transaction].
func (q Queue[P, R]) CreateEffect(payload P, options Options) Effect {
	return createEffect{q.name, payload, q.fill(options)}
}

// Result waits for a task to finish, or for the context to end. If the task was discarded or cancelled, the error is a
// [*TaskFailedError].
func (q Queue[P, R]) Result(ctx context.Context, s *Store, id string) (R, error) {
	for {
		task, err := s.Await(ctx, id, 30*time.Second)
		if err != nil {
			return *new(R), err
		}
		if task.State.Finished() {
			return q.DecodeResult(task)
		}
	}
}

// Tasks is [Store.Tasks] for this queue, and for its default Kind if it has one.
func (q Queue[P, R]) Tasks(ctx context.Context, s *Store, options ListOptions) iter.Seq2[TaskInfo, error] {
	var err error
	if options.Kind, err = q.selectKind(options.Kind); err != nil {
		return failedList[TaskInfo](err)
	}
	return s.Tasks(ctx, q.name, options)
}

// Act is [Store.Act] for this queue, and for its default Kind if it has one. The filter needs no Queue.
func (q Queue[P, R]) Act(ctx context.Context, s *Store, action Action, filter Filter) (_ int, err error) {
	if filter.Queue = cmp.Or(filter.Queue, q.name); filter.Queue != q.name {
		return 0, invalid("Queue must be omitted or %q, got %q", q.name, filter.Queue)
	}
	if filter.Kind, err = q.selectKind(filter.Kind); err != nil {
		return 0, err
	}
	return s.Act(ctx, action, filter)
}

// selectKind returns the kind for a filter, which cannot reach beyond the queue's own.
func (q Queue[P, R]) selectKind(given *string) (*string, error) {
	if given != nil && !q.matches(q.name, *given) {
		return nil, invalid("Kind must be omitted or %q, got %q", q.kind(), *given)
	}
	return cmp.Or(given, unlessZero(q.kind())), nil
}

// Decode returns a task with its payload decoded.
func (q Queue[P, R]) Decode(info TaskInfo) (*Task[P], error) {
	// A completed or listed task may have had a payload that is not included.
	if info.State == StateRunning && info.PayloadBytes == 0 && len(info.RawPayload) == 0 && !canBeEmpty[P]() {
		return nil, fmt.Errorf("taskstore: the payload of task %s is empty, expected %v", info.ID, reflect.TypeFor[P]())
	}
	task := &Task[P]{TaskInfo: info}
	if err := decode(info.RawPayload, &task.Payload); err != nil {
		return nil, fmt.Errorf("taskstore: decode the payload of task %s: %w", info.ID, err)
	}
	return task, nil
}

// SetSchedule creates or replaces a schedule that creates tasks in this queue, each with this payload of up to 64 KiB.
// It is idempotent, so it can be called at every start.
func (q Queue[P, R]) SetSchedule(
	ctx context.Context, s *Store, name string, payload P, options ScheduleOptions,
) (Schedule, error) {
	// A schedule sets the start times itself, so a default delay does not apply.
	delay := options.Task.Delay
	options.Task = q.fill(options.Task)
	options.Task.Delay = delay
	return s.setSchedule(ctx, name, q.name, payload, options)
}

// Handle registers a handler with a worker that is not running yet. It gets the tasks of the queue's default Kind, or
// without one, all tasks that no other handler matches. Handle panics if the queue and kind already have a handler.
//
// A returned error or a panic fails the attempt, and the task is retried with exponential backoff; see also [Discard],
// [RetryAfter] and [Release]. So does a payload that is not a valid P, because a newer worker may be able to read it.
// An empty payload is invalid if P needs data.
//
// The handler's context ends when the lease is lost, shortly before the task's timeout, or when the grace period of a
// shutdown is over.
func (q Queue[P, R]) Handle(w *Worker, handle func(ctx context.Context, task *Task[P]) (R, error)) {
	w.register(q.name, q.kind(), q.handler(handle))
}

func (q Queue[P, R]) handler(handle func(context.Context, *Task[P]) (R, error)) handler {
	return func(ctx context.Context, a *attempt) (any, error) {
		task, err := q.Decode(a.task)
		if err != nil {
			return nil, err
		}
		task.reported = &a.reported
		return handle(ctx, task)
	}
}
