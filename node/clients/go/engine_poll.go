package taskstore

import (
	"context"
	"slices"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

const (
	pollInterval = time.Second
	checkTimeout = 2 * time.Second
)

// A checkResult is why a lease check reports a task.
type checkResult int

const (
	leaseEnded checkResult = iota
	taskPaused
)

// poll sends new progress, and looks for cancelled tasks, and for prefetched ones that are paused.
func (e *engine) poll(now time.Time) {
	if len(e.running) == e.config.Concurrency {
		e.health.confirm(now)
	}
	held := slices.Clone(e.waiting)
	for a := range e.running {
		if a.due = a.reported.Load(); a.due != a.saved {
			a.urgent = true
		}
		if !a.lost && now.Sub(a.claimedAt) > pollInterval {
			held = append(held, a)
		}
	}
	e.maintainLeases(now)
	if len(held) > 0 && !e.checking {
		e.startCheck(held)
	}
}

func (e *engine) startCheck(held []*attempt) {
	e.checking = true
	leases := make([]v1.CheckedLease, len(held))
	for i, a := range held {
		leases[i] = v1.CheckedLease{ID: a.task.ID, LeaseToken: a.task.LeaseToken}
	}
	go func() {
		byID := map[string]checkResult{}
		for batch := range slices.Chunk(leases, v1.CheckLeasesLeasesMax) {
			response := e.store.transport.checkLeases(e.requests, batch)
			for _, id := range response.Paused {
				byID[id] = taskPaused
			}
			for _, id := range response.Ended {
				byID[id] = leaseEnded
			}
		}
		results := map[*attempt]checkResult{}
		for _, a := range held {
			if result, ok := byID[a.task.ID]; ok {
				results[a] = result
			}
		}
		e.checked <- results
	}()
}

// finishCheck releases the reported tasks that have not started, and renews the running ones whose leases may have
// ended. The check is only a hint, so the renewal decides.
func (e *engine) finishCheck(results map[*attempt]checkResult) {
	e.checking = false
	e.waiting = slices.DeleteFunc(e.waiting, func(a *attempt) bool {
		_, isReported := results[a]
		if isReported {
			e.release(a)
		}
		return isReported
	})
	for a, result := range results {
		if result == leaseEnded && !a.stopping {
			a.urgent = true
		}
	}
	e.maintainLeases(time.Now())
}

// checkLeases reports nothing if it fails. The next poll repeats the check, so an error causes no retry, failover or
// warning.
func (t *transport) checkLeases(ctx context.Context, leases []v1.CheckedLease) (response v1.CheckLeasesResponse) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	r := post("/tasks:check", &v1.CheckLeasesRequest{Leases: leases})
	path, body, err := r.encode(0, false)
	if err != nil || t.exchange(ctx, &flight{}, int(t.current.Load()), r.method, path, body, &response) != nil {
		return v1.CheckLeasesResponse{}
	}
	return response
}
