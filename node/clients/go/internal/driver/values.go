package main

import (
	"fmt"

	taskstore "taskstore.dev/go"
)

// A node is a step of a workflow, or several.
type node struct {
	Parallel, Chain []node
	ID, Kind        string
	UniqueKey       string `json:"unique_key"`
	Always, Cleanup bool
}

func (n node) steps(queue taskstore.Queue[any, any]) taskstore.Steps {
	var parts []taskstore.Steps
	for _, part := range append(n.Parallel, n.Chain...) {
		parts = append(parts, part.steps(queue))
	}
	step := queue.Step(n.ID, taskstore.Options{ID: n.ID, Kind: n.Kind, UniqueKey: n.UniqueKey, Cleanup: n.Cleanup})
	switch {
	case n.Parallel != nil:
		return taskstore.Parallel(parts...)
	case n.Chain != nil:
		return taskstore.Chain(taskstore.Steps{}, parts...)
	case n.Always:
		return step.Always()
	}
	return step
}

func describeTask[T any](task *taskstore.Task[T]) object {
	return object{
		"id": task.ID, "state": task.State, "lease_token": fmt.Sprint(task.LeaseToken), "payload": dataOf(task.Payload),
		"error": task.Error, "children_failed": task.ChildrenFailed,
	}
}

func describeGroup(g taskstore.GroupInfo) object {
	return object{
		"group": g.Group, "paused": g.Paused, "max_concurrency": g.Settings.MaxConcurrency, "unfinished": g.Unfinished,
	}
}

func describeSchedule(s taskstore.Schedule, err error) (object, error) {
	return object{"queue": s.Queue, "every_ms": s.Every.Milliseconds(), "paused": s.Paused}, err
}
