package taskstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

// ClaimOptions say which tasks to claim.
type ClaimOptions struct {
	// Queues are tried in order. At most 128.
	Queues []string
	// MaxTasks defaults to 1. At most 1,000.
	MaxTasks int
	// Wait is how long to long-poll for the first task. At most a minute.
	Wait time.Duration
	// Lease is the lease duration. Defaults to each task's own.
	Lease time.Duration
	// Worker is the name shown on the running tasks.
	Worker string
	// ID is the idempotency key: a claim with the same id returns the same tasks. Defaults to a new one.
	ID string
}

// Claim leases tasks from the first queue that has any. The result may be empty. The caller must renew the leases and
// settle the tasks; a [Worker] does all of that.
func (s *Store) Claim(ctx context.Context, options ClaimOptions) ([]TaskInfo, error) {
	body := v1.ClaimRequest{
		Queues:   options.Queues,
		MaxTasks: options.MaxTasks,
		LeaseMs:  v1.Duration(options.Lease),
		Worker:   options.Worker,
		ClaimID:  cmp.Or(options.ID, newID()),
	}
	r := post("/tasks:claim", &body)
	r.wait, r.waitField = options.Wait, &body.WaitMs
	response, err := s.call[v1.ClaimResponse](ctx, r)
	if err != nil {
		return nil, err
	}
	return readAll(response.Tasks, func(claimed *v1.ClaimedTask) TaskInfo {
		task := readTaskInfo(claimed.Task)
		task.LeaseToken, task.Lease = claimed.LeaseToken, time.Duration(claimed.LeaseMs)
		return task
	}), nil
}

// Leased is something whose lease the caller holds: a claimed [TaskInfo] or [Task], or a record's [Lease]. As a
// [Condition], it holds until that lease ends.
type Leased interface {
	Condition
	lease() v1.Lease
}

func (t TaskInfo) lease() v1.Lease { return v1.Lease{ID: t.ID, LeaseToken: t.LeaseToken} }

// Settle ends an attempt as a handler's return values would: it completes the task with Result, unless Err is set. It
// is an item of [Store.Settle], or an [Effect].
type Settle struct {
	Task   Leased
	Result any
	Err    error
}

func (s Settle) settle() (v1.Settle, error) {
	switch {
	case s.Task == nil:
		return v1.Settle{}, errorf("INVALID_FIELD", "Settle.Task must be set")
	case s.Err != nil:
		return incompletion(s.Task.lease(), s.Err), nil
	}
	return completion(s.Task.lease(), s.Result)
}

// Extend renews a lease. It is an item of [Store.ExtendMany], or an [Effect] that commits progress together with
// the other effects.
type Extend struct {
	Task Leased
	// Lease defaults to the duration that was granted.
	Lease time.Duration
	// Progress is for the next attempt to resume from, up to 4 KiB. Empty keeps the previous one.
	Progress string
}

func (e Extend) settle() (v1.Settle, error) {
	if e.Task == nil {
		return v1.Settle{}, errorf("INVALID_FIELD", "Extend.Task must be set")
	}
	extend := v1.ExtendRequest{Lease: e.Task.lease(), LeaseMs: v1.Duration(e.Lease), Progress: e.Progress}
	return v1.Settle{Extend: &extend}, nil
}

// Complete completes a claimed task. The result may have up to 64 KiB.
func (s *Store) Complete(ctx context.Context, task Leased, result any) error {
	return onlyItem(s.Settle(ctx, Settle{Task: task, Result: result}))
}

// Fail fails the attempt of a claimed task. See also [Discard] and [RetryAfter].
func (s *Store) Fail(ctx context.Context, task Leased, err error) error {
	return onlyItem(s.Settle(ctx, Settle{Task: task, Err: cmp.Or[error](err, &failError{})}))
}

// Release ends a lease. A task returns to its queue after the delay, without using an attempt.
func (s *Store) Release(ctx context.Context, leased Leased, delay time.Duration) error {
	return onlyItem(s.Settle(ctx, Settle{Task: leased, Err: Release(delay)}))
}

// Settle settles any number of claimed tasks. If some are rejected, the error is a [*BatchError].
func (s *Store) Settle(ctx context.Context, settles ...Settle) error {
	_, err := s.settleAll(ctx, settles)
	return err
}

// Extend renews a lease for the given duration, or for the one that was granted if it is 0. It returns the duration.
func (s *Store) Extend(ctx context.Context, leased Leased, lease time.Duration) (time.Duration, error) {
	leases, err := s.ExtendMany(ctx, Extend{Task: leased, Lease: lease})
	return leases[0], onlyItem(err)
}

// ExtendMany renews any number of leases, and returns the duration of each, or 0 if it was not renewed. If some are
// rejected, the error is a [*BatchError].
func (s *Store) ExtendMany(ctx context.Context, extends ...Extend) ([]time.Duration, error) {
	results, err := s.settleAll(ctx, extends)
	leases := make([]time.Duration, len(extends))
	for i, result := range results {
		if result.Extended != nil {
			leases[i] = time.Duration(result.Extended.LeaseMs)
		}
	}
	return leases, err
}

// settleAll returns the results that it has received, even with an error.
func (s *Store) settleAll[T interface{ settle() (v1.Settle, error) }](
	ctx context.Context, items []T,
) (results []v1.SettleResult, err error) {
	settles := make([]v1.Settle, len(items))
	for i, item := range items {
		if settles[i], err = item.settle(); err != nil {
			return nil, fmt.Errorf("item %d: %w", i, err)
		}
	}
	for len(settles) > 0 {
		n := batchLen(settles, settleSize)
		more, err := s.settleBatch(ctx, settles[:n], 0)
		if err != nil {
			return results, err
		}
		results, settles = append(results, more...), settles[n:]
	}
	return results, batchError(readAll(results, func(r *v1.SettleResult) error { return itemError(r.Error) }))
}

// settleBatch sends one request. A timeout other than 0 replaces the configured one.
func (s *Store) settleBatch(ctx context.Context, settles []v1.Settle, timeout time.Duration) ([]v1.SettleResult, error) {
	r := post("/tasks:settle", &v1.SettleBatchRequest{Settles: settles})
	r.timeout = timeout
	response, err := s.call[v1.SettleBatchResponse](ctx, r)
	if err != nil {
		return nil, err
	}
	return response.Results, checkResults(len(response.Results), len(settles))
}

// onlyItem unwraps the error of a batch of one.
func onlyItem(err error) error {
	if batch, ok := errors.AsType[*BatchError](err); ok {
		return batch.Errors[0]
	}
	return err
}
