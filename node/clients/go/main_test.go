package taskstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The conformance suite covers what all clients have in common. These tests cover the rest, against a real member.

// The upper limit for any wait in a test.
const testTimeout = 2 * time.Minute

var endpoint string

func TestMain(m *testing.M) {
	dir := must(os.MkdirTemp("", "taskstore-go-"))
	defer os.RemoveAll(dir)
	stop, err := startMember(filepath.Join(dir, "quotas.yaml"))
	if err != nil {
		log.Panicf("start a member (TASKSTORE is the path of the binary): %v", err)
	}
	defer stop()
	m.Run()
}

// startMember works like devstore.Start, which imports this package and sets no quotas.
func startMember(quotas string) (stop func(), err error) {
	if err := os.WriteFile(quotas, []byte("[{namespaces: [small], storage: 1Mi}]"), 0o600); err != nil {
		return nil, err
	}
	member := exec.Command(cmp.Or(os.Getenv("TASKSTORE"), "taskstore"), "dev", "--temporary", "--quotas", quotas)
	member.Stderr = os.Stderr
	stdin, stdout := must(member.StdinPipe()), must(member.StdoutPipe())
	if err := member.Start(); err != nil {
		return nil, err
	}
	if _, err := fmt.Fscanf(stdout, "clients: http://%s", &endpoint); err != nil {
		return nil, err
	}
	// The client retries until the member serves. Some tests send requests without it.
	s := must(New(Config{Endpoints: []string{endpoint}, Timeout: testTimeout}))
	defer s.Close()
	_, err = s.Stats(context.Background(), "any")
	return func() { stdin.Close(); member.Wait() }, err
}

// setUp returns a client for a namespace of the test's own.
func setUp(t *testing.T, config Config) (context.Context, *Store) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	if config.Endpoints == nil {
		config.Endpoints = []string{endpoint}
	}
	config.Namespace, config.Timeout = newID(), testTimeout
	config.Logger = cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	s := must(New(config))
	t.Cleanup(s.Close)
	return ctx, s
}

// start runs a worker until the test ends, or until stop is called.
func start(ctx context.Context, t *testing.T, w *Worker) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := w.Run(ctx); err != nil {
			t.Error(err)
		}
	}()
	stop = func() { cancel(); <-done }
	t.Cleanup(stop)
	return stop
}

// An outcome lets a call be checked in one expression: try(call()).or(t).
type outcome[T any] struct {
	value T
	err   error
}

func try[T any](value T, err error) outcome[T] { return outcome[T]{value, err} }

func (o outcome[T]) or(t *testing.T) T {
	t.Helper()
	ok(t, o.err)
	return o.value
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func contains(t *testing.T, text any, part string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(text), part) {
		t.Fatalf("got %q, want it to contain %q", text, part)
	}
}

func is(t *testing.T, err, class error) {
	t.Helper()
	if !errors.Is(err, class) {
		t.Fatalf("got %v, want %v", err, class)
	}
}

func until(ctx context.Context, t *testing.T, condition func() bool) {
	t.Helper()
	for !condition() {
		if !sleep(ctx, 10*time.Millisecond) {
			t.Fatal("timed out")
		}
	}
}

func receive[T any](ctx context.Context, t *testing.T, from <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-ctx.Done():
		t.Fatal("timed out")
	}
	return value
}

func firstError[T any](items iter.Seq2[T, error]) error {
	for _, err := range items {
		return err
	}
	return nil
}
