package taskstore

import (
	"context"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

const minRenewInterval = 10 * time.Millisecond

// maintainLeases cancels the handlers whose leases have expired, and renews the leases that are due.
func (e *engine) maintainLeases(now time.Time) {
	var batch []*attempt
	isDue := false
	for a := range e.running {
		if !a.lost && !now.Before(a.expiresAt) {
			e.lose(a, now)
		}
		if a.lost {
			continue
		}
		e.wakeBy(a.expiresAt)
		if a.hasTimedOut(now) {
			a.timeOut(now)
		} else if a.task.Timeout > 0 {
			e.wakeBy(a.timeoutAt)
		}
		if e.renewing {
			continue
		}
		if a.urgent {
			a.urgent, a.renewAt = false, now
		}
		if now.Before(a.renewAt) {
			e.wakeBy(a.renewAt)
		} else {
			isDue = true
		}
		// Leases that are half due come along, so that they share requests from now on.
		if !now.Before(a.renewAt.Add(-a.lease / 6)) {
			batch = append(batch, a)
		}
	}
	if isDue {
		e.renew(now, batch)
	}
}

// lose cancels a handler. Its slot stays taken until it returns.
func (e *engine) lose(a *attempt, now time.Time) {
	a.lost = true
	if a.hasTimedOut(now) {
		e.logFailure(a, "a task timed out", context.DeadlineExceeded)
		a.timeOut(now)
	} else {
		e.logFailure(a, "lease lost; cancelling the handler", ErrLeaseLost)
		a.cancel(ErrLeaseLost)
	}
}

// extension returns the renewal of an attempt's lease, with the progress that is due.
func (e *engine) extension(a *attempt) v1.Settle {
	extend := &v1.ExtendRequest{Lease: a.task.lease(), LeaseMs: v1.Duration(e.config.Lease)}
	if a.due != a.saved {
		extend.Progress = *a.due
	}
	return v1.Settle{Extend: extend}
}

func (e *engine) renew(sent time.Time, batch []*attempt) {
	extends, reports := make([]v1.Settle, len(batch)), make([]*string, len(batch))
	// Leave time to fail over from a member that hangs, before the first lease expires.
	timeout := workerTimeout
	for i, a := range batch {
		extends[i], reports[i] = e.extension(a), a.due
		timeout = min(timeout, max(a.expiresAt.Sub(sent), time.Second))
	}
	e.background(&e.renewing, func() func() {
		var results []v1.SettleResult
		var err error
		for rest := extends; len(rest) > 0 && err == nil; rest = extends[len(results):] {
			var more []v1.SettleResult
			if more, err = e.store.settleBatch(e.requests, rest[:batchLen(rest, settleSize)], timeout); err != nil {
				e.log.Warn("taskstore: failed to renew leases", "tasks", len(rest), "error", err)
			} else {
				e.health.confirm(time.Now())
				results = append(results, more...)
			}
		}
		return func() {
			now := time.Now()
			for i, a := range batch {
				result, err := v1.SettleResult{}, err
				if i < len(results) {
					result, err = results[i], itemError(results[i].Error)
				}
				if !isWorthRepeating(err) {
					// Progress that the store rejects is dropped, or it would cost the lease.
					a.saved = reports[i]
				}
				e.renewed(a, sent, now, result.Extended, err)
			}
			e.maintainLeases(now)
		}
	})
}

func (e *engine) renewed(a *attempt, sent, now time.Time, extended *v1.ExtendResponse, err error) {
	_, isRunning := e.running[a]
	switch {
	case !isRunning || a.lost:
	case extended != nil:
		a.extend(sent, now, time.Duration(extended.LeaseMs))
	case isCancelledStep(err):
		a.extend(sent, now, a.lease)
		a.stopping = true
		// The handler's error is a consequence.
		a.logged.Store(true)
		a.cancel(ErrLeaseLost)
	case isLeaseLost(err):
		e.lose(a, now)
	default:
		// The lease is valid until it expires, so keep trying.
		a.renewAt = now.Add(min(retryDelay, max(a.lease/10, minRenewInterval)))
	}
}
