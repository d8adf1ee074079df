package taskstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

func TestNewRejectsBadConfiguration(t *testing.T) {
	for want, config := range map[string]Config{
		"must be host:port": {Endpoints: []string{"127.0.0.1:7400/path"}},
		"at most 65535":     {Endpoints: []string{"127.0.0.1:74000"}},
		"does not use TLS":  {Endpoints: []string{"http://127.0.0.1"}, CAFile: "ca.crt"},
		"read the CA file":  {CAFile: "missing.crt"},
		"no PEM":            {CAFile: "go.mod"},
		"given together":    {KeyFile: "tls.key"},
		"requires TLS":      {CertificateFile: "tls.crt", KeyFile: "tls.key"},
	} {
		_, err := New(config)
		contains(t, err, want)
	}
}

func TestTokenNeedsTLSOrLoopback(t *testing.T) {
	for endpoint, want := range map[string]member{
		"demo":           {url: "http://demo:7400"},
		"localhost:1":    {url: "http://localhost:1", secure: true},
		"[::1]":          {url: "http://[::1]:7400", secure: true},
		"https://demo:1": {url: "https://demo:1", secure: true, tls: true},
	} {
		equal(t, try(parseEndpoint(endpoint, false)).or(t), want)
	}
}

func TestBackoffStartsAfterEachMemberWasTried(t *testing.T) {
	var history attempts
	var pauses []time.Duration
	for range 9 {
		pause, _ := history.next(&failure{remedy: failOver}, 3, 0.5)
		pauses = append(pauses, pause)
	}
	equal(t, fmt.Sprint(pauses), "[0s 0s 20ms 0s 0s 40ms 0s 0s 80ms]")
	for range 100 {
		history.next(&failure{remedy: retry}, 3, 0.5)
	}
	pause, _ := history.next(&failure{remedy: retry, retryAfter: time.Hour}, 3, 0.5)
	equal(t, pause, maxBackoff)
}

func TestLargeRequestsBackOffLongerUnderOverload(t *testing.T) {
	longest := func(reason string, bytes int) time.Duration {
		history := attempts{backoffs: 10}
		pause, _ := history.next(&failure{err: &Error{Reason: reason}, remedy: retry, requestBytes: bytes}, 3, 0.5)
		return pause
	}
	equal(t, longest("QUOTA", 100), maxBackoff)
	equal(t, longest("QUOTA", 1<<20), 4*time.Second)
	equal(t, longest("QUOTA", 8<<20), 4*time.Second)
	equal(t, longest("OUTCOME_UNKNOWN", 1<<20), maxBackoff)
}

func TestExtremeValuesDoNotFailAResponse(t *testing.T) {
	var task v1.Task
	const huge = "18446744073709551615"
	ok(t, json.Unmarshal([]byte(`{"state": 99, "run_ms_max": `+huge+`, "start_by_ms": `+huge+`}`), &task))
	info := readTaskInfo(&task)
	equal(t, info.State, "99")
	equal(t, info.Timeout > 0 && info.StartBy.After(time.Now()), true)
}

func TestSetQueueChangesResetsAndKeeps(t *testing.T) {
	ctx, s := setUp(t, Config{})
	try(s.SetQueue(ctx, "q", func(q *QueueSettings) { q.Concurrency, q.Retention = 5, time.Hour })).or(t)
	info := try(s.SetQueue(ctx, "q", func(q *QueueSettings) { q.Concurrency, q.RateLimit = 0, 9 })).or(t)
	equal(t, info.Settings, QueueSettings{Retention: time.Hour, RateLimit: 9})
}

func TestSettingAScheduleKeepsItPaused(t *testing.T) {
	ctx, s := setUp(t, Config{})
	options := ScheduleOptions{Cron: "30 2 * * *", TimeZone: "Europe/Berlin", Task: Options{Priority: 5}}
	equal(t, try(numbers.SetSchedule(ctx, s, "nightly", 7, options)).or(t).Paused, false)
	try(s.PauseSchedule(ctx, "nightly")).or(t)
	equal(t, try(numbers.SetSchedule(ctx, s, "nightly", 8, options)).or(t).Paused, true)
	found := try(s.ResumeSchedule(ctx, "nightly")).or(t)
	equal(t, fmt.Sprintf("%v %s %s %d", found.Paused, found.TimeZone, found.RawPayload, found.Task.Priority), "false Europe/Berlin 8 5")
}

func TestTransactionSettlesUnderItsLease(t *testing.T) {
	ctx, s := setUp(t, Config{})
	try(numbers.Create(ctx, s, 1, Options{Lease: time.Hour})).or(t)
	task := try(s.Claim(ctx, ClaimOptions{Queues: []string{numbers.Name()}})).or(t)[0]
	limit := int64(5)
	add := func(by int64) (Written, error) {
		return s.Write(ctx, Transaction{Effects: []Effect{Add{Key: "sum", By: by, Max: &limit}, Settle{Task: task, Result: 42}}})
	}
	_, err := add(6)
	is(t, err, ErrConflict)
	equal(t, try(add(5)).or(t).Added[0], 5)
	equal(t, try(numbers.Result(ctx, s, task.ID)).or(t), 42)
	_, err = s.Put(ctx, "late", 1, task)
	is(t, err, ErrLeaseLost)
}

func TestConflictHasTheCurrentRecord(t *testing.T) {
	ctx, s := setUp(t, Config{})
	revision := try(s.Put(ctx, "key", "first", Unchanged{Key: "key"})).or(t)
	var conflict *Error
	if _, err := s.Put(ctx, "key", "second", Unchanged{Key: "key"}); !errors.As(err, &conflict) {
		t.Fatal(err)
	}
	equal(t, conflict.Reason, "REVISION_MISMATCH")
	equal(t, conflict.Found[0].Revision, revision)
}

func TestLockExcludesOthersAndIsReleasedAfterAPanic(t *testing.T) {
	ctx, s := setUp(t, Config{})
	const key = "locks/a:b"
	var contended, fenced error
	err := recovered(func() error {
		return s.Lock(ctx, key, LockOptions{Lease: time.Hour, Holder: "first", Keep: true}, func(ctx context.Context, lease Lease) error {
			contended = s.Lock(ctx, key, LockOptions{Wait: NoWait}, func(context.Context, Lease) error { return nil })
			_, fenced = s.Put(ctx, key, "kept", lease)
			panic("boom")
		})
	})
	contains(t, err, "panic: boom")
	ok(t, fenced)
	is(t, contended, ErrConflict)
	contains(t, contended, "is leased by first")
	record := try(s.Record(ctx, key)).or(t)
	equal(t, fmt.Sprint(string(record.Value), record.LeaseToken), `"kept"0`)
}
