package taskstore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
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

func TestTokenFileMayHaveAByteOrderMark(t *testing.T) {
	file := tokenFile{path: filepath.Join(t.TempDir(), "token")}
	ok(t, os.WriteFile(file.path, []byte("\uFEFFsecret\r\n"), 0o600))
	token, err := file.read()
	equal(t, err, nil)
	equal(t, token, "secret")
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
	ok(t, unmarshalMessage([]byte(`{"state": 99, "timeout_ms": `+huge+`, "expires_ms": `+huge+`}`), &task))
	info := readTaskInfo(&task)
	equal(t, info.State, "99")
	equal(t, info.Timeout > 0 && info.ExpiresAt.After(time.Now()), true)
}

func TestUnusualJSONPayloadsDoNotFailAResponse(t *testing.T) {
	ctx, s := setUp(t, Config{})
	queue := NewQueue[[]byte, int]("q")
	for _, payload := range []string{`{"a": 1, "a": 2}`, `"\ud800"`} {
		created := try(queue.Create(ctx, s, []byte(payload), Options{ContentType: jsonType})).or(t)
		equal(t, string(try(s.Get(ctx, created.ID)).or(t).RawPayload), payload)
	}
}

func TestConfigureQueueChangesResetsAndKeeps(t *testing.T) {
	ctx, store := setUp(t, Config{})
	for _, s := range []*Store{store, NewRecorder(Config{}).Store} {
		configure := func(update QueueUpdate) (QueueConfig, error) {
			info, err := s.ConfigureQueue(ctx, "q", update)
			return info.Settings, err
		}
		try(configure(QueueUpdate{MaxConcurrency: new(5), Retention: new(time.Hour), Ordered: new(true)})).or(t)
		got := try(configure(QueueUpdate{
			RateLimit: new(9), RatePeriod: new(time.Minute), Ordered: new(false), Reset: []Setting{SettingMaxConcurrency},
		})).or(t)
		equal(t, got, QueueConfig{Retention: time.Hour, RateLimit: 9, RatePeriod: time.Minute})

		for want, update := range map[string]QueueUpdate{
			"RateLimit must not be 0; Reset restores":  {RateLimit: new(0), MaxAttempts: new(3)},
			"Retention must not be 0; Reset restores":  {Retention: new(time.Duration)},
			"RateLimit must not be both set and reset": {RateLimit: new(1), Reset: []Setting{SettingRateLimit}},
		} {
			_, err := configure(update)
			is(t, err, ErrInvalid)
			contains(t, err, want)
		}
		equal(t, try(s.Queue(ctx, "q")).or(t).Settings, got)
		equal(t, try(configure(QueueUpdate{Reset: []Setting{SettingRateLimit}})).or(t), QueueConfig{Retention: time.Hour})
	}
}

func TestConfigureGroupChangesResetsAndKeeps(t *testing.T) {
	ctx, store := setUp(t, Config{})
	for _, s := range []*Store{store, NewRecorder(Config{}).Store} {
		try(s.ConfigureGroup(ctx, "q", "g", GroupUpdate{MaxConcurrency: new(2)})).or(t)
		settings := try(s.ConfigureGroup(ctx, "q", "g", GroupUpdate{RateLimit: new(9)})).or(t).Settings
		equal(t, settings, GroupConfig{MaxConcurrency: 2, RateLimit: 9})
		equal(t, try(s.ConfigureGroup(ctx, "q", "copy", settings.AsUpdate())).or(t).Settings, settings)
		_, err := s.ConfigureGroup(ctx, "q", "g", GroupUpdate{MaxConcurrency: new(0)})
		is(t, err, ErrInvalid)
		_, err = s.ConfigureGroup(ctx, "q", "", GroupUpdate{MaxConcurrency: new(1)})
		is(t, err, ErrInvalid)
		reset := GroupUpdate{Reset: []Setting{SettingMaxConcurrency}}
		equal(t, try(s.ConfigureGroup(ctx, "q", "g", reset)).or(t).Settings, GroupConfig{RateLimit: 9})
	}
}

func TestTTLOfZeroOrLessEnds(t *testing.T) {
	ctx, s := setUp(t, Config{})
	try(s.Write(ctx, Transaction{Effects: []Effect{
		Put{Key: "kept", Value: 1},
		Put{Key: "over/zero", Value: 1, TTL: new(time.Duration)},
		Put{Key: "over/negative", Value: 1, TTL: new(-time.Hour)},
		Add{Key: "over/counter", By: 1, TTL: new(time.Duration)},
	}})).or(t)
	for records, err := range s.Watch(ctx, "over/") {
		if len(try(records, err).or(t)) == 0 {
			break
		}
	}
	equal(t, try(s.Record(ctx, "kept")).or(t).ExpiresAt.IsZero(), true)
}

func TestSettingAScheduleKeepsItPaused(t *testing.T) {
	ctx, s := setUp(t, Config{})
	options := ScheduleOptions{Cron: "30 2 * * *", TimeZone: "Europe/Berlin", Task: Options{Priority: new(5)}}
	equal(t, try(numbers.SetSchedule(ctx, s, "nightly", 7, options)).or(t).Paused, false)
	try(s.PauseSchedule(ctx, "nightly")).or(t)
	equal(t, try(numbers.SetSchedule(ctx, s, "nightly", 8, options)).or(t).Paused, true)
	found := try(s.ResumeSchedule(ctx, "nightly")).or(t)
	equal(t, fmt.Sprintf("%v %s %s %d", found.Paused, found.TimeZone, found.RawPayload, *found.Task.Priority), "false Europe/Berlin 8 5")
}

func TestTransactionSettlesUnderItsLease(t *testing.T) {
	ctx, s := setUp(t, Config{})
	try(numbers.Create(ctx, s, 1, Options{Lease: time.Hour})).or(t)
	task := try(s.Claim(ctx, ClaimOptions{Queues: []string{numbers.Name()}})).or(t)[0]
	add := func(by int64) (Written, error) {
		effects := []Effect{Add{Key: "sum", By: by, Max: new(int64(5))}, Settle{Task: task, Result: 42}}
		return s.Write(ctx, Transaction{Effects: effects})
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

func TestEmptyNamespaceOrEndpointsAreNotTheDefaults(t *testing.T) {
	for _, endpoints := range [][]string{{}, {""}} {
		_, err := New(Config{Endpoints: endpoints})
		contains(t, err, "must")
	}
	for name, override := range map[string]Config{
		"TASKSTORE_NAMESPACE": {Namespace: "acme"},
		"TASKSTORE_ENDPOINTS": {Endpoints: []string{endpoint}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, "")
			_, err := New(Config{})
			contains(t, err, name+" is set but empty")
			try(New(override)).or(t)
		})
	}
}

func TestPauseOfZeroOrLessEnds(t *testing.T) {
	ctx, s := setUp(t, Config{})
	for _, duration := range []time.Duration{0, -time.Hour} {
		group := try(s.PauseGroup(ctx, "q", "g", duration)).or(t)
		equal(t, group.Paused && group.PausedUntil.IsZero(), false)
	}
}

func TestEmptyListOfWorkflowStatesIsRejected(t *testing.T) {
	ctx, s := setUp(t, Config{})
	is(t, firstError(s.Workflows(ctx, []State{}...)), ErrInvalid)
	is(t, firstError(s.WorkflowsByStatus(ctx, []WorkflowStatus{}...)), ErrInvalid)
	ok(t, firstError(s.Workflows(ctx)))
}
