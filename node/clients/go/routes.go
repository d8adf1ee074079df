package taskstore

import (
	"context"
	"fmt"
	"maps"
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
	return nil, fmt.Errorf("no handler for kind %q", a.task.Kind)
}
