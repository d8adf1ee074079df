package main

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"syscall"
	"time"

	taskstore "taskstore.dev/go"
)

type script struct {
	Hold, Then, Message string

	Sleep millis `json:"sleep_ms"`
	Block millis `json:"block_ms"`
	Delay millis `json:"delay_ms"`
}

func work[T any](ctx context.Context, d *driver, c command) error {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
	defer stop()
	worker := taskstore.NewWorker(d.store, taskstore.WorkerConfig{
		Concurrency: c.Concurrency, Lease: c.Lease.duration(), Grace: c.Grace.duration(),
	})
	taskstore.NewQueue[T, any](c.Queue).Handle(worker, func(ctx context.Context, task *taskstore.Task[T]) (any, error) {
		s, token, finish := c.Scripts[task.Kind], fmt.Sprint(task.LeaseToken), make(chan struct{})
		d.finishes.Store(task.ID, finish)
		d.emit("started", object{"id": task.ID, "lease_token": token, "payload": dataOf(task.Payload)})
		if err := s.wait(ctx, finish); err != nil {
			d.emit("cancelled", object{"id": task.ID})
			return nil, err
		}
		switch err := errors.New(s.Message); s.Then {
		case "token":
			return token, nil
		case "fail":
			return nil, err
		case "panic":
			panic(s.Message)
		case "retry":
			return nil, taskstore.RetryAfter(err, s.Delay.duration())
		case "discard":
			return nil, taskstore.Discard(err)
		case "release":
			return nil, taskstore.Release(s.Delay.duration())
		}
		return task.Payload, nil
	})
	return worker.Run(ctx)
}

func (s script) wait(ctx context.Context, finish <-chan struct{}) error {
	if s.Sleep > 0 {
		select {
		case <-time.After(s.Sleep.duration()):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	time.Sleep(s.Block.duration())
	switch s.Hold {
	case "stubborn":
		<-finish
	case "cancellable":
		select {
		case <-finish:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
