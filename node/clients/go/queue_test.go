package taskstore

import (
	"fmt"
	"testing"
	"time"
)

func TestDefaultsApplyToEveryWayOfCreating(t *testing.T) {
	ctx, s := setUp(t, Config{})
	sums := numbers.WithDefaults(Options{Kind: "sum", Priority: 3, Delay: time.Hour})
	try(sums.Create(ctx, s, 1, Options{ID: "one"})).or(t)
	try(sums.CreateMany(ctx, s, []NewTask[int]{{1, Options{ID: "many", Priority: 5}}})).or(t)
	effect := sums.CreateEffect(1, Options{ID: "effect", NotBefore: time.Now().Add(-time.Hour)})
	try(s.Write(ctx, Transaction{Effects: []Effect{effect}})).or(t)
	for id, want := range map[string]string{"one": "sum 3 SCHEDULED", "many": "sum 5 SCHEDULED", "effect": "sum 3 AVAILABLE"} {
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
		"":   {{Since: future}, {Before: past}},
		"a":  {{Kind: "sum"}, {Error: "K & F"}},
		"b":  {{Group: "ada"}},
		"ba": {{NewestFirst: true, Since: past, Before: future}},
	} {
		for _, options := range all {
			ids := ""
			for task, err := range s.Tasks(ctx, numbers.Name(), options) {
				ids += try(task.ID, err).or(t)
			}
			equal(t, ids, want)
		}
	}
	for _, filter := range []Filter{{Group: "other"}, {Error: "other"}, {PayloadContains: "other"}, {Fingerprint: "0123456789ab"}, {Since: future}, {Before: past}} {
		filter.Queue = numbers.Name()
		equal(t, try(s.Act(ctx, ActionDelete, filter)).or(t), 0)
	}
	_, err := s.Act(ctx, ActionDelete, Filter{Queue: numbers.Name(), Labels: []string{}})
	equal(t, hasReason(err, "INVALID_FIELD"), true)
}
