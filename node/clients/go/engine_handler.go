package taskstore

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"

	v1 "taskstore.dev/go/internal/v1"
)

// execute runs an attempt in the current goroutine, and reports to the engine however that ends.
func (e *engine) execute(ctx context.Context, a *attempt) {
	if a.task.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, a.claimedAt.Add(a.task.Timeout))
		defer cancel()
	}
	// This error remains if the handler calls runtime.Goexit.
	crash := errExited
	defer func() {
		if crash != nil {
			a.outcome = e.failed(ctx, a, crash)
		}
		e.ended <- a
	}()
	// The middleware, the encoding of a result and the methods of an error can panic too.
	crash = recovered(func() error {
		a.outcome = e.outcome(ctx, a)
		return nil
	})
}

// outcome runs the handler inside the middleware.
func (e *engine) outcome(ctx context.Context, a *attempt) v1.Settle {
	var result any
	next := func(ctx context.Context) error {
		return recovered(func() (err error) {
			result, err = e.handlers[a.task.Queue](ctx, a)
			return err
		})
	}
	var err error
	if e.config.Middleware != nil {
		err = e.config.Middleware(ctx, a.task, next)
	} else {
		err = next(ctx)
	}
	if err != nil {
		return e.failed(ctx, a, err)
	}
	settle, err := completion(a.task.lease(), result)
	if err != nil {
		// A retry would repeat the work and fail the same way.
		return e.failed(ctx, a, Discard(fmt.Errorf("the handler succeeded, but its result cannot be stored: %w", err)))
	}
	return settle
}

// failed returns the settle for a handler's error.
func (e *engine) failed(ctx context.Context, a *attempt, err error) v1.Settle {
	cause := context.Cause(ctx)
	settle := incompletion(a.task.lease(), err)
	switch fail := settle.Fail; {
	case fail == nil || cause == ErrLeaseLost:
	case cause == ErrShutdown && !fail.Discard && fail.RetryAfterMs == nil:
		// The task is not to blame.
		return incompletion(a.task.lease(), Release(0))
	default:
		e.log.Warn("taskstore: a task failed", "queue", a.task.Queue, "id", a.task.ID, "error", fail.Error)
	}
	return settle
}

var errExited = errors.New("the handler exited its goroutine")

func recovered(fn func() error) (err error) {
	defer func() {
		if value := recover(); value != nil {
			// The message goes first, because a store under memory pressure truncates errors.
			err = fmt.Errorf("panic: %v\n\n%s", value, debug.Stack())
		}
	}()
	return fn()
}
