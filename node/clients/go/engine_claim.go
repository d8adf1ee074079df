package taskstore

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

const (
	claimWait = 10 * time.Second
	// How long a shutdown waits for a claim in flight. One that returns tasks responds sooner.
	lastClaimWait = 250 * time.Millisecond
	// Tasks are prefetched if they are expected to start within this time, or two round trips if that is longer.
	prefetchWindow = 50 * time.Millisecond
	// How long a prefetched task may wait for a slot before it is released to other workers.
	maxPrefetchWait = time.Second
)

func (e *engine) startClaim() {
	// A worker that cannot settle must not take on more.
	if e.claiming || len(e.outcomes) >= 2*maxBatchItems {
		return
	}
	wanted := e.prefetch.capacity(e.config.Concurrency - len(e.running) - len(e.waiting))
	if wanted == 0 {
		return
	}
	options := ClaimOptions{
		Queues: e.order.queues(), MaxTasks: wanted, Wait: claimWait, Lease: e.config.Lease, Worker: e.config.Name, ID: newID(),
	}
	if !e.hasClaimed {
		// Without a long poll, an idle worker is healthy at once.
		e.hasClaimed, options.Wait = true, 0
	}
	e.background(&e.claiming, func() func() {
		sent := time.Now()
		tasks, err := e.claim(options)
		now := time.Now()
		return func() {
			if err != nil {
				e.err = err
				e.stopClaims()
			}
			e.order.record(tasks)
			e.prefetch.resize(now, now.Sub(sent), len(tasks) == wanted)
			for _, task := range tasks {
				e.waiting = append(e.waiting, newAttempt(task, sent, now))
			}
			if e.claims.Err() == nil {
				e.startHandlers()
			}
			e.releaseWaiting(now)
		}
	})
}

// claim repeats a claim until the store responds or a shutdown begins. The claim's id stays the same, which recovers
// the tasks of a lost response.
func (e *engine) claim(options ClaimOptions) ([]TaskInfo, error) {
	ctx, cancel := context.WithCancel(e.requests)
	defer cancel()
	defer context.AfterFunc(e.claims, func() { time.AfterFunc(lastClaimWait, cancel) })()
	inDoubt := false
	for e.claims.Err() == nil {
		tasks, err := e.store.Claim(ctx, options)
		if err == nil {
			e.health.confirm(time.Now())
			return tasks, nil
		}
		if !isWorthRepeating(err) && ctx.Err() == nil {
			return nil, err
		}
		inDoubt = inDoubt || errors.Is(err, ErrOutcomeUnknown)
		if e.claims.Err() == nil {
			e.log.Warn("taskstore: failed to claim tasks", "error", err)
			sleep(e.claims, retryDelay)
		}
	}
	if !inDoubt {
		return nil, nil
	}
	// Fetch what the interrupted claim may have leased, so that it is released now. Otherwise its leases expire.
	last, cancelLast := context.WithTimeout(e.requests, cleanupTime)
	defer cancelLast()
	options.Wait = 0
	tasks, _ := e.store.Claim(last, options)
	return tasks, nil
}

// prefetch is how many tasks to claim beyond the free slots. With short tasks, that keeps slots busy and claims few.
type prefetch struct {
	size int
	// The handlers that have ended since the last claim.
	ended int
	since time.Time
}

// capacity returns how many tasks to claim, or 0 to wait for more to finish. Free is negative while tasks are waiting.
func (p *prefetch) capacity(free int) int {
	if capacity := free + p.size; capacity > p.size/2 {
		return min(capacity, v1.ClaimTasksMax)
	}
	return 0
}

// resize follows the recent throughput. A claim that was not full has drained the queue, which turns prefetching off.
func (p *prefetch) resize(now time.Time, roundTrip time.Duration, full bool) {
	p.size = 0
	if full {
		windows := float64(max(prefetchWindow, 2*roundTrip)) / float64(max(now.Sub(p.since), time.Millisecond))
		p.size = int(min(float64(p.ended)*windows, 2*v1.ClaimTasksMax))
	}
	p.ended, p.since = 0, now
}

// fairOrder shares a worker by weight between the queues that have tasks.
type fairOrder struct {
	weights map[string]float64
	// The tasks claimed from each queue, divided by its weight.
	shares map[string]float64
}

func newFairOrder(handlers routes, weights map[string]float64) fairOrder {
	o := fairOrder{map[string]float64{}, map[string]float64{}}
	for queue := range handlers {
		o.weights[queue], o.shares[queue] = cmp.Or(weights[queue], 1), 0
	}
	return o
}

// queues returns the queues in claim order. The store serves the first one that has tasks.
func (o fairOrder) queues() []string {
	return slices.SortedFunc(maps.Keys(o.shares), func(a, b string) int {
		return cmp.Or(cmp.Compare(o.shares[a], o.shares[b]), cmp.Compare(a, b))
	})
}

func (o fairOrder) record(tasks []TaskInfo) {
	level, taken := 0.0, map[string]float64{}
	for i := range tasks {
		level = max(level, o.shares[tasks[i].Queue])
		taken[tasks[i].Queue]++
	}
	// Queues earlier in the order were empty. They must not build up credit while idle.
	for queue, share := range o.shares {
		o.shares[queue] = max(share, level) + taken[queue]/o.weights[queue]
	}
}
