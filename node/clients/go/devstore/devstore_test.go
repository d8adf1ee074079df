package devstore

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	taskstore "taskstore.dev/go"
)

func TestDrainRunsOnlyItsQueuesAndNamesThoseThatDoNotEmpty(t *testing.T) {
	ctx, server := t.Context(), Start(t)
	mail, other := taskstore.NewQueue[int, int]("mail"), taskstore.NewQueue[int, int]("other")
	worker := taskstore.NewWorker(server.Store, taskstore.WorkerConfig{})
	mail.Handle(worker, func(context.Context, *taskstore.Task[int]) (int, error) { return 0, nil })
	for _, queue := range []taskstore.Queue[int, int]{mail, other} {
		if _, err := queue.Create(ctx, server.Store, 1, taskstore.Options{ID: queue.Name(), Delay: time.Hour}); err != nil {
			t.Fatal(err)
		}
	}
	if err := server.Drain(ctx, worker, "mail"); err != nil {
		t.Fatal(err)
	}
	for id, want := range map[string]taskstore.State{"mail": taskstore.StateCompleted, "other": taskstore.StateScheduled} {
		if task, err := server.Store.Get(ctx, id); task.State != want {
			t.Errorf("%s is %s: %v", id, task.State, err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	err := server.Drain(ctx, worker, "mail", "other")
	if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), `["other"]`) {
		t.Errorf("got %v", err)
	}
}

const day = 24 * time.Hour

type task = taskstore.Task[string]

var notices = taskstore.NewQueue[string, struct{}]("notices")

// notifier returns a worker that runs one notice at a time.
func notifier(server *Server, handle func(context.Context, *task) error) *taskstore.Worker {
	worker := taskstore.NewWorker(server.Store, taskstore.WorkerConfig{Concurrency: 1})
	notices.Handle(worker, func(ctx context.Context, task *task) (struct{}, error) {
		return struct{}{}, handle(ctx, task)
	})
	return worker
}

func create(t *testing.T, store *taskstore.Store, payload string, options taskstore.Options) {
	t.Helper()
	_, err := notices.Create(t.Context(), store, payload, options)
	ok(t, err)
}

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Error(err)
	}
}

func equal[T comparable](t *testing.T, got []T, want ...T) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestDrainRunsTimersInTheOrderOfTheirDueTimes(t *testing.T) {
	ctx, server := t.Context(), Start(t)
	var ran []string
	worker := notifier(server, func(ctx context.Context, task *task) error {
		if ran = append(ran, task.Payload); task.Payload == "reminder" {
			create(t, taskstore.StoreFromContext(ctx), "too late", taskstore.Options{Delay: 60 * time.Hour})
			create(t, taskstore.StoreFromContext(ctx), "answer", taskstore.Options{Delay: time.Hour})
		}
		return nil
	})
	create(t, server.Store, "deadline", taskstore.Options{Delay: 3 * day})
	_, err := server.Store.CreateWorkflow(ctx,
		notices.Step("reminder", taskstore.Options{Delay: day}),
		notices.Step("step", taskstore.Options{Delay: 60 * time.Hour}))
	ok(t, err)
	ok(t, server.Drain(ctx, worker, "notices"))
	equal(t, ran, "reminder", "answer", "step", "deadline", "too late")
}

func TestAdvanceRunsOnlyWhatIsDue(t *testing.T) {
	ctx, server := t.Context(), Start(t)
	var polls []bool
	worker := notifier(server, func(ctx context.Context, _ *task) error {
		_, err := server.Store.Record(ctx, "open")
		polls = append(polls, err == nil)
		return taskstore.Release(time.Hour)
	})
	open := taskstore.Put{Key: "open", Value: 1, TTL: new(150 * time.Minute)}
	_, err := server.Store.Write(ctx, taskstore.Transaction{Effects: []taskstore.Effect{open}})
	ok(t, err)
	create(t, server.Store, "poll", taskstore.Options{Delay: time.Hour})
	ok(t, server.Advance(ctx, worker, 59*time.Minute))
	equal(t, polls)
	ok(t, server.Advance(ctx, worker, time.Minute))
	equal(t, polls, true)
	ok(t, server.Advance(ctx, worker, 2*time.Hour))
	equal(t, polls, true, true, false)
}

func TestDrainSkipsATimedGroupPauseAndNamesAnEndlessOne(t *testing.T) {
	ctx, server := t.Context(), Start(t)
	var ran []string
	worker := notifier(server, func(_ context.Context, task *task) error {
		if ran = append(ran, task.Group); len(ran) == 1 {
			return taskstore.ReleaseAndPauseGroup(time.Hour)
		}
		return nil
	})
	for _, options := range []taskstore.Options{{Group: "acme"}, {Group: "acme"}, {Group: "globex", Delay: time.Minute}} {
		create(t, server.Store, "hook", options)
	}
	ok(t, server.Drain(ctx, worker, "notices"))
	equal(t, ran, "acme", "globex", "acme", "acme")

	_, err := server.Store.PauseGroupUntilResumed(ctx, "notices", "acme")
	ok(t, err)
	create(t, server.Store, "hook", taskstore.Options{ID: "stuck", Group: "acme"})
	ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	err = server.Drain(ctx, worker, "notices")
	if err == nil || !strings.Contains(err.Error(), "1 waiting for a paused queue or group (task stuck of group acme)") {
		t.Errorf("got %v", err)
	}
}

func TestHandlerCanRepeatADelayedCreate(t *testing.T) {
	ctx, server := t.Context(), Start(t)
	var ran []string
	worker := notifier(server, func(ctx context.Context, task *task) error {
		if ran = append(ran, task.Payload); task.Payload == "reminder" {
			return nil
		}
		create(t, server.Store, "reminder", taskstore.Options{ID: "reminder", Delay: day})
		if task.Attempts == 1 {
			return taskstore.RetryAfter(errors.New("failed after the create"), 2*day)
		}
		return nil
	})
	create(t, server.Store, "welcome", taskstore.Options{})
	ok(t, server.Drain(ctx, worker, "notices"))
	equal(t, ran, "welcome", "reminder", "welcome")
}
