package taskstore

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func failureOf[P, R any](ctx context.Context, t *testing.T, s *Store, q Queue[P, R], id string) TaskInfo {
	t.Helper()
	var failed *TaskFailedError
	if _, err := q.Result(ctx, s, id); !errors.As(err, &failed) {
		t.Fatalf("got %v, want a failed task", err)
	}
	return failed.Task
}

func TestBacklogIsProcessedWithinTheConcurrency(t *testing.T) {
	ctx, s := setUp(t, Config{})
	const tasks = 1500
	try(numbers.CreateMany(ctx, s, make([]NewTask[int], tasks))).or(t)
	var running atomic.Int64
	w := NewWorker(s, WorkerConfig{Concurrency: 3})
	numbers.Handle(w, func(context.Context, *Task[int]) (int, error) {
		defer running.Add(-1)
		if n := running.Add(1); n > 3 {
			t.Errorf("%d handlers are running", n)
		}
		runtime.Gosched()
		return 0, nil
	})
	start(ctx, t, w)
	until(ctx, t, func() bool { return try(s.Stats(ctx, numbers.Name())).or(t).CompletedTotal == tasks })
}

func TestPrefetchedTasksAreReleasedWhenHandlersSlowDown(t *testing.T) {
	ctx, s := setUp(t, Config{})
	try(numbers.CreateMany(ctx, s, make([]NewTask[int], 500))).or(t)
	var calls atomic.Int64
	w := NewWorker(s, WorkerConfig{Concurrency: 1, Lease: time.Hour, Grace: time.Millisecond})
	numbers.Handle(w, func(ctx context.Context, _ *Task[int]) (int, error) {
		if calls.Add(1) > 50 {
			<-ctx.Done()
		}
		return 0, ctx.Err()
	})
	start(ctx, t, w)
	until(ctx, t, func() bool {
		stats := try(s.Stats(ctx, numbers.Name())).or(t)
		return stats.Completed == 50 && stats.Running == 1 && stats.FailedTotal == 0
	})
}

func TestUnusualOutcomes(t *testing.T) {
	ctx, s := setUp(t, Config{})
	queue := NewQueue[string, any]("outcomes")
	cases := map[string]func() (any, error){
		"exited its goroutine":   func() (any, error) { runtime.Goexit(); return nil, nil },
		"the limit is 65536":     func() (any, error) { return make([]byte, 65537), nil },
		"unsupported value: NaN": func() (any, error) { return math.NaN(), nil },
		"wrapped: gone":          func() (any, error) { return nil, fmt.Errorf("wrapped: %w", Discard(errors.New("gone"))) },
		"bad \uFFFD text":        func() (any, error) { return nil, errors.New("bad \xff text" + strings.Repeat("é", 5000)) },
		"nil pointer":            func() (any, error) { return nil, (*BatchError)(nil) },
		"delay_ms":               func() (any, error) { return nil, Release(math.MaxInt64) },
	}
	w := NewWorker(s, WorkerConfig{})
	queue.Handle(w, func(_ context.Context, task *Task[string]) (any, error) { return cases[task.Payload]() })
	for want := range cases {
		try(queue.Create(ctx, s, want, Options{ID: want, MaxAttempts: 1})).or(t)
	}
	start(ctx, t, w)
	for want := range cases {
		contains(t, failureOf(ctx, t, s, queue, want).Error, want)
	}
}

func TestProgressReachesTheNextAttempt(t *testing.T) {
	ctx, s := setUp(t, Config{})
	queue := NewQueue[struct{}, string]("pages")
	w := NewWorker(s, WorkerConfig{})
	queue.Handle(w, func(_ context.Context, task *Task[struct{}]) (string, error) {
		if err := task.SetProgress(strings.Repeat("x", 4097)); !errors.Is(err, ErrInvalid) {
			return "", Discard(err)
		}
		switch task.Progress {
		case "":
			return "", errors.Join(task.SetProgress("one"), RetryAfter(errors.New("again"), 0))
		case "one":
			return "", errors.Join(task.SetProgress("one, two"), Release(0))
		}
		return task.Progress, nil
	})
	start(ctx, t, w)
	created := try(queue.Create(ctx, s, struct{}{}, Options{})).or(t)
	equal(t, try(queue.Result(ctx, s, created.ID)).or(t), "one, two")
}

func TestMiddlewareSeesPanicsAndPassesValues(t *testing.T) {
	ctx, s := setUp(t, Config{})
	type key string
	w := NewWorker(s, WorkerConfig{Middleware: func(ctx context.Context, task TaskInfo, next func(context.Context) error) error {
		return Discard(fmt.Errorf("seen: %w", next(context.WithValue(ctx, key("kind"), task.Kind))))
	}})
	numbers.Handle(w, func(ctx context.Context, _ *Task[int]) (int, error) {
		panic(fmt.Sprint(ctx.Value(key("app")), "/", ctx.Value(key("kind"))))
	})
	start(context.WithValue(ctx, key("app"), "shop"), t, w)
	created := try(numbers.Create(ctx, s, 1, Options{Kind: "sum"})).or(t)
	contains(t, failureOf(ctx, t, s, numbers, created.ID).Error, "seen: panic: shop/sum")
}

