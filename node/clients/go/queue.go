package taskstore

import (
	"context"
	"fmt"
	"time"
)

// Queue names a queue whose tasks have payloads of type P and results of type R. Declare it once, in a package that
// producers and workers both import.
//
// A []byte is stored as it is, struct{} as nothing, and any other type as JSON.
type Queue[P, R any] struct {
	name string
}

// NewQueue returns the queue with this name. The store creates a queue on first use.
func NewQueue[P, R any](name string) Queue[P, R] { return Queue[P, R]{name} }

// Name returns the queue's name.
func (q Queue[P, R]) Name() string { return q.name }

// NewTask is an item of [Queue.CreateMany].
type NewTask[P any] struct {
	Payload P
	Options Options
}

// Create creates a task. Its payload may have up to 1 MiB. Concurrent calls share requests.
func (q Queue[P, R]) Create(ctx context.Context, s *Store, payload P, options Options) (Created, error) {
	task, err := s.newTask(ctx, q.name, payload, options)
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
		if b.tasks[i], err = s.newTask(ctx, q.name, task.Payload, task.Options); err != nil {
			return b.created, fmt.Errorf("task %d: %w", i, err)
		}
	}
	return b.created, b.run(ctx)
}

// CreateEffect returns an effect that creates a task as part of a [Transaction].
func (q Queue[P, R]) CreateEffect(payload P, options Options) Effect {
	return createEffect{q.name, payload, options}
}

// Result waits for a task to finish, or for the context to end. If the task was discarded or cancelled, the error is a
// [*TaskFailedError].
func (q Queue[P, R]) Result(ctx context.Context, s *Store, id string) (R, error) {
	var result R
	for {
		task, err := s.Await(ctx, id, 30*time.Second)
		switch {
		case err != nil:
			return result, err
		case task.State == StateCompleted:
			if err := decode(task.RawResult, &result); err != nil {
				return result, fmt.Errorf("taskstore: decode the result of task %s: %w", id, err)
			}
			return result, nil
		case task.State.Finished():
			return result, &TaskFailedError{task}
		}
	}
}

// Decode returns a task with its payload decoded.
func (q Queue[P, R]) Decode(info TaskInfo) (*Task[P], error) {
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
	return s.setSchedule(ctx, name, q.name, payload, options)
}

// Handle registers the queue's handler with a worker that is not running yet. It panics if there is one already.
//
// A returned error or a panic fails the attempt, and the task is retried with exponential backoff; see also [Discard],
// [RetryAfter] and [Release]. So does a payload that is not a valid P, because a newer worker may be able to read it.
//
// The handler's context ends when the lease is lost, when the task's timeout passes, or when the grace period of a
// shutdown is over.
func (q Queue[P, R]) Handle(w *Worker, handle func(ctx context.Context, task *Task[P]) (R, error)) {
	w.register(q.name, func(ctx context.Context, a *attempt) (any, error) {
		task, err := q.Decode(a.task)
		if err != nil {
			return nil, err
		}
		task.checkpoint = &a.checkpoint
		return handle(ctx, task)
	})
}
