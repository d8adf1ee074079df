package taskstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

// Outcome is how an attempt in [Queue.RunHandler] ended.
type Outcome[R any] struct {
	Result R
	// Err is nil if the task completed.
	Err error
	// Discarded and Released report a [Discard] or [Release]. Any other error is an ordinary failure.
	Discarded, Released bool
	// Delay is that of [RetryAfter] or [Release].
	Delay time.Duration
	// Progress is what the handler reported last.
	Progress string
}

// RunHandler runs one attempt without a store, for tests. As in a worker, the payload and result are encoded and
// decoded, and a panic is a failure. The task needs only a payload.
func (q Queue[P, R]) RunHandler(
	ctx context.Context, handle func(context.Context, *Task[P]) (R, error), task Task[P],
) (o Outcome[R]) {
	task.ID, task.Queue, task.Kind = cmp.Or(task.ID, newID()), q.name, cmp.Or(task.Kind, q.kind())
	task.State, task.Attempts = StateRunning, max(task.Attempts, 1)
	if task.RawPayload, task.ContentType, o.Err = encode(task.Payload); o.Err != nil {
		return o
	}
	a := &attempt{task: task.TaskInfo}
	settle, err := a.run(ctx, q.handler(handle), nil)
	o.Err, o.Progress = err, *cmp.Or(a.reported.Load(), &task.Progress)
	if err != nil {
		settle = incompletion(task.lease(), err)
	}
	switch {
	case settle.Complete != nil:
		o.Err = decode(settle.Complete.Result, &o.Result)
	case settle.Release != nil:
		o.Released, o.Delay = true, time.Duration(settle.Release.DelayMs)
	case settle.Fail.RetryAfterMs != nil:
		o.Delay = time.Duration(*settle.Fail.RetryAfterMs)
	default:
		o.Discarded = settle.Fail.Discard
	}
	return o
}

var errRecorder = fmt.Errorf("taskstore: a Recorder only creates tasks: %w", errors.ErrUnsupported)

// Recorder captures what a producer creates, for tests. See [Queue.Recorded].
type Recorder struct {
	// Store validates and records the tasks of [Queue.Create], [Queue.CreateMany] and [CreateTx], without deduplicating
	// them. Its other calls return [errors.ErrUnsupported].
	Store *Store

	mu    sync.Mutex
	tasks map[string][]v1.NewTask
}

// NewRecorder returns an empty recorder. It ignores the connection settings.
func NewRecorder(config Config) *Recorder {
	r := &Recorder{Store: newStore(config.withDefaults(), &cluster{}, 0), tasks: map[string][]v1.NewTask{}}
	r.Store.recorder = r
	return r
}

func (r *Recorder) record(queue string, task v1.NewTask) (Created, error) {
	if err := validate(queue, &task); err != nil {
		return Created{}, err
	}
	task.Payload, task.Labels = slices.Clone(task.Payload), slices.Clone(task.Labels)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tasks[queue] = append(r.tasks[queue], task)
	return Created{ID: task.ID}, nil
}

// Recorded returns the queue's tasks in creation order: those of its default Kind, if it has one. A Delay appears as
// NotBefore. It panics if a payload is not a valid P.
func (q Queue[P, R]) Recorded(r *Recorder) (tasks []NewTask[P]) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, recorded := range r.tasks[q.name] {
		if kind := q.kind(); kind != "" && kind != recorded.Kind {
			continue
		}
		task, err := q.Decode(TaskInfo{ID: recorded.ID, State: StateRunning, RawPayload: recorded.Payload})
		if err != nil {
			panic(err)
		}
		tasks = append(tasks, NewTask[P]{task.Payload, readOptions(&recorded)})
	}
	return tasks
}
