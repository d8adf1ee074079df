package taskstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"
)

// warnings is a log handler that delivers each warning's attributes, and its message as "msg".
type warnings chan map[string]any

func (w warnings) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelWarn }
func (w warnings) WithAttrs([]slog.Attr) slog.Handler               { return w }
func (w warnings) WithGroup(string) slog.Handler                    { return w }

func (w warnings) Handle(_ context.Context, r slog.Record) error {
	fields := map[string]any{"msg": r.Message}
	for attr := range r.Attrs {
		fields[attr.Key] = attr.Value.Any()
	}
	// A slow machine adds warnings about requests.
	if fields["id"] != nil {
		w <- fields
	}
	return nil
}

func TestHandlerSeesItsTimeoutAndItsErrorCounts(t *testing.T) {
	ctx, s := setUp(t, Config{})
	w := NewWorker(s, WorkerConfig{})
	numbers.Handle(w, func(ctx context.Context, _ *Task[int]) (int, error) {
		<-ctx.Done()
		if ctx.Err() != context.DeadlineExceeded {
			return 0, ctx.Err()
		}
		return 0, Discard(fmt.Errorf("too slow: %w", ctx.Err()))
	})
	start(ctx, t, w)
	// On a slow machine, the store may end the first attempts itself.
	created := try(numbers.Create(ctx, s, 1, Options{Timeout: 2 * time.Second, MaxAttempts: 5})).or(t)
	equal(t, failureOf(ctx, t, s, numbers, created.ID).Error, "too slow: context deadline exceeded")
}

func TestIgnoredTimeoutIsLoggedOnceAsATimeout(t *testing.T) {
	log, finish := make(warnings, 10), make(chan struct{})
	ctx, s := setUp(t, Config{Logger: slog.New(log)})
	w := NewWorker(s, WorkerConfig{})
	numbers.Handle(w, func(context.Context, *Task[int]) (int, error) {
		<-finish
		return 0, errors.New("late")
	})
	try(numbers.Create(ctx, s, 1, Options{ID: "a", Kind: "sum", Timeout: 3 * time.Second, MaxAttempts: 1})).or(t)
	stop := start(ctx, t, w)
	got := receive(ctx, t, log)
	close(finish)
	stop()
	is(t, got["error"].(error), context.DeadlineExceeded)
	contains(t, got, "attempt:1 error:context deadline exceeded id:a kind:sum msg:taskstore: a task timed out queue:numbers")
	equal(t, len(log), 0)
}

func TestRenewalCorrectsTheTimeoutAfterALateClaim(t *testing.T) {
	at := func(ms int64) time.Time { return time.UnixMilli(ms) }
	for left, want := range map[time.Duration]time.Time{19_900 * time.Millisecond: at(29_000), 15 * time.Second: at(24_500)} {
		a := newAttempt(TaskInfo{Lease: time.Minute, Timeout: 30 * time.Second}, at(0), at(0))
		a.extend(at(9_000), at(10_000), left)
		equal(t, a.timeoutAt, want)
		equal(t, a.hasTimedOut(a.expiresAt), true)
	}
}

func TestEmptyPayloadIsNotAZeroValue(t *testing.T) {
	ctx, s := setUp(t, Config{})
	queue := NewQueue[int, int]("q")
	w := NewWorker(s, WorkerConfig{})
	queue.Handle(w, func(context.Context, *Task[int]) (int, error) { return 0, nil })
	start(ctx, t, w)
	try(NewQueue[[]byte, int]("q").Create(ctx, s, nil, Options{ID: "a", MaxAttempts: 1})).or(t)
	contains(t, failureOf(ctx, t, s, queue, "a").Error, "the payload of task a is empty, expected int")

	type tick struct{}
	empty := TaskInfo{State: StateRunning}
	try(NewQueue[tick, int]("q").Decode(empty)).or(t)
	try(NewQueue[any, int]("q").Decode(empty)).or(t)
	try(NewQueue[*int, int]("q").Decode(empty)).or(t)
	try(NewQueue[map[string]int, int]("q").Decode(empty)).or(t)
	try(NewQueue[json.RawMessage, int]("q").Decode(empty)).or(t)
	try(queue.Decode(TaskInfo{State: StateCompleted})).or(t)
}

