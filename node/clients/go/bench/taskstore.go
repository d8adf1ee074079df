package main

import (
	"bufio"
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"strconv"
	"syscall"

	taskstore "taskstore.dev/go"
)

var orders = taskstore.NewQueue[order, struct{}]("orders")

type taskStore struct {
	store    *taskstore.Store
	endpoint string
}

func startTaskStore(ctx context.Context) (*taskStore, func(), error) {
	port, err := freePort()
	healthPort, healthErr := freePort()
	if err := errors.Join(err, healthErr); err != nil {
		return nil, nil, err
	}
	t := &taskStore{endpoint: "127.0.0.1:" + port}
	config := taskstore.Config{Endpoints: []string{t.endpoint}, Namespace: "bench", Logger: warnings()}
	if t.store, err = taskstore.New(config); err != nil {
		return nil, nil, err
	}
	dir, err := os.MkdirTemp(*parent, "bench-taskstore-")
	if err != nil {
		return nil, nil, err
	}
	server := exec.Command(*binary, "dev", "--data-dir", dir, "--client-port", port, "--health-port", healthPort)
	stop, err := serve(ctx, server, dir, t.reset)
	return t, stop, err
}

func warnings() *slog.Logger {
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

func (t *taskStore) create(ctx context.Context, n int) error {
	_, err := orders.Create(ctx, t.store, newOrder(n), taskstore.Options{})
	return err
}

func (t *taskStore) createBatch(ctx context.Context, size int) error {
	tasks := make([]taskstore.NewTask[order], size)
	for n := range tasks {
		tasks[n].Payload = newOrder(n)
	}
	_, err := orders.CreateMany(ctx, t.store, tasks)
	return err
}

func (t *taskStore) work(ctx context.Context, concurrency int, handled func()) (func() error, error) {
	worker := taskstore.NewWorker(t.store, taskstore.WorkerConfig{Concurrency: concurrency})
	orders.Handle(worker, func(context.Context, *taskstore.Task[order]) (struct{}, error) {
		handled()
		return struct{}{}, nil
	})
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- worker.Run(ctx) }()
	return func() error { cancel(); return <-ended }, nil
}

func (t *taskStore) completed(ctx context.Context) (int, error) {
	stats, err := t.store.Stats(ctx, orders.Name())
	return int(stats.Completed), err
}

func (t *taskStore) prepare(context.Context) error { return nil }

func (t *taskStore) reset(ctx context.Context) error {
	return t.store.DeleteQueue(ctx, orders.Name(), taskstore.DeleteQueueOptions{WithTasks: true})
}

// pythonWorker processes the tasks of the same store with the Python client.
type pythonWorker struct{ *taskStore }

// The script reports its first and last task only, so that counting costs it nothing.
const pythonScript = `
import itertools, os, sys
from taskstore import Store, Worker

tasks, count = Store().stats("orders")["available"], itertools.count(1)
worker = Worker(concurrency=int(sys.argv[1]))

@worker.handler("orders")
def work(task):
    if (n := next(count)) in (1, tasks):
        os.write(1, b"%d\n" % n)

worker.run()
`

func (p pythonWorker) work(_ context.Context, concurrency int, handled func()) (func() error, error) {
	python := exec.Command("python3", "-B", "-c", pythonScript, strconv.Itoa(concurrency))
	python.Env = append(os.Environ(),
		"PYTHONPATH=../../python/src", "TASKSTORE_ENDPOINTS="+p.endpoint, "TASKSTORE_NAMESPACE=bench")
	python.Stderr = os.Stderr
	out, err := python.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := python.Start(); err != nil {
		return nil, err
	}
	go func() {
		reported := 0
		for lines := bufio.NewScanner(out); lines.Scan(); {
			for n, _ := strconv.Atoi(lines.Text()); reported < n; reported++ {
				handled()
			}
		}
	}()
	return func() error { return errors.Join(python.Process.Signal(syscall.SIGTERM), python.Wait()) }, nil
}
