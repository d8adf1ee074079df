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

// poll sends new progress, and looks for cancelled tasks.
func (e *engine) poll(now time.Time) {
	if len(e.running) == e.config.Concurrency {
		e.health.confirm(now)
	}
	var held []*attempt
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
		ended := map[string]bool{}
		for batch := range slices.Chunk(leases, v1.CheckLeasesLeasesMax) {
			for _, id := range e.store.transport.checkLeases(e.requests, batch) {
				ended[id] = true
			}
		}
		e.checked <- slices.DeleteFunc(held, func(a *attempt) bool { return !ended[a.task.ID] })
	}()
}

// finishCheck renews the leases that may have ended. The check is only a hint, so the renewal decides.
func (e *engine) finishCheck(ended []*attempt) {
	e.checking = false
	for _, a := range ended {
		a.urgent = true
	}
	e.maintainLeases(time.Now())
}

// checkLeases returns the ids of the tasks whose leases may have ended. An older store lacks the call, so an error
// causes no retry, failover or warning.
func (t *transport) checkLeases(ctx context.Context, leases []v1.CheckedLease) []string {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	r := post("/tasks:check", &v1.CheckLeasesRequest{Leases: leases})
	path, body, err := r.encode(0, false)
	var response v1.CheckLeasesResponse
	if err != nil || t.exchange(ctx, &flight{}, int(t.current.Load()), r.method, path, body, &response) != nil {
		return nil
	}
	return response.Ended
}
