package taskstore

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

var numbers = NewQueue[int, int]("numbers")

func TestOptionsAndHookReachTheStore(t *testing.T) {
	const trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	ctx, s := setUp(t, Config{OnCreate: func(_ context.Context, _ string, o *Options) { o.Traceparent = trace }})
	const id = "a b/c:cancel?%+é"
	later := time.Now().Add(time.Hour).Truncate(time.Millisecond)
	try(numbers.Create(ctx, s, 7, Options{ID: id, NotBefore: later, Timeout: time.Minute, MaxAttempts: 3})).or(t)

	task := try(numbers.Decode(try(s.Get(ctx, id)).or(t))).or(t)
	equal(t, fmt.Sprint(task.Payload, task.State, task.WaitsFor), fmt.Sprint(7, StateScheduled, WaitTime))
	equal(t, fmt.Sprint(task.Timeout, task.MaxAttempts, task.Traceparent), fmt.Sprint(time.Minute, 3, trace))
	equal(t, task.NotBefore.Equal(later) && task.FinishedAt.IsZero(), true)
}

func TestBadInputNamesItsField(t *testing.T) {
	ctx, s := setUp(t, Config{})
	for want, options := range map[string]Options{
		"id must be valid UTF-8":                  {ID: "\xff"},
		"labels must be valid UTF-8":              {Labels: []string{"a", "\xff"}},
		"priority must be 0 to 9":                 {Priority: new(12)},
		"lease_ms":                                {Lease: -time.Nanosecond},
		"Delay cannot be combined with NotBefore": {Delay: time.Hour, NotBefore: time.Now()},
	} {
		_, err := numbers.Create(ctx, s, 1, options)
		is(t, err, ErrInvalid)
		contains(t, err, want)
	}
	_, err := s.Put(ctx, "\xff", 1)
	contains(t, err, "effects.put.key must be valid UTF-8")
	_, err = NewQueue[[]byte, int]("large").Create(ctx, s, make([]byte, 7<<20), Options{})
	is(t, err, ErrInvalid)
}

func TestParentWaitsForChildrenInLaterRequests(t *testing.T) {
	ctx, s := setUp(t, Config{})
	tasks := []NewTask[int]{{Options: Options{ID: "parent"}}}
	for n := range maxBatchItems + 5 {
		tasks = append(tasks, NewTask[int]{n, Options{ID: fmt.Sprint(n), Parent: "parent"}})
	}
	// Repeating the call changes nothing.
	for range 2 {
		try(numbers.CreateMany(ctx, s, tasks)).or(t)
		equal(t, try(s.Get(ctx, "parent")).or(t).Children, len(tasks)-1)
		equal(t, try(s.Stats(ctx, numbers.Name())).or(t).Available, uint64(len(tasks)-1))
	}
}

// A gate is a proxy that holds all requests until it opens, which makes creates concurrent.
type gate struct {
	endpoint string
	open     func()
	arrived  atomic.Int64
	batches  atomic.Int64
}

func newGate(t *testing.T, dropBatches bool) *gate {
	opened := make(chan struct{})
	g := &gate{open: sync.OnceFunc(func() { close(opened) })}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: endpoint})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		g.arrived.Add(1)
		isBatch := strings.HasSuffix(r.URL.Path, ":batch")
		if isBatch {
			g.batches.Add(1)
		}
		<-opened
		if isBatch && dropBatches {
			proxy.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(func() { g.open(); server.Close() })
	g.endpoint = server.URL
	return g
}

// createConcurrently returns once all creates are under way.
func createConcurrently(ctx context.Context, t *testing.T, s *Store, all []Options) (wait func() []error) {
	var group sync.WaitGroup
	errs := make([]error, len(all))
	for i, options := range all {
		group.Go(func() {
			var created Created
			if created, errs[i] = numbers.Create(ctx, s, i, options); errs[i] == nil && created.ID != options.ID {
				t.Errorf("create %s got the result of %s", options.ID, created.ID)
			}
		})
	}
	until(ctx, t, func() bool { return s.creates.active.Load() == int64(len(all)) })
	return func() []error { group.Wait(); return errs }
}

func withIDs(count int) []Options {
	all := make([]Options, count)
	for i := range all {
		all[i].ID = fmt.Sprint(i)
	}
	return all
}