func TestIdleWorkerIsHealthyUntilTheStoreIsSilent(t *testing.T) {
	ctx, s := setUp(t, Config{})
	w := NewWorker(s, WorkerConfig{})
	numbers.Handle(w, func(context.Context, *Task[int]) (int, error) { return 0, nil })
	start(ctx, t, w)
	until(ctx, t, func() bool { return w.Health() == nil })
	contains(t, w.health.check(time.Now().Add(time.Hour)), "has not responded for")
}

func TestBusyWorkerStaysHealthyWithoutRequests(t *testing.T) {
	ctx, s := setUp(t, Config{})
	started := make(chan time.Time, 1)
	w := NewWorker(s, WorkerConfig{Concurrency: 1, Lease: time.Hour, Grace: time.Millisecond})
	numbers.Handle(w, func(ctx context.Context, _ *Task[int]) (int, error) {
		started <- time.Now()
		<-ctx.Done()
		return 0, nil
	})
	start(ctx, t, w)
	try(numbers.Create(ctx, s, 1, Options{})).or(t)
	later := receive(ctx, t, started).Add(maxSilence)
	until(ctx, t, func() bool { return w.health.check(later) == nil })
}

func TestOptionalPayloadIsNil(t *testing.T) {
	ctx, s := setUp(t, Config{})
	type options struct{ Days int }
	queue := NewQueue[*options, bool]("q")
	w := NewWorker(s, WorkerConfig{})
	queue.Handle(w, func(_ context.Context, task *Task[*options]) (bool, error) { return task.Payload == nil, nil })
	start(ctx, t, w)
	try(NewQueue[[]byte, bool]("q").Create(ctx, s, nil, Options{ID: "a", MaxAttempts: 1})).or(t)
	if !try(queue.Result(ctx, s, "a")).or(t) {
		t.Error("the payload is not nil")
	}
}

func TestLeaseCheckReleasesPrefetchedTasksThatMustNotStart(t *testing.T) {
	ctx, s := setUp(t, Config{})
	for id, group := range map[string]string{"running": "acme", "paused": "acme", "cancelled": "", "other": "globex"} {
		try(numbers.Create(ctx, s, 1, Options{ID: id, Group: group, Lease: time.Hour})).or(t)
	}
	// The test takes the place of the engine's loop, in which a prefetched task waits for a second at most.
	e := &engine{
		store: s, requests: ctx, health: &health{}, timer: time.NewTimer(time.Hour),
		checked: make(chan map[*attempt]checkResult, 1), running: map[*attempt]struct{}{},
	}
	now := time.Now()
	for _, task := range try(s.Claim(ctx, ClaimOptions{Queues: []string{numbers.Name()}, MaxTasks: 4})).or(t) {
		if task.ID == "running" {
			e.running[newAttempt(task, now, now.Add(-2*pollInterval))] = struct{}{}
		} else {
			e.waiting = append(e.waiting, newAttempt(task, now, now))
		}
	}
	try(s.PauseGroup(ctx, numbers.Name(), "acme", time.Hour)).or(t)
	ok(t, s.Cancel(ctx, "cancelled"))
	// A check that fails is repeated by the next poll.
	until(ctx, t, func() bool {
		e.poll(now)
		e.finishCheck(receive(ctx, t, e.checked))
		return len(e.outcomes) > 0
	})
	released := readAll(e.outcomes, func(s *settlement) string { return s.Release.ID })
	slices.Sort(released)
	equal(t, fmt.Sprint(released, len(e.waiting), len(e.running)), "[cancelled paused] 1 1")
}
