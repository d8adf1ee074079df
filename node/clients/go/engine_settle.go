package taskstore

import (
	"context"
	"errors"
	"slices"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

// A settlement is an item of a settle request.
type settlement struct {
	v1.Settle
	attempt *attempt
}

// report queues an attempt's outcome, unless its lease is lost.
func (e *engine) report(a *attempt, outcome v1.Settle) {
	if a.lost {
		return
	}
	if a.stopping {
		outcome = incompletion(a.task.lease(), Release(0))
	} else if a.due = a.reported.Load(); outcome.Complete == nil && a.due != a.saved {
		// Save the progress for the next attempt. The store applies a batch in order.
		e.outcomes = append(e.outcomes, settlement{e.extension(a), a})
	}
	e.outcomes = append(e.outcomes, settlement{outcome, a})
}

// release returns a task to its queue at once, without using an attempt.
func (e *engine) release(a *attempt) { e.report(a, incompletion(a.task.lease(), Release(0))) }

func (e *engine) startSettle() {
	if e.settling || len(e.outcomes) == 0 {
		return
	}
	n := batchLen(e.outcomes, func(s *settlement) int { return settleSize(&s.Settle) })
	batch := slices.Clone(e.outcomes[:n])
	e.outcomes = slices.Delete(e.outcomes, 0, n)
	e.background(&e.settling, func() func() {
		e.settle(batch)
		return func() {
			for _, s := range batch {
				if s.Release != nil {
					s.attempt.settledAt = time.Now()
				}
			}
		}
	})
}

// settle sends a batch until every item has a final response, or the shutdown is over. Retrying for long is safe,
// because leases pause while the store has no leader.
func (e *engine) settle(batch []settlement) {
	for len(batch) > 0 {
		settles := readAll(batch, func(s *settlement) v1.Settle { return s.Settle })
		// With the worker's short timeout, an overloaded store would get the same large batch again and again.
		results, err := e.store.settleBatch(e.requests, settles, defaultTimeout)
		switch {
		case err == nil:
			var again []settlement
			for i, result := range results {
				if err := itemError(result.Error); isTransient(err) {
					again = append(again, batch[i])
				} else if err != nil {
					e.rejected(batch[i], err)
				}
			}
			batch = again
		case e.requests.Err() != nil:
			e.log.Error("taskstore: gave up settling tasks; they will run again", "tasks", len(batch), "error", err)
			return
		case isWorthRepeating(err):
			e.log.Warn("taskstore: failed to settle tasks", "tasks", len(batch), "error", err)
		case len(batch) == 1:
			e.rejected(batch[0], err)
			return
		default:
			// One malformed item fails the whole batch, so isolate it.
			e.settle(batch[:len(batch)/2])
			e.settle(batch[len(batch)/2:])
			return
		}
		if len(batch) > 0 {
			sleep(e.requests, retryDelay)
		}
	}
}

// rejected fails the attempt of an outcome that the store did not accept, with the rejection as its error.
func (e *engine) rejected(s settlement, err error) {
	const message = "the store rejected the outcome of a task"
	switch a := s.attempt; {
	case s.Extend != nil:
	// The next attempt resumes from earlier progress.
	case isLeaseLost(err) && a.hasTimedOut(time.Now()):
		e.logFailure(a, "a task timed out", context.DeadlineExceeded)
	case isLeaseLost(err):
		e.logFailure(a, message, err)
	default:
		e.warn(a, message, err)
		// In a failure, only the delay can be at fault.
		if !errors.Is(err, ErrNotAllowed) && (s.Fail == nil || s.Fail.RetryAfterMs != nil) {
			e.settle([]settlement{{incompletion(a.task.lease(), err), a}})
		}
	}
}
