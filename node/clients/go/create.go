package taskstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

// How long a producer has to create all children of a task, across restarts.
const holdFor = 24 * time.Hour

// newTask fixes the id, so that every retry sends the same task.
func (s *Store) newTask(
	ctx context.Context, queue string, payload any, options Options, defaultID func() string,
) (v1.NewTask, error) {
	if s.config.OnCreate != nil {
		// The caller may share the options between tasks.
		options = options.clone()
		s.config.OnCreate(ctx, queue, &options)
	}
	if options.ID == "" {
		options.ID = defaultID()
	}
	return encodeTask(payload, options)
}

func encodeTask(payload any, options Options) (v1.NewTask, error) {
	// A computed delay may have passed already.
	options.Delay = max(options.Delay, 0)
	task := options.wire()
	data, contentType, err := encode(payload)
	if err != nil {
		return task, fmt.Errorf("taskstore: encode the payload: %w", err)
	}
	task.Payload = data
	if task.ContentType == "" {
		task.ContentType = contentType
	}
	return task, nil
}

func createBatchRequest(queue string, tasks []v1.NewTask) request {
	return post(queuePath(queue)+"/tasks:batch", &v1.CreateBatchRequest{Tasks: tasks})
}

// A createBatch is one call of CreateMany.
type createBatch struct {
	store   *Store
	queue   string
	tasks   []v1.NewTask
	created []Created
	errs    []error
}

func newCreateBatch(s *Store, queue string, size int) *createBatch {
	return &createBatch{s, queue, make([]v1.NewTask, size), make([]Created, size), make([]error, size)}
}

func (b *createBatch) run(ctx context.Context) error {
	if r := b.store.recorder; r != nil {
		for i := range b.tasks {
			b.created[i], b.errs[i] = r.record(b.queue, b.tasks[i])
		}
		return batchError(b.errs)
	}
	requests, held := planCreates(b.tasks)
	if len(held) > 0 {
		if err := b.checkPermission(ctx); err != nil {
			return err
		}
	}
	for _, i := range held {
		b.tasks[i].Held, b.tasks[i].NotBeforeMs = true, v1.Time(time.Now().Add(holdFor))
	}
	for _, items := range requests {
		if err := b.send(ctx, items); err != nil {
			return err
		}
	}
	if err := b.release(ctx, held); err != nil {
		return err
	}
	return batchError(b.errs)
}

func (b *createBatch) send(ctx context.Context, items []int) error {
	tasks := make([]v1.NewTask, len(items))
	for n, i := range items {
		tasks[n] = b.tasks[i]
	}
	response, err := b.store.call[v1.CreateBatchResponse](ctx, createBatchRequest(b.queue, tasks))
	if hasReason(err, "QUEUE_FULL") {
		for _, i := range items {
			b.errs[i] = err
		}
		return nil
	}
	if err != nil {
		return err
	}
	if err := checkResults(len(response.Results), len(items)); err != nil {
		return err
	}
	for n, i := range items {
		b.created[i], b.errs[i] = readCreated(response.Results[n].Created), itemError(response.Results[n].Error)
	}
	return nil
}

// checkPermission checks that held tasks can be released later, with a filter that matches no task.
func (b *createBatch) checkPermission(ctx context.Context) error {
	_, err := b.store.Act(ctx, ActionRun, Filter{Queue: b.queue, States: []State{StateRunning}, Kind: new(newID())})
	if hasReason(err, "NOT_ALLOWED") {
		return fmt.Errorf("%w; it is required when a parent's children span several requests", err)
	}
	return err
}

// release lets the held tasks run, unless a child is missing.
func (b *createBatch) release(ctx context.Context, held []int) error {
	for _, i := range held {
		if !errors.Is(b.errs[i], ErrDuplicate) {
			continue
		}
		// An earlier call may have created the same task, and held it until another time.
		found, err := b.store.Get(ctx, b.tasks[i].ID)
		if err != nil {
			return err
		}
		b.tasks[i].NotBeforeMs = v1.Time(found.NotBefore)
		if err := b.send(ctx, []int{i}); err != nil {
			return err
		}
	}
	for i, err := range b.errs {
		exists := hasReason(err, "DUPLICATE") || hasReason(err, "TASK_CANCELLED") || hasReason(err, "TASK_DISCARDED")
		if err != nil && !exists && b.tasks[i].Parent != "" {
			return nil
		}
	}
	// A different id means that the unique key matched an existing task, which was never held.
	held = slices.DeleteFunc(held, func(i int) bool { return b.created[i].ID != b.tasks[i].ID })
	for items := range slices.Chunk(held, v1.ActIDsMax) {
		body := v1.ActRequest{Action: v1.Enum(ActionRun)}
		for _, i := range items {
			body.IDs = append(body.IDs, b.tasks[i].ID)
		}
		response, err := b.store.call[v1.ActResponse](ctx, post("/tasks:act", &body))
		if err != nil {
			return err
		}
		if err := checkResults(len(response.Results), len(items)); err != nil {
			return err
		}
		for n, i := range items {
			// WRONG_STATE: an earlier call released the task, and it has completed.
			if err := itemError(response.Results[n].Error); !hasReason(err, "WRONG_STATE") {
				b.errs[i] = err
			}
		}
	}
	return nil
}
