package taskstore

import (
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

func (r routes) dispatch(ctx context.Context, a *attempt) (any, error) {
	for _, kind := range []string{a.task.Kind, ""} {
		if handle := r[a.task.Queue][kind]; handle != nil {
			return handle(ctx, a)
		}
	}
	err := fmt.Errorf("no handler for kind %q", a.task.Kind)
	waited := min(time.Since(a.task.CreatedAt), time.Since(a.task.NotBefore))
	if waited >= unknownKindWait {
		return nil, err
	}
	return nil, unknownKindError{err, releaseError(min(max(waited/10, time.Second), time.Minute))}
}

// How long a task waits for a worker that knows its kind, before that counts as a failure.
const unknownKindWait = time.Hour

// An unknownKindError releases its task, and is logged.
type unknownKindError struct {
	error
	release releaseError
}

func (e unknownKindError) Unwrap() error { return e.release }