func TestBatchedCreatesGetTheirOwnResults(t *testing.T) {
	g := newGate(t, false)
	ctx, s := setUp(t, Config{Endpoints: []string{g.endpoint}})
	wait := createConcurrently(ctx, t, s, withIDs(40))
	g.open()
	ok(t, errors.Join(wait()...))
	if g.batches.Load() == 0 {
		t.Fatal("no batch was sent")
	}
}

func TestConcurrentCreatesFailIndependently(t *testing.T) {
	g := newGate(t, false)
	ctx, s := setUp(t, Config{Endpoints: []string{g.endpoint}})
	all := withIDs(40)
	for i := 0; i < len(all); i += 2 {
		all[i].Priority = new(12)
	}
	wait := createConcurrently(ctx, t, s, all)
	g.open()
	for i, err := range wait() {
		equal(t, errors.Is(err, ErrInvalid), i%2 == 0)
		equal(t, err == nil, i%2 == 1)
	}
}

func TestLostBatchResponseCreatesEachTaskOnce(t *testing.T) {
	g := newGate(t, true)
	ctx, s := setUp(t, Config{Endpoints: []string{g.endpoint}})
	wait := createConcurrently(ctx, t, s, withIDs(40))
	g.open()
	ok(t, errors.Join(wait()...))
	equal(t, try(s.Stats(ctx, numbers.Name())).or(t).CreatedTotal, 40)
}

func TestCancelledCreateIsInDoubtIfItWasSent(t *testing.T) {
	g := newGate(t, false)
	ctx, s := setUp(t, Config{Endpoints: []string{g.endpoint}})
	creating, cancel := context.WithCancel(ctx)
	// The last one is in a batch.
	wait := createConcurrently(creating, t, s, withIDs(maxDirectCreates+1))
	until(ctx, t, func() bool { return g.arrived.Load() > maxDirectCreates })
	cancel()
	for _, err := range wait() {
		is(t, err, ErrOutcomeUnknown)
		is(t, err, context.Canceled)
	}
	_, err := numbers.Create(creating, s, 1, Options{})
	equal(t, err, context.Canceled)
}

func TestBatchInAFullStoreHasAnErrorForEachTask(t *testing.T) {
	s := must(New(Config{Endpoints: []string{endpoint}, Namespace: "small", Timeout: testTimeout}))
	defer s.Close()
	large := NewTask[[]byte]{Payload: make([]byte, 1<<20)}
	_, err := NewQueue[[]byte, int]("q").CreateMany(t.Context(), s, []NewTask[[]byte]{large, large})
	var batch *BatchError
	if !errors.Is(err, ErrFull) || !errors.As(err, &batch) || len(batch.Unwrap()) != 2 {
		t.Errorf("got %v", err)
	}
}

func TestRepeatedCreateIsIdempotentInAStoreAndARecorder(t *testing.T) {
	ctx, store := setUp(t, Config{})
	for _, s := range []*Store{store, NewRecorder(Config{}).Store} {
		options := Options{ID: "reminder", Delay: time.Hour}
		equal(t, try(numbers.Create(ctx, s, 1, options)).or(t).Existed, false)
		options.Delay -= time.Minute
		equal(t, try(numbers.Create(ctx, s, 1, options)).or(t).Existed, true)
		_, err := numbers.Create(ctx, s, 2, options)
		is(t, err, ErrDuplicate)
		_, err = s.Write(ctx, Transaction{Effects: []Effect{numbers.CreateEffect(1, options)}})
		is(t, err, ErrDuplicate)

		overdue := try(numbers.Create(ctx, s, 1, Options{Delay: -time.Hour})).or(t)
		equal(t, try(s.Get(ctx, overdue.ID)).or(t).State, StateAvailable)
	}
}

func TestDelayedChildIsNotHeldAndReleased(t *testing.T) {
	ctx, s := setUp(t, Config{})
	tasks := []NewTask[int]{{Options: Options{ID: "parent"}}}
	for n := range maxBatchItems + 5 {
		tasks = append(tasks, NewTask[int]{n, Options{Parent: "parent", Delay: time.Hour}})
	}
	try(numbers.CreateMany(ctx, s, tasks)).or(t)
	equal(t, try(s.Stats(ctx, numbers.Name())).or(t).Scheduled, uint64(len(tasks)-1))
}
