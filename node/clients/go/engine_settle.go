package taskstore

import (
	"errors"
	"slices"

	v1 "taskstore.dev/go/internal/v1"
)

// report queues an attempt's outcome, unless its lease is lost.
func (e *engine) report(a *attempt, outcome v1.Settle) {
	if a.lost {
		return
	}
	if outcome.Complete == nil && a.checkpoint.Load() != a.saved {
		// Save the checkpoint for the next attempt. The store applies a batch in order.
		extend, _ := e.extension(a)
		e.outcomes = append(e.outcomes, extend)
	}
	e.outcomes = append(e.outcomes, outcome)
}

func (e *engine) startSettle() {
	if e.settling || len(e.outcomes) == 0 {
		return
	}
	n := batchLen(e.outcomes, settleSize)
	batch := slices.Clone(e.outcomes[:n])
	e.outcomes = slices.Delete(e.outcomes, 0, n)
	e.background(&e.settling, func() func() {
		e.settle(batch)
		return func() {}
	})
}

// settle sends a batch until every item has a final response, or the shutdown is over. Retrying for long is safe,
// because leases pause while the store has no leader.
func (e *engine) settle(batch []v1.Settle) {
	for len(batch) > 0 {
		// With the worker's short timeout, an overloaded store would get the same large batch again and again.
		results, err := e.store.settleBatch(e.requests, batch, defaultTimeout)
		switch {
		case err == nil:
			var again []v1.Settle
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
		case isTransient(err):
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
func (e *engine) rejected(outcome v1.Settle, err error) {
	var lease v1.Lease
	canFail := !isLeaseLost(err) && !errors.Is(err, ErrNotAllowed)
	switch {
	case outcome.Complete != nil:
		lease = outcome.Complete.Lease
	case outcome.Release != nil:
		lease = outcome.Release.Lease
	case outcome.Fail != nil:
		// Only the delay can be at fault.
		lease, canFail = outcome.Fail.Lease, canFail && outcome.Fail.RetryAfterMs != nil
	default:
		// The next attempt resumes from an earlier checkpoint.
		return
	}
	e.log.Warn("taskstore: the store rejected the outcome of a task", "id", lease.ID, "error", err)
	if canFail {
		e.settle([]v1.Settle{incompletion(lease, err)})
	}
}
