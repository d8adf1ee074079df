package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"time"

	taskstore "taskstore.dev/go"
)

func (d *driver) call(ctx context.Context, c command) (any, error) {
	s, queue := d.store, taskstore.NewQueue[any, any](c.Queue)
	if c.AnyMember {
		s = s.FromAnyMember()
	}
	stored, _ := d.claimed.Load(c.ID)
	claimed, _ := stored.(taskstore.Leased)
	var states []taskstore.State
	if c.State != "" {
		states = append(states, taskstore.State(c.State))
	}
	switch c.Call {
	case "create":
		options := taskstore.Options{
			ID: c.ID, Kind: c.Kind, Priority: c.Priority, Delay: orZero(c.Delay).duration(), Timeout: c.Timeout.duration(),
		}
		created, err := queue.Create(ctx, s, c.Payload.value(), options)
		return object{"id": created.ID, "revision": fmt.Sprint(created.Revision), "existed": created.Existed}, err
	case "create_many":
		return d.createMany(ctx, queue, c.Tasks)
	case "claim", "get", "result", "work", "run_all":
		switch {
		case c.Typed:
			return typed[struct {
				N int `json:"n"`
			}](ctx, d, c)
		case c.As == "bytes":
			return typed[[]byte](ctx, d, c)
		}
		return typed[json.RawMessage](ctx, d, c)
	case "extend":
		return s.Extend(ctx, claimed, c.Lease.duration())
	case "complete":
		return nil, s.Complete(ctx, claimed, c.Result.value())
	case "fail":
		return nil, s.Fail(ctx, claimed, errors.New(c.Message))
	case "release":
		return nil, s.Release(ctx, claimed, 0)
	case "tasks":
		listed := queue.Tasks(ctx, s, taskstore.ListOptions{Group: c.Group})
		return collect(listed, func(t taskstore.TaskInfo) string { return t.ID })
	case "cancel":
		return nil, s.Cancel(ctx, c.ID)
	case "run_now":
		return nil, s.RunNow(ctx, c.ID)
	case "delete_task":
		return nil, s.DeleteTask(ctx, c.ID)
	case "act":
		return queue.Act(ctx, s, taskstore.Action(c.Action), taskstore.Filter{States: states, Group: c.Group, All: c.All})

	case "queue":
		info, err := s.Queue(ctx, c.Queue)
		return object{"paused": info.Paused, "max_concurrency": info.Settings.MaxConcurrency}, err
	case "create_workflow":
		steps := node{Chain: c.Steps}.steps(queue).WithLabels(c.Labels...)
		if c.Group != nil {
			steps = steps.WithGroup(*c.Group)
		}
		if c.ExistOK {
			return s.EnsureWorkflow(ctx, steps)
		}
		return s.CreateWorkflow(ctx, steps)
	case "child_results":
		return taskstore.NewQueue[any, string](c.Queue).WithDefaults(taskstore.Options{Kind: c.Kind}).ChildResults(ctx, s, c.ID)
	case "workflows":
		listed := s.FindWorkflows(ctx, taskstore.WorkflowFilter{States: states, Group: c.Group, Labels: c.Labels})
		if c.Status != "" {
			listed = s.WorkflowsByStatus(ctx, c.Status)
		}
		return collect(listed, func(w taskstore.ListedWorkflow) object {
			return object{"id": w.ID, "state": w.State, "failed_step": w.FailedStep, "status": w.Status, "failing_step": w.FailingStep}
		})
	case "children":
		children, err := s.Children(ctx, c.ID)
		results := [][]any{}
		for _, child := range children {
			result, _ := queue.DecodeResult(child)
			results = append(results, []any{child.ID, result})
		}
		return results, err
	case "workflow":
		workflow, err := s.Workflow(ctx, c.ID)
		return []any{workflow.ID, workflow.State, len(workflow.Steps)}, err
	case "workflow_status":
		workflow, err := s.Workflow(ctx, c.ID)
		return []any{workflow.Status, workflow.FailingStep, workflow.FailingError}, err
	case "cancel_workflow":
		return s.CancelWorkflow(ctx, c.ID)
	case "act_on_workflow":
		if c.Force {
			return s.ActOnWorkflow(ctx, taskstore.ActionForceDelete, c.ID)
		}
		return s.ActOnWorkflow(ctx, taskstore.Action(c.Action), c.ID)
	case "set_group_rate":
		update := taskstore.QueueUpdate{GroupRateLimit: new(1), GroupRatePeriod: c.Every.optional()}
		return s.ConfigureQueue(ctx, c.Queue, update)
	case "set_group":
		group, err := s.ConfigureGroup(ctx, c.Queue, *c.Group, taskstore.GroupUpdate{
			MaxConcurrency: c.MaxConcurrency.value, RateLimit: c.RateLimit.value, RatePeriod: c.Every.optional(),
			Reset: c.resets(),
		})
		return describeGroup(group), err
	case "pause_group":
		if c.Delay == nil {
			group, err := s.PauseGroupUntilResumed(ctx, c.Queue, *c.Group)
			return describeGroup(group), err
		}
		group, err := s.PauseGroup(ctx, c.Queue, *c.Group, c.Delay.duration())
		return describeGroup(group), err
	case "resume_group":
		group, err := s.ResumeGroup(ctx, c.Queue, *c.Group)
		return describeGroup(group), err
	case "groups":
		return collect(s.Groups(ctx, c.Queue, taskstore.GroupsOptions{Overridden: c.Overridden}), describeGroup)
	case "set_queue":
		return s.ConfigureQueue(ctx, c.Queue, taskstore.QueueUpdate{MaxConcurrency: c.MaxConcurrency.value, Reset: c.resets()})
	case "copy_settings":
		from, err := s.Queue(ctx, c.Queue)
		if err != nil {
			return nil, err
		}
		from.Settings.RateLimit = *c.RateLimit.value
		return s.ConfigureQueue(ctx, c.To, from.Settings.AsUpdate())
	case "stats":
		stats, err := s.Stats(ctx, c.Queue)
		return object{"available": stats.Available}, err
	case "queues":
		return collect(s.Queues(ctx, ""), func(q taskstore.ListedQueue) string { return q.Queue })
	case "namespaces":
		listed := []map[string]any{}
		for n, err := range s.Namespaces(ctx) {
			if err != nil {
				return nil, err
			}
			listed = append(listed, map[string]any{"namespace": n.Namespace, "memory_bytes": n.Memory.UsedBytes})
		}
		return listed, nil
	case "pause":
		return s.Pause(ctx, c.Queue)
	case "resume":
		return s.Resume(ctx, c.Queue)
	case "delete_queue":
		return nil, s.DeleteQueue(ctx, c.Queue, taskstore.DeleteQueueOptions{})
	case "set_schedule":
		return queue.SetSchedule(ctx, s, c.Name, c.Payload.value(), taskstore.ScheduleOptions{Every: c.Every.duration()})
	case "schedule":
		return describeSchedule(s.Schedule(ctx, c.Name))
	case "pause_schedule":
		return describeSchedule(s.PauseSchedule(ctx, c.Name))
	case "resume_schedule":
		return describeSchedule(s.ResumeSchedule(ctx, c.Name))
	case "schedules":
		return collect(s.Schedules(ctx), func(s taskstore.Schedule) string { return s.Name })
	case "run_schedule":
		created, err := s.RunSchedule(ctx, c.Name)
		return object{"id": created.ID}, err
	case "delete_schedule":
		return nil, s.DeleteSchedule(ctx, c.Name)

	case "record":
		record, err := s.Record(ctx, c.Key)
		if errors.Is(err, taskstore.ErrNotFound) {
			return nil, nil
		}
		return object{"value": string(record.Value), "revision": fmt.Sprint(record.Revision)}, err
	case "records":
		return collect(s.Records(ctx, c.Prefix), func(r taskstore.Record) string { return r.Key })
	case "put":
		if c.TTL != nil {
			put := taskstore.Put{Key: c.Key, Value: json.RawMessage(c.Value), TTL: c.TTL.optional()}
			written, err := s.Write(ctx, taskstore.Transaction{Effects: []taskstore.Effect{put}})
			return fmt.Sprint(written.Revision), err
		}
		revision, err := s.Put(ctx, c.Key, json.RawMessage(c.Value))
		return fmt.Sprint(revision), err
	case "delete":
		return nil, s.Delete(ctx, c.Key)
	case "add":
		count, err := s.Add(ctx, c.Key, c.By)
		return fmt.Sprint(count), err
	case "write", "commit":
		var when []taskstore.Condition
		if c.Revision != nil {
			when = append(when, taskstore.Unchanged{Key: c.Key, Revision: *c.Revision})
		}
		_, err := s.Write(ctx, taskstore.Transaction{
			When: when,
			Effects: []taskstore.Effect{
				taskstore.Put{Key: c.Key, Value: json.RawMessage(c.Value)},
				queue.CreateEffect(c.Payload.value(), taskstore.Options{}),
			},
		})
		if c.Call == "write" && errors.Is(err, taskstore.ErrConflict) {
			return object{"done": false}, nil
		}
		return object{"done": true}, err
	case "lock":
		return d.lock(ctx, c.Key, c.Lease.duration())
	case "unlock":
		unlock, _ := d.locks.Load(c.Key)
		return nil, unlock.(func() error)()
	case "watch":
		return nil, d.watch(ctx, c.Prefix)

	case "health":
		worker := d.worker.Load()
		return object{"healthy": worker != nil && worker.Health() == nil}, nil
	case "abort":
		cancel, _ := d.cancels.Load(c.Target)
		cancel.(context.CancelFunc)()
		return nil, nil
	case "finish":
		finish, _ := d.finishes.Load(c.ID)
		close(finish.(chan struct{}))
		return nil, nil
	}
	return nil, fmt.Errorf("unknown call %q", c.Call)
}

