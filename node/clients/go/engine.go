package taskstore

import (
	"context"
	"log/slog"
	"slices"
	"time"
)

const (
	// The delay after a failed request.
	retryDelay = time.Second
	// How long cancelled handlers get to return at shutdown.
	cleanupTime = 2 * time.Second
)

type phase int

const (
	working phase = iota
	// No more claims. Handlers may finish.
	draining
	// The grace period is over, and the handlers have been cancelled.
	cancelling
	// Only the last settles are left.
	flushing
)

// An engine is one run of a worker.
//
//	claim ─▶ wait for a slot ──▶ handler runs ─returned─────────▶ settle
//	               │                 │  ├─lease lost──▶ cancel ─▶ nothing: another worker gets the task
//	               │                 │  ├─cancelled───▶ cancel ─▶ for a step, renew until it returns, then release
//	               │                 │  └─grace over──▶ cancel ─▶ settle if it succeeded after all, else release
//	               │                 └─ renew after each third of the lease, on progress, and if it may have ended
//	               └─ no slot soon, paused or cancelled ─▶ release
//
// One goroutine owns all state, and never blocks on I/O. Handlers and requests run in goroutines of their own. At most
// one claim, renewal, lease check and settle each are in flight, so batches grow with the load.
type engine struct {
	store    *Store
	log      *slog.Logger
	config   WorkerConfig
	handlers routes
	health   *health

	ended chan *attempt
	// The result of a lease check. It is buffered, because a shutdown does not wait for it.
	checked chan map[*attempt]checkResult
	// A request's goroutine sends the function that applies its response.
	responses chan func()
	// The context of handlers, and of requests. The latter ends at the last moment of a shutdown.
	values, requests context.Context
	// Ends when a shutdown begins.
	claims     context.Context
	stopClaims context.CancelFunc
	abort      context.CancelFunc

	phase    phase
	phaseEnd time.Time
	err      error
	timer    *time.Timer
	wakeAt   time.Time

	order    fairOrder
	prefetch prefetch
	pauses   groupPauses
	waiting  []*attempt
	running  map[*attempt]struct{}
	outcomes []settlement

	hasClaimed                             bool
	claiming, renewing, checking, settling bool
}

func runEngine(ctx context.Context, store *Store, config WorkerConfig, handlers routes, health *health) error {
	e := &engine{
		store:     store,
		log:       store.log,
		config:    config,
		handlers:  handlers,
		ended:     make(chan *attempt, config.Concurrency),
		health:    health,
		checked:   make(chan map[*attempt]checkResult, 1),
		responses: make(chan func()),
		values:    context.WithoutCancel(ctx),
		timer:     time.NewTimer(time.Hour),
		order:     newFairOrder(handlers, config.Weights),
		prefetch:  prefetch{since: time.Now()},
		running:   map[*attempt]struct{}{},
	}
	e.requests, e.abort = context.WithCancel(e.values)
	defer e.abort()
	e.claims, e.stopClaims = context.WithCancel(ctx)
	defer e.stopClaims()
	e.log.Info("taskstore: worker started", "name", config.Name, "queues", e.order.queues())

	polls := time.NewTicker(pollInterval)
	defer polls.Stop()
	stop := e.claims.Done()
	for e.phase == working || len(e.running) > 0 || e.claiming || e.renewing || e.settling {
		if e.claims.Err() == nil {
			e.startHandlers()
			e.startSettle()
			e.startClaim()
		}
		select {
		case a := <-e.ended:
			e.finish(a)
		case apply := <-e.responses:
			apply()
		case <-polls.C:
			e.poll(time.Now())
		case results := <-e.checked:
			e.finishCheck(results)
		case <-e.timer.C:
			e.wakeAt = time.Time{}
			e.tick(time.Now())
		case <-stop:
			stop = nil
			e.advance(time.Now())
		}
		e.startSettle()
	}
	return e.err
}

// background runs a request, and applies its response in the engine's goroutine. The flag is set until then.
func (e *engine) background(busy *bool, request func() (apply func())) {
	*busy = true
	go func() {
		apply := request()
		e.responses <- func() {
			*busy = false
			apply()
		}
	}()
}

// wakeBy schedules a tick for this time at the latest.
func (e *engine) wakeBy(t time.Time) {
	if e.wakeAt.IsZero() || t.Before(e.wakeAt) {
		e.wakeAt = t
		e.timer.Reset(time.Until(t))
	}
}

// tick does everything that is due, and schedules the next tick.
func (e *engine) tick(now time.Time) {
	if e.phase != working && !e.phaseEnd.IsZero() {
		if !now.Before(e.phaseEnd) {
			e.advance(now)
		} else {
			e.wakeBy(e.phaseEnd)
		}
	}
	e.releaseWaiting(now)
	e.maintainLeases(now)
}

// advance ends the current phase.
func (e *engine) advance(now time.Time) {
	var length time.Duration
	switch e.phase {
	case working:
		e.log.Info("taskstore: worker is shutting down", "running", len(e.running), "grace", e.config.Grace)
		e.phase, length = draining, e.config.Grace
		e.releaseWaiting(now)
	case draining:
		e.phase, length = cancelling, cleanupTime
		for a := range e.running {
			a.cancel(ErrShutdown)
		}
	case cancelling:
		e.phase, length = flushing, workerTimeout
		for a := range e.running {
			e.warn(a, "abandoning a handler that ignores its context", ErrShutdown)
			e.release(a)
		}
		clear(e.running)
	case flushing:
		e.phaseEnd = time.Time{}
		e.abort()
		return
	}
	e.phaseEnd = now.Add(length)
	e.wakeBy(e.phaseEnd)
}

// releaseWaiting returns the prefetched tasks that have waited too long to other workers, and all at shutdown.
func (e *engine) releaseWaiting(now time.Time) {
	e.waiting = slices.DeleteFunc(e.waiting, func(a *attempt) bool {
		if end := a.claimedAt.Add(min(maxPrefetchWait, a.lease/3)); e.phase == working && now.Before(end) {
			e.wakeBy(end)
			return false
		}
		e.prefetch.size = 0
		e.release(a)
		return true
	})
}

func (e *engine) startHandlers() {
	for len(e.waiting) > 0 && len(e.running) < e.config.Concurrency {
		a := e.waiting[0]
		e.waiting[0], e.waiting = nil, e.waiting[1:]
		if e.pauses.hold(a) {
			e.release(a)
			continue
		}
		e.running[a] = struct{}{}
		e.wakeBy(a.renewAt)
		ctx, cancel := context.WithCancelCause(e.values)
		a.cancel = cancel
		go e.execute(ctx, a)
	}
}

// finish frees the slot of a handler that has returned.
func (e *engine) finish(a *attempt) {
	a.cancel(nil)
	if _, ok := e.running[a]; ok {
		delete(e.running, a)
		e.prefetch.ended++
		e.pauses.record(a)
		// Thousands of attempts may wait to be settled.
		a.task.RawPayload = nil
		e.report(a, a.outcome)
	}
}
