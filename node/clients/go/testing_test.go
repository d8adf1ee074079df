package taskstore

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"
)

func TestRunHandlerReportsEachOutcome(t *testing.T) {
	for _, want := range []Outcome[int]{
		{Result: 8},
		{Err: io.EOF},
		{Err: Discard(io.EOF), Discarded: true},
		{Err: RetryAfter(io.EOF, time.Hour), Delay: time.Hour},
		{Err: Release(time.Minute), Released: true, Delay: time.Minute},
		{Err: ReleaseAndPauseGroup(time.Minute), Released: true, PausedGroup: true, Delay: time.Minute},
	} {
		want.Progress = "one, two"
		handle := func(_ context.Context, task *Task[int]) (int, error) {
			ok(t, task.SetProgress(task.Progress+", two"))
			return task.Payload + task.Attempts, want.Err
		}
		equal(t, numbers.RunHandler(t.Context(), handle, Task[int]{Payload: 7, Progress: "one"}), want)
	}
	crash := func(context.Context, *Task[int]) (int, error) { panic("boom") }
	contains(t, numbers.RunHandler(t.Context(), crash, Task[int]{}).Err, "panic: boom")
}

func TestRecorderCapturesCreatesByKind(t *testing.T) {
	ctx, r := t.Context(), NewRecorder(Config{})
	sums := numbers.WithDefaults(Options{Kind: "sum"})
	try(numbers.Create(ctx, r.Store, 1, Options{})).or(t)
	try(sums.CreateMany(ctx, r.Store, []NewTask[int]{{Payload: 2}})).or(t)
	id := try(CreateTx(ctx, r.Store, new(statement).exec, sums, 3, Options{})).or(t)
	is(t, r.Store.Cancel(ctx, id), errors.ErrUnsupported)

	equal(t, len(numbers.Recorded(r)), 3)
	equal(t, sums.Recorded(r)[0].Payload, 2)
	equal(t, sums.Recorded(r)[1].Options.ID, id)
}

func TestRecorderAppliesATransactionOnce(t *testing.T) {
	r := NewRecorder(Config{})
	effect := numbers.CreateEffect(1, Options{ID: "a", Delay: time.Hour})
	for range 2 {
		try(r.Store.Write(t.Context(), Transaction{ID: "once", Effects: []Effect{effect}})).or(t)
	}
	equal(t, len(numbers.Recorded(r)), 1)
	equal(t, numbers.Recorded(r)[0].Options.Delay, time.Hour)
}