// typed runs the calls that depend on the queue's type.
func typed[T any](ctx context.Context, d *driver, c command) (any, error) {
	queue := taskstore.NewQueue[T, T](c.Queue)
	describe := func(info taskstore.TaskInfo) (any, error) {
		task, err := queue.Decode(info)
		if err != nil {
			return nil, err
		}
		return describeTask(task), nil
	}
	switch c.Call {
	case "work", "run_all":
		return nil, work[T](ctx, d, c)
	case "result":
		result, err := queue.Result(ctx, d.store, c.ID)
		return dataOf(result), err
	case "get":
		info, err := d.store.Get(ctx, c.ID)
		if err != nil {
			return nil, err
		}
		return describe(info)
	}
	claimed, err := d.store.Claim(ctx, taskstore.ClaimOptions{
		Queues: []string{c.Queue}, MaxTasks: c.MaxTasks, Wait: c.Wait.duration(), Lease: c.Lease.duration(),
	})
	tasks := make([]any, len(claimed))
	for i, info := range claimed {
		d.claimed.Store(info.ID, info)
		if tasks[i], err = describe(info); err != nil {
			break
		}
	}
	return tasks, err
}

func (d *driver) createMany(ctx context.Context, queue taskstore.Queue[any, any], items []command) (any, error) {
	tasks := make([]taskstore.NewTask[any], len(items))
	for i, item := range items {
		tasks[i] = taskstore.NewTask[any]{Payload: item.Payload.value(), Options: taskstore.Options{ID: item.ID}}
	}
	created, err := queue.CreateMany(ctx, d.store, tasks)
	batch, isPartial := errors.AsType[*taskstore.BatchError](err)
	if err != nil && !isPartial {
		return nil, err
	}
	results := make([]object, len(created))
	for i := range created {
		results[i] = object{"id": created[i].ID, "existed": created[i].Existed}
		if isPartial && batch.Errors[i] != nil {
			results[i] = object{"error": reason(batch.Errors[i])}
		}
	}
	return results, nil
}

