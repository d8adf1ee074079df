// Package devstore runs a real store for an application's tests.
package devstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	taskstore "taskstore.dev/go"
)

const (
	pollInterval   = 10 * time.Millisecond
	defaultTimeout = 30 * time.Second
)

// A Server is a store that runs until the end of a test.
type Server struct {
	// Store is a client of the server.
	Store *taskstore.Store
	// Endpoint is the value of TASKSTORE_ENDPOINTS for other clients.
	Endpoint string

	skips *clock
}

// Start starts an empty store on a free port. The binary is $TASKSTORE, or taskstore on the PATH.
func Start(t testing.TB) *Server {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("devstore: cannot start `taskstore dev --temporary`: %v", err)
		}
	}
	command := exec.Command(cmp.Or(os.Getenv("TASKSTORE"), "taskstore"), "dev", "--temporary")
	command.Stderr = os.Stderr
	stdin, err := command.StdinPipe()
	check(err)
	stdout, err := command.StdoutPipe()
	check(err)
	check(command.Start())
	t.Cleanup(func() {
		stdin.Close()
		if err := command.Wait(); err != nil {
			t.Errorf("devstore: %v", err)
		}
	})
	var server Server
	_, err = fmt.Fscanf(stdout, "clients: %s", &server.Endpoint)
	check(err)
	server.Store, err = taskstore.New(taskstore.Config{Endpoints: []string{server.Endpoint}})
	check(err)
	t.Cleanup(server.Store.Close)
	server.clock()
	return &server
}

// Drain runs a worker of this store until the queues have no unfinished task. Their delays, backoffs and timed group
// pauses are skipped, in the order in which they are due.
//
// When ctx ends, or after 30 seconds if it has no deadline, the error says what the tasks wait for.
func (s *Server) Drain(ctx context.Context, worker *taskstore.Worker, queue string, more ...string) error {
	return s.serve(ctx, worker, append([]string{queue}, more...), s.clock().drainStep)
}

// Advance skips this much time, and runs a worker of this store until it has done all that became due. Unlike
// [Server.Drain], it covers the timers of all queues, and also expires records.
func (s *Server) Advance(ctx context.Context, worker *taskstore.Worker, duration time.Duration) error {
	if duration < 0 {
		return fmt.Errorf("devstore: the duration must not be negative, got %v", duration)
	}
	skipped := s.clock().skipped + duration
	return s.serve(ctx, worker, worker.Queues(), func(ctx context.Context, queues []string) (bool, error) {
		return s.clock().advanceStep(ctx, queues, skipped)
	})
}

// clock is created on first use, because a test may build its own Server.
func (s *Server) clock() *clock {
	if s.skips == nil {
		s.skips = &clock{store: s.Store, endpoint: s.Endpoint, skippedBefore: map[timer]time.Duration{}}
	}
	return s.skips
}

type step func(ctx context.Context, queues []string) (done bool, err error)

// serve runs the worker until a step is done.
func (s *Server) serve(ctx context.Context, worker *taskstore.Worker, queues []string, step step) error {
	ctx, stop := context.WithCancel(ctx)
	// The worker outlasts ctx, so that the error shows its running tasks.
	working, stopWorker := context.WithCancel(context.WithoutCancel(ctx))
	stopped := make(chan error)
	go func() {
		err := worker.Run(working)
		stop()
		stopped <- err
	}()
	err := s.poll(ctx, queues, step)
	stopWorker()
	return cmp.Or(<-stopped, err)
}

func (s *Server) poll(ctx context.Context, queues []string, step step) error {
	clock, calls := s.clock(), context.WithoutCancel(ctx)
	clock.mu.Lock()
	defer clock.mu.Unlock()
	clock.timeoutStart, clock.fewestTimers = time.Now(), math.MaxInt
	for {
		if done, err := step(calls, queues); done || err != nil {
			return err
		}
		cause := ctx.Err()
		if _, hasDeadline := ctx.Deadline(); !hasDeadline && time.Since(clock.timeoutStart) > defaultTimeout {
			cause = context.DeadlineExceeded
		}
		if cause != nil {
			waits, left, err := clock.explain(calls, queues)
			message := strings.Join(append(waits, fmt.Sprintf("unfinished tasks in %q", left)), "; ")
			return fmt.Errorf("devstore: %s: %w", message, errors.Join(cause, err))
		}
		clock.mu.Unlock()
		time.Sleep(pollInterval)
		clock.mu.Lock()
	}
}
