package taskstore

// The standard names of options and fields, and their earlier names.

import (
	"testing"
	"time"
)

func TestSettingsHaveEitherSetOfNames(t *testing.T) {
	ctx, s := setUp(t, Config{})
	config := QueueConfig{MaxConcurrency: 5, BackoffInitial: time.Minute}
	info := try(s.ConfigureQueue(ctx, "q", func(c *QueueConfig) { *c = config })).or(t)
	equal(t, info.Config(), config)
	equal(t, info.Settings, QueueSettings{Concurrency: 5, InitialBackoff: time.Minute})
	info = try(s.SetQueue(ctx, "q", func(c *QueueSettings) { *c = QueueSettings{Concurrency: 5} })).or(t)
	equal(t, info.Config(), QueueConfig{MaxConcurrency: 5})

	group := try(s.ConfigureGroup(ctx, "q", "g", GroupConfig{MaxConcurrency: 2})).or(t)
	equal(t, group.Limits, GroupLimits{Concurrency: 2})
	group.Limits.Concurrency++
	equal(t, try(s.SetGroup(ctx, "q", "g", group.Limits)).or(t).Config(), GroupConfig{MaxConcurrency: 3})
}

func TestExpirationHasBothNames(t *testing.T) {
	ctx, s := setUp(t, Config{})
	at := time.Now().Add(time.Hour).Truncate(time.Second)
	queue := numbers.WithDefaults(Options{StartBy: at.Add(time.Hour)})
	task := try(s.Get(ctx, try(queue.Create(ctx, s, 1, Options{ExpiresAt: at})).or(t).ID)).or(t)
	equal(t, task.ExpiresAt.Equal(at) && task.StartBy.Equal(at), true)
	_, err := queue.Create(ctx, s, 1, Options{ExpiresAt: at, StartBy: at})
	contains(t, err, "only one of ExpiresAt and StartBy")
}

func TestErrorsHaveTheNamesAndUnitsOfTheCall(t *testing.T) {
	ctx, s := setUp(t, Config{})
	_, err := numbers.Create(ctx, s, 1, Options{Lease: time.Millisecond})
	contains(t, err, "Lease must be 100ms to 24h0m0s, or 0 for the default, got 1ms")
	_, err = s.Claim(ctx, ClaimOptions{Queues: []string{"q"}, MaxTasks: 1001})
	contains(t, err, "MaxTasks must be 0 to 1000, got 1001")
	_, err = s.ConfigureQueue(ctx, "q", func(c *QueueConfig) { c.BackoffInitial, c.BackoffMax = time.Hour, time.Second })
	contains(t, err, "BackoffInitial must not exceed BackoffMax (1s)")
	_, err = s.SetQueue(ctx, "q", func(c *QueueSettings) { c.InitialBackoff, c.MaxBackoff = time.Hour, time.Second })
	contains(t, err, "InitialBackoff must not exceed MaxBackoff (1s)")
}
