package taskstore

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
)

const upgradeAdvice = "the store is older than this client library and must be upgraded"

// newProxy returns the address of a proxy that forwards the requests which intercept does not respond to.
func newProxy(t *testing.T, intercept func(http.ResponseWriter, *http.Request) bool) string {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: endpoint})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !intercept(w, r) {
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// rejectVersion responds like a member that does not know the parameter.
func rejectVersion(w http.ResponseWriter, _ *http.Request) bool {
	w.WriteHeader(http.StatusBadRequest)
	io.WriteString(w, `{"reason": "INVALID_FIELD", "field": "api_version",
		"detail": "api_version is not a parameter of this path"}`)
	return true
}

func TestCallFailsOnAMemberThatIsTooOldAndTheNextOneMovesOn(t *testing.T) {
	ctx, s := setUp(t, Config{Endpoints: []string{newProxy(t, rejectVersion), endpoint}})
	_, err := numbers.Create(ctx, s, 1, Options{ID: "a"})
	is(t, err, ErrInvalid)
	contains(t, err, upgradeAdvice)
	equal(t, try(numbers.Create(ctx, s, 1, Options{ID: "a"})).or(t).Existed, false)
}

func TestLostResponseStaysInDoubtOnAMemberThatIsTooOld(t *testing.T) {
	dying := newProxy(t, func(http.ResponseWriter, *http.Request) bool { panic(http.ErrAbortHandler) })
	ctx, s := setUp(t, Config{Endpoints: []string{dying, newProxy(t, rejectVersion)}})
	_, err := numbers.Create(ctx, s, 1, Options{})
	is(t, err, ErrOutcomeUnknown)
	contains(t, err, upgradeAdvice)
}

func TestAnotherVersionIsNotMistakenForAnOlderStore(t *testing.T) {
	proxy := newProxy(t, func(_ http.ResponseWriter, r *http.Request) bool {
		r.URL.RawQuery = "api_version=1"
		return false
	})
	ctx, s := setUp(t, Config{Endpoints: []string{proxy}})
	_, err := s.Stats(ctx, "q")
	contains(t, err, "api_version must be 2")
}

func TestWorkerKeepsAnOutcomeThatAnOldMemberRejects(t *testing.T) {
	var settles atomic.Int64
	proxy := newProxy(t, func(w http.ResponseWriter, r *http.Request) bool {
		return strings.HasSuffix(r.URL.Path, ":settle") && settles.Add(1) <= 2 && rejectVersion(w, r)
	})
	ctx, s := setUp(t, Config{Endpoints: []string{proxy}})
	w := NewWorker(s, WorkerConfig{})
	numbers.Handle(w, func(context.Context, *Task[int]) (int, error) { return 7, nil })
	start(ctx, t, w)
	try(numbers.Create(ctx, s, 1, Options{ID: "a"})).or(t)
	equal(t, try(numbers.Result(ctx, s, "a")).or(t), 7)
	equal(t, try(s.Get(ctx, "a")).or(t).Attempts, 1)
}
