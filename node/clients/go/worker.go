package taskstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

const (
	defaultConcurrency = 10
	defaultGrace       = 25 * time.Second
	// Claims and renewals have a short timeout, and the worker repeats them itself.
	workerTimeout = 5 * time.Second
	// One each for claims, renewals, lease checks and settles. All but the checks can have two overdue attempts.
	workerConnections = 4 + 3*2
)

// ErrShutdown is the [context.Cause] of a handler that is still running when the grace period is over.
var ErrShutdown = errors.New("taskstore: the worker is shutting down")

// WorkerConfig configures a [Worker].
type WorkerConfig struct {
	// Concurrency is how many handlers run at once. Defaults to 10.
	Concurrency int

	// Lease is the lease duration, and so how soon the tasks of a crashed worker run again. Defaults to each task's own.
	Lease time.Duration

	// Grace is how long running handlers may continue after a shutdown has begun. Defaults to 25 seconds.
	Grace time.Duration

	// Name is shown on running tasks. It should differ between processes, because the store gives each name only one
	// task at a time that is suspected of crashing workers. Defaults to the host name and a random suffix.
	Name string

	// Weights share the worker between its queues: while both have tasks, a queue of weight 3 gets three times as many
	// as one with the default of 1.
	Weights map[string]float64

	// Middleware wraps every handler, for example in a span. It must call next to run the handler, and returns the
	// error that decides the outcome.
	Middleware func(ctx context.Context, task TaskInfo, next func(context.Context) error) error

	// FailUnknownKinds fails a task without a handler at once, instead of leaving it to other workers for an hour.
	FailUnknownKinds bool
}

// Worker claims tasks, runs their handlers, renews their leases and settles them. See [Queue.Handle].
type Worker struct {
	store  *Store
	config WorkerConfig
	health health

	mu       sync.Mutex
	handlers routes
}

type middleware = func(context.Context, TaskInfo, func(context.Context) error) error

// NewWorker returns a worker without handlers.
func NewWorker(store *Store, config WorkerConfig) *Worker {
	config.Concurrency = cmp.Or(config.Concurrency, defaultConcurrency)
	config.Grace = cmp.Or(config.Grace, defaultGrace)
	config.Name = truncate(cmp.Or(config.Name, defaultName()), v1.ClaimWorkerBytesMax)
	return &Worker{store: store, config: config, handlers: routes{}}
}

func defaultName() string {
	host, _ := os.Hostname()
	// In containers, process ids are all the same.
	suffix := fmt.Sprintf("-%06x", rand.N(1<<24))
	return truncate(host, v1.ClaimWorkerBytesMax-len(suffix)) + suffix
}

func (w *Worker) register(queue, kind string, h handler) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.handlers.add(queue, kind, h)
}

// Queues returns the sorted names of the queues that have a handler.
func (w *Worker) Queues() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Sorted(maps.Keys(w.handlers))
}

type storeKey struct{}

// StoreFromContext returns the store of the worker that runs a handler or middleware. In a test, that is the test's
// store. For any other context, it returns nil.
func StoreFromContext(ctx context.Context) *Store {
	store, _ := ctx.Value(storeKey{}).(*Store)
	return store
}

// ContextWithStore returns a context with a store for [StoreFromContext], to test a handler without a worker.
func ContextWithStore(ctx context.Context, store *Store) context.Context {
	return context.WithValue(ctx, storeKey{}, store)
}

// Run processes tasks until the context ends, and then shuts down: it stops claiming, waits for the running handlers
// until the grace period is over, cancels the rest and releases their tasks. That takes at most 7 seconds longer than
// the grace period. Handlers get the context's values, but not its cancellation.
//
// Run returns nil after a shutdown. It outlasts any outage of the store, and waits for one that is too old to be
// upgraded. It returns an error only if the configuration is invalid or the store rejects its claims, for example for
// lack of permission.
func (w *Worker) Run(ctx context.Context) error {
	w.mu.Lock()
	handlers := maps.Clone(w.handlers)
	w.mu.Unlock()
	if err := w.config.check(handlers); err != nil {
		return err
	}
	config := w.store.config
	config.Timeout = workerTimeout
	store := newStore(config, w.store.transport.cluster, workerConnections)
	defer store.Close()
	w.health.runs.Add(1)
	defer w.health.runs.Add(-1)
	return runEngine(ContextWithStore(ctx, w.store), store, w.config, handlers, &w.health)
}

func (c WorkerConfig) check(handlers routes) error {
	switch {
	case len(handlers) == 0 || len(handlers) > v1.ClaimQueuesMax:
		return fmt.Errorf("taskstore: a worker needs handlers for 1 to %d queues, got %d", v1.ClaimQueuesMax, len(handlers))
	case c.Concurrency < 0:
		return fmt.Errorf("taskstore: Concurrency must not be negative, got %d", c.Concurrency)
	case c.Grace < 0:
		return fmt.Errorf("taskstore: Grace must not be negative, got %v", c.Grace)
	}
	for queue, weight := range c.Weights {
		if handlers[queue] == nil {
			return fmt.Errorf("taskstore: queue %s has a weight, but no handler", queue)
		}
		if !(weight > 0) || math.IsInf(weight, 0) {
			return fmt.Errorf("taskstore: the weight of queue %s must be greater than 0, got %v", queue, weight)
		}
	}
	return nil
}
