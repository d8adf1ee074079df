package taskstore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"time"
)

type handler func(context.Context, *attempt) (result any, err error)

// routes has the handlers by queue and kind. The empty kind is the fallback.
type routes map[string]map[string]handler

func (r routes) add(queue, kind string, h handler) {
	if r[queue][kind] != nil {
		panic(fmt.Sprintf("taskstore: queue %s already has a handler for kind %q", queue, kind))
	}
	// A running worker may share the old map.
	kinds := map[string]handler{kind: h}
	maps.Copy(kinds, r[queue])
	r[queue] = kinds
}

// find returns the task's handler, or one that leaves the task to another worker.
func (r routes) find(task *TaskInfo, failUnknownKinds bool) handler {
	for _, kind := range []string{task.Kind, ""} {
		if handle := r[task.Queue][kind]; handle != nil {
			return handle
		}
	}
	err := fmt.Errorf("no handler for kind %q", task.Kind)
	if waited := waitedForHandler(task, err.Error()); waited < unknownKindWait && !failUnknownKinds {
		delay := min(max(waited/10, time.Second), time.Minute)
		err = unknownKindError{err, releaseError{delay: delay, unhandled: true}}
	}
	return func(context.Context, *attempt) (any, error) { return nil, err }
}

func waitedForHandler(task *TaskInfo, message string) time.Duration {
	// Otherwise every attempt would wait for another hour.
	if task.Attempts > 1 && task.Error == message {
		return unknownKindWait
	}
	return *cmp.Or(task.Unhandled, new(time.Duration))
}

// How long a task waits for a worker that knows its kind, before that counts as a failure.
const unknownKindWait = time.Hour

// An unknownKindError releases its task, and is logged.
type unknownKindError struct {
	error
	release releaseError
}

func (e unknownKindError) Unwrap() error { return e.release }