func TestContextSaysWhyItEnded(t *testing.T) {
	ctx, s := setUp(t, Config{})
	started, causes := make(chan bool, 2), make(chan error, 2)
	w := NewWorker(s, WorkerConfig{Grace: time.Millisecond})
	numbers.Handle(w, func(ctx context.Context, _ *Task[int]) (int, error) {
		_, hasDeadline := ctx.Deadline()
		started <- hasDeadline
		<-ctx.Done()
		causes <- context.Cause(ctx)
		return 0, ctx.Err()
	})
	stop := start(ctx, t, w)

	try(numbers.Create(ctx, s, 1, Options{ID: "cancelled", Lease: time.Hour})).or(t)
	equal(t, receive(ctx, t, started), false)
	ok(t, s.Cancel(ctx, "cancelled"))
	equal(t, receive(ctx, t, causes), ErrLeaseLost)

	try(numbers.Create(ctx, s, 1, Options{Timeout: time.Hour})).or(t)
	equal(t, receive(ctx, t, started), true)
	stop()
	equal(t, receive(ctx, t, causes), ErrShutdown)
}

func TestRunRejectsBadConfiguration(t *testing.T) {
	ctx, s := setUp(t, Config{})
	contains(t, NewWorker(s, WorkerConfig{}).Run(ctx), "1 to 128 queues")
	for want, config := range map[string]WorkerConfig{
		"Concurrency":    {Concurrency: -1},
		"no handler":     {Weights: map[string]float64{"typo": 1}},
		"greater than 0": {Weights: map[string]float64{"numbers": math.NaN()}},
		"lease_ms":       {Lease: time.Millisecond},
	} {
		w := NewWorker(s, config)
		numbers.Handle(w, func(context.Context, *Task[int]) (int, error) { return 0, nil })
		contains(t, w.Run(ctx), want)
	}
}

func TestQueuesShareByWeightWithoutCreditForIdleTime(t *testing.T) {
	order := newFairOrder(routes{"heavy": nil, "light": nil}, map[string]float64{"heavy": 3})
	for range 100 {
		order.record([]TaskInfo{{Queue: "light"}})
	}
	heavy := 0
	for range 400 {
		queue := order.queues()[0]
		order.record([]TaskInfo{{Queue: queue}})
		if queue == "heavy" {
			heavy++
		}
	}
	if heavy < 298 || heavy > 302 {
		t.Fatalf("the heavy queue got %d of 400 tasks", heavy)
	}
}

func TestPrefetchFollowsThroughput(t *testing.T) {
	var epoch time.Time
	p := prefetch{since: epoch, ended: 100}
	p.resize(epoch.Add(100*time.Millisecond), time.Millisecond, true)
	equal(t, p.size, 50)
	equal(t, p.capacity(-30), 0)
	equal(t, p.capacity(10), 60)
	p.ended = 100
	p.resize(epoch.Add(200*time.Millisecond), time.Millisecond, false)
	equal(t, p.capacity(10), 10)
}

func TestAHandlerGetsTheStoreOfItsWorkerOrRecorder(t *testing.T) {
	ctx, store := setUp(t, Config{})
	recorder := NewRecorder(Config{})
	queue, worker := NewQueue[int, int]("q"), NewWorker(store, WorkerConfig{})
	stores := []*Store{store, recorder.Store}
	queue.Handle(worker, func(ctx context.Context, _ *Task[int]) (int, error) {
		return slices.Index(stores, StoreFromContext(ctx)), nil
	})
	start(ctx, t, worker)
	for want, store := range stores {
		created := try(queue.Create(ctx, store, 1, Options{})).or(t)
		recorder.RunAll(ctx, worker)
		equal(t, try(queue.Result(ctx, store, created.ID)).or(t), want)
	}
}

func TestUnknownKindsCanFailAtOnce(t *testing.T) {
	ctx, s := setUp(t, Config{})
	w := NewWorker(s, WorkerConfig{FailUnknownKinds: true})
	known := numbers.WithDefaults(Options{Kind: "known"})
	known.Handle(w, func(context.Context, *Task[int]) (int, error) { return 0, nil })
	start(ctx, t, w)
	try(numbers.Create(ctx, s, 1, Options{ID: "a", MaxAttempts: 1})).or(t)
	_, err := numbers.Result(ctx, s, "a")
	contains(t, err, "no handler")
}
