package taskstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// The conformance suite covers what all clients have in common. These tests cover the rest, against a real member.

// The upper limit for any wait in a test.
const testTimeout = 2 * time.Minute

var endpoint string

func TestMain(m *testing.M) {
	stop, err := startMember()
	// Another process may take a free port before the member does.
	for tries := 1; err != nil && tries < 5; tries++ {
		stop, err = startMember()
	}
	if err != nil {
		log.Fatalf("start a member (TASKSTORE is the path of the binary): %v", err)
	}
	defer stop()
	m.Run()
}

func startMember() (stop func(), err error) {
	dir, err := os.MkdirTemp("", "taskstore-go-")
	if err != nil {
		return nil, err
	}
	quotas := filepath.Join(dir, "quotas.yaml")
	if err := os.WriteFile(quotas, []byte("[{namespaces: [small], storage: 1Mi}]"), 0o600); err != nil {
		return nil, err
	}
	port, health := freePort(), freePort()
	binary := cmp.Or(os.Getenv("TASKSTORE"), "taskstore")
	ctx, kill := context.WithCancel(context.Background())
	member := exec.CommandContext(ctx, binary, "dev", "--data-dir", dir, "--client-port", port, "--health-port", health,
		"--quotas", quotas)
	exited := make(chan error, 1)
	go func() {
		out, err := member.CombinedOutput()
		exited <- errors.Join(fmt.Errorf("the member exited: %v: %s", err, out), os.RemoveAll(dir))
	}()
	stop = func() { kill(); <-exited }
	client := http.Client{Timeout: 5 * time.Second}
	for end := time.Now().Add(testTimeout); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if len(exited) > 0 {
			kill()
			return nil, <-exited
		}
		if response, err := client.Get("http://127.0.0.1:" + health + "/ready"); err == nil {
			response.Body.Close()
			if response.StatusCode == http.StatusOK {
				endpoint = "127.0.0.1:" + port
				return stop, nil
			}
		}
	}
	stop()
	return nil, errors.New("the member did not become ready")
}

func freePort() string {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	return strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)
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