func (d *driver) lock(ctx context.Context, key string, lease time.Duration) (any, error) {
	acquired, unlock, ended := make(chan uint64, 1), make(chan struct{}), make(chan error, 1)
	go func() {
		options := taskstore.LockOptions{Lease: lease}
		ended <- d.store.Lock(ctx, key, options, func(ctx context.Context, lease taskstore.Lease) error {
			d.locks.Store(key, func() error { close(unlock); return <-ended })
			acquired <- lease.Token
			select {
			case <-unlock:
			case <-ctx.Done():
				d.emit("lost", object{"key": key})
				<-unlock
			}
			return nil
		})
	}()
	select {
	case token := <-acquired:
		return object{"token": fmt.Sprint(token)}, nil
	case err := <-ended:
		return nil, err
	}
}

func (d *driver) watch(ctx context.Context, prefix string) error {
	for records, err := range d.store.Watch(ctx, prefix) {
		if err != nil {
			return err
		}
		values := object{}
		for key, record := range records {
			values[key] = string(record.Value)
		}
		d.emit("records", object{"records": values})
	}
	return nil
}

func collect[T, U any](items iter.Seq2[T, error], pick func(T) U) ([]U, error) {
	all := []U{}
	for item, err := range items {
		if err != nil {
			return nil, err
		}
		all = append(all, pick(item))
	}
	return all, nil
}
