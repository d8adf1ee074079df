package taskstore

import (
	"context"
	"sync/atomic"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

// An attempt is a claimed task.
type attempt struct {
	task TaskInfo
	// Written by the handler's goroutine. The outcome is read only after it has ended.
	reported atomic.Pointer[string]
	logged   atomic.Bool
	outcome  v1.Settle

	cancel context.CancelCauseFunc
	// The progress for the next renewal, and the last one that needs no more sending.
	due, saved *string
	// Whether to renew as soon as no other renewal is in flight.
	urgent bool
	lost   bool
	// Whether the task is a cancelled step. Its workflow waits while the lease is renewed.
	stopping bool
	// The current lease duration.
	lease                         time.Duration
	claimedAt, renewAt, expiresAt time.Time
	// When its claim was first sent, and when the store responded to its release.
	claimSentAt, settledAt time.Time
	// The deadline, or earlier if a renewal shows that the claim's response was late.
	timeoutAt time.Time
}

func newAttempt(task TaskInfo, sent, now time.Time) *attempt {
	a := &attempt{task: task, lease: task.Lease, claimedAt: now, claimSentAt: sent}
	if task.Timeout > 0 {
		a.lease, a.timeoutAt = min(a.lease, task.Timeout), a.deadline()
	}
	// The lease started at an unknown point of the long poll, so after a long one it is renewed at once.
	a.renewAt, a.expiresAt = sent.Add(a.lease/3), now.Add(a.lease)
	return a
}

// extend applies a successful renewal.
func (a *attempt) extend(sent, now time.Time, granted time.Duration) {
	if a.task.Timeout == 0 || granted >= a.lease {
		a.lease, a.renewAt, a.expiresAt = granted, sent.Add(granted/3), sent.Add(granted)
		return
	}
	// The store has cut the lease off at the timeout, so another renewal gains nothing.
	end := now.Add(granted)
	a.renewAt, a.expiresAt = end, end
	// With half the margin, ordinary latency does not preempt the deadline.
	if at := end.Add(-a.margin() / 2); at.Before(a.timeoutAt) {
		a.timeoutAt = at
	}
}

// margin is the part of the timeout that is left for the handler's outcome to reach the store.
func (a *attempt) margin() time.Duration { return min(a.task.Timeout/10, time.Second) }

// deadline is that of the handler's context, if the task has a timeout.
func (a *attempt) deadline() time.Time { return a.claimedAt.Add(a.task.Timeout - a.margin()) }

func (a *attempt) hasTimedOut(now time.Time) bool {
	return a.task.Timeout > 0 && !now.Before(a.timeoutAt)
}

// timeOut ends the handler's context, unless its deadline does. Only a deadline sets Err as well as the cause.
func (a *attempt) timeOut(now time.Time) {
	if now.Before(a.deadline()) {
		a.cancel(context.DeadlineExceeded)
	}
}
