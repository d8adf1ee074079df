package taskstore

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestDefaultsApplyToEveryWayOfCreating(t *testing.T) {
	ctx, s := setUp(t, Config{})
	sums := numbers.WithDefaults(Options{Kind: "sum", Priority: new(3), Delay: time.Hour})
	try(sums.Create(ctx, s, 1, Options{ID: "one"})).or(t)
	try(sums.CreateMany(ctx, s, []NewTask[int]{{1, Options{ID: "many", Priority: new(5)}}})).or(t)
	try(sums.Create(ctx, s, 1, Options{ID: "urgent", Priority: new(0)})).or(t)
	effect := sums.CreateEffect(1, Options{ID: "effect", NotBefore: time.Now().Add(-time.Hour)})
	try(s.Write(ctx, Transaction{Effects: []Effect{effect}})).or(t)
	for id, want := range map[string]string{
		"one": "sum 3 SCHEDULED", "many": "sum 5 SCHEDULED", "urgent": "sum 0 SCHEDULED", "effect": "sum 3 AVAILABLE",
	} {
		task := try(s.Get(ctx, id)).or(t)
		equal(t, fmt.Sprintf("%s %d %s", task.Kind, task.Priority, task.State), want)
	}
	equal(t, try(sums.SetSchedule(ctx, s, "hourly", 1, ScheduleOptions{Every: time.Hour})).or(t).Task.Kind, "sum")
}

func TestFiltersReachTheStore(t *testing.T) {
	ctx, s := setUp(t, Config{})
	try(numbers.Create(ctx, s, 1, Options{ID: "a", Kind: "sum", Lease: time.Hour})).or(t)
	claimed := try(s.Claim(ctx, ClaimOptions{Queues: []string{numbers.Name()}})).or(t)
	ok(t, s.Fail(ctx, claimed[0], Discard(fmt.Errorf("disk & full"))))
	try(numbers.Create(ctx, s, 1, Options{ID: "b", Group: "ada"})).or(t)
	past, future := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	for want, all := range map[string][]ListOptions{
		"":   {{Since: &future}, {Before: &past}},
		"a":  {{Kind: new("sum")}, {Error: new("K & F")}},
		"b":  {{Group: new("ada")}},
		"ba": {{NewestFirst: true, Since: &past, Before: &future}},
	} {
		for _, options := range all {
			ids := ""
			for task, err := range s.Tasks(ctx, numbers.Name(), options) {
				ids += try(task.ID, err).or(t)
			}
			equal(t, ids, want)
		}
	}
	other := new("other")
	for _, filter := range []Filter{
		{Group: other}, {Error: other}, {PayloadContains: other}, {Fingerprint: new("0123456789ab")},
		{Since: &future, All: true}, {Before: &past, All: true}, {FinishedFrom: &future}, {FinishedBefore: &past},
	} {
		filter.Queue = numbers.Name()
		equal(t, try(s.Act(ctx, ActionDelete, filter)).or(t), 0)
	}
}

func TestEmptyValuesWidenNoActionAndNoList(t *testing.T) {
	ctx, s := setUp(t, Config{})
	try(numbers.Create(ctx, s, 1, Options{Group: "acme"})).or(t)
	text, at := new(string), new(time.Time)
	for _, filter := range []Filter{
		{Kind: text}, {Group: text}, {Error: text}, {Fingerprint: text}, {PayloadContains: text},
		{Since: at}, {Before: at}, {FinishedFrom: at}, {FinishedBefore: at},
		{States: []State{}}, {Labels: []string{}}, {Group: text, States: []State{StateAvailable}},
	} {
		filter.Queue, filter.All = numbers.Name(), true
		_, err := s.Act(ctx, ActionDelete, filter)
		is(t, err, ErrInvalid)
		contains(t, err, "omit it")
	}
	for _, options := range []ListOptions{
		{Kind: text}, {Group: text}, {Error: text}, {Fingerprint: text}, {PayloadContains: text},
		{Since: at}, {Before: at}, {States: []State{}}, {States: []State{""}}, {Labels: []string{}}, {Labels: []string{""}},
	} {
		is(t, firstError(s.Tasks(ctx, numbers.Name(), options)), ErrInvalid)
	}
	is(t, firstError(s.Groups(ctx, numbers.Name(), GroupsOptions{Group: text})), ErrInvalid)

	_, err := s.Act(ctx, ActionCancel, Filter{Queue: numbers.Name()})
	is(t, err, ErrInvalid)
	equal(t, try(s.Act(ctx, ActionCancel, Filter{Queue: numbers.Name(), All: true})).or(t), 1)
}

func TestQueueOfOneKindListsAndChangesOnlyThatKind(t *testing.T) {
	ctx, s := setUp(t, Config{})
	sums := numbers.WithDefaults(Options{Kind: "sum"})
	try(sums.Create(ctx, s, 1, Options{})).or(t)
	try(numbers.Create(ctx, s, 1, Options{})).or(t)
	for task, err := range sums.Tasks(ctx, s, ListOptions{}) {
		equal(t, try(task, err).or(t).Kind, "sum")
	}
	is(t, firstError(sums.Tasks(ctx, s, ListOptions{Kind: new("other")})), ErrInvalid)
	for _, filter := range []Filter{{Kind: new("")}, {Kind: new("other")}, {Queue: "other"}} {
		_, err := sums.Act(ctx, s, ActionDelete, filter)
		is(t, err, ErrInvalid)
	}
	equal(t, try(sums.Act(ctx, s, ActionDelete, Filter{All: true})).or(t), 1)
	equal(t, try(numbers.Act(ctx, s, ActionDelete, Filter{All: true})).or(t), 1)
}

func TestBulkRetryLogsTheExpiredTasksThatItSkips(t *testing.T) {
	var log strings.Builder
	ctx, s := setUp(t, Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	created := try(numbers.Create(ctx, s, 1, Options{ExpiresAt: time.Now().Add(-time.Hour)})).or(t)
	try(s.Claim(ctx, ClaimOptions{Queues: []string{numbers.Name()}})).or(t)
	equal(t, failureOf(ctx, t, s, numbers, created.ID).State, StateDiscarded)
	equal(t, try(numbers.Act(ctx, s, ActionRun, Filter{})).or(t), 0)
	contains(t, log.String(), "spared=1")
}

func TestHookCannotChangeTheDefaults(t *testing.T) {
	r := NewRecorder(Config{OnCreate: func(_ context.Context, _ string, o *Options) { *o.Priority++ }})
	queue := numbers.WithDefaults(Options{Priority: new(3)})
	try(queue.CreateMany(t.Context(), r.Store, make([]NewTask[int], 2))).or(t)
	equal(t, *queue.Recorded(r)[1].Options.Priority, 4)
}

func TestExpirationOverridesItsDefault(t *testing.T) {
	ctx, s := setUp(t, Config{})
	at := time.Now().Add(time.Hour).Truncate(time.Second)
	queue := numbers.WithDefaults(Options{ExpiresAt: at.Add(time.Hour)})
	task := try(s.Get(ctx, try(queue.Create(ctx, s, 1, Options{ExpiresAt: at})).or(t).ID)).or(t)
	equal(t, task.ExpiresAt.Equal(at), true)
}
