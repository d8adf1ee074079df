package devstore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	taskstore "taskstore.dev/go"
	v1 "taskstore.dev/go/internal/v1"
)

const (
	// Timers that are this close end together. One this close to now ends by itself.
	together = 100 * time.Millisecond
	// Retries that differ only by the store's jitter, a tenth, also end together. Otherwise each would need a skip.
	jitterDivisor = 10
	// After this long without a change, Drain assumes that the running handlers wait for a timer.
	stallTime = 5 * time.Second
)

var reasons = map[taskstore.Wait]string{
	"":                       "a running handler",
	taskstore.WaitWorker:     "a worker",
	taskstore.WaitTime:       "a delay",
	taskstore.WaitRetry:      "a retry",
	taskstore.WaitChildren:   "earlier steps",
	taskstore.WaitPause:      "a paused queue or group",
	taskstore.WaitQueueLimit: "a concurrency limit",
	taskstore.WaitGroupLimit: "a concurrency limit",
	taskstore.WaitRate:       "a rate limit",
	taskstore.WaitTurn:       "the tasks ahead",
	taskstore.WaitIsolation:  "crash isolation",
}

// A clock skips time, by ending timers early in the order in which they are due. Each of its steps skips at most once,
// and only if the workers of the given queues are idle.
//
// The store's clock stays real, because other clients compute times and ids from theirs. Time is skipped only after
// reading all timers, so a timer that is new to this clock was set after the previous skip.
type clock struct {
	// Concurrent calls of Drain take turns.
	mu       sync.Mutex
	store    *taskstore.Store
	endpoint string
	skipped  time.Duration
	// For each timer, the time that had been skipped when it was set.
	skippedBefore map[timer]time.Duration
	namespace     string
	counts        map[string]counts
	changedAt     time.Time
	// Each skip with fewer timers left starts the default timeout again, as a thousand take a while.
	timeoutStart time.Time
	fewestTimers int
}

type counts struct{ created, running, available, unfinished uint64 }

type timerKind int

const (
	delay timerKind = iota
	retry
	pause
	ttl
)

type timer struct {
	kind timerKind
	// The name is a task's id, a group, or the key of a record, which has no queue.
	queue, name string
	realDueMs   int64
}

// drainStep ends the queues' next timers, and reports whether they have no unfinished task.
func (c *clock) drainStep(ctx context.Context, queues []string) (bool, error) {
	if _, err := c.readCounts(ctx); err != nil {
		return false, err
	}
	if !slices.ContainsFunc(queues, func(queue string) bool { return c.counts[queue].unfinished > 0 }) {
		return true, nil
	}
	timers, isIdle, err := c.timersIfIdle(ctx, queues, time.Since(c.changedAt) > stallTime)
	if !isIdle {
		return false, err
	}
	timers = slices.DeleteFunc(timers, func(t timer) bool { return !slices.Contains(queues, t.queue) })
	return false, c.endFirst(ctx, timers)
}

// advanceStep ends the store's next timers, and reports whether that much time has been skipped.
func (c *clock) advanceStep(ctx context.Context, queues []string, skipped time.Duration) (bool, error) {
	if _, err := c.readCounts(ctx); err != nil {
		return false, err
	}
	timers, isIdle, err := c.timersIfIdle(ctx, queues, false)
	if !isIdle {
		return false, err
	}
	end := time.Now().Add(skipped)
	if timers = slices.DeleteFunc(timers, func(t timer) bool { return c.due(t).After(end) }); len(timers) > 0 {
		return false, c.endFirst(ctx, timers)
	}
	c.skipped = skipped
	return true, nil
}

// explain returns what the queues' unfinished tasks wait for, and which queues have any.
func (c *clock) explain(ctx context.Context, queues []string) (waits, left []string, err error) {
	for _, queue := range slices.Compact(slices.Sorted(slices.Values(queues))) {
		byWait := map[taskstore.Wait][]taskstore.TaskInfo{}
		for task, err := range c.unfinished(ctx, queue) {
			if err != nil {
				return nil, nil, err
			}
			byWait[task.WaitsFor] = append(byWait[task.WaitsFor], task)
		}
		for _, wait := range slices.Sorted(maps.Keys(byWait)) {
			tasks := byWait[wait]
			example := "task " + tasks[0].ID
			if tasks[0].Group != "" {
				example += " of group " + tasks[0].Group
			}
			reason := cmp.Or(reasons[wait], string(wait))
			waits = append(waits, fmt.Sprintf("%s has %d waiting for %s (%s)", queue, len(tasks), reason, example))
		}
		if len(byWait) > 0 {
			left = append(left, queue)
		}
	}
	return waits, left, nil
}

// readCounts makes one read, because a task may create one in another queue.
func (c *clock) readCounts(ctx context.Context) (changed bool, err error) {
	read := map[string]counts{}
	for listed, err := range c.store.Queues(ctx, "") {
		if err != nil {
			return false, err
		}
		s := listed.Stats
		unfinished := s.Running + s.Available + s.Scheduled + s.Retryable + s.Pending
		read[listed.Queue], c.namespace = counts{s.CreatedTotal, s.Running, s.Available, unfinished}, listed.Namespace
	}
	if maps.Equal(read, c.counts) {
		return false, nil
	}
	c.counts, c.changedAt = read, time.Now()
	return true, nil
}

func (c *clock) unfinished(ctx context.Context, queue string) iter.Seq2[taskstore.TaskInfo, error] {
	return c.store.Tasks(ctx, queue, taskstore.ListOptions{States: []taskstore.State{
		taskstore.StateScheduled, taskstore.StateAvailable, taskstore.StateRunning, taskstore.StateRetryable,
		taskstore.StatePending,
	}})
}

// timersIfIdle returns the store's timers in order, unless a task of the queues can run without a skip.
func (c *clock) timersIfIdle(
	ctx context.Context, queues []string, ignoreRunning bool,
) (timers []timer, isIdle bool, err error) {
	if !ignoreRunning && slices.ContainsFunc(queues, func(queue string) bool { return c.counts[queue].running > 0 }) {
		return nil, false, nil
	}
	for queue := range c.counts {
		for task, err := range c.unfinished(ctx, queue) {
			isRunning := task.State == taskstore.StateRunning && !ignoreRunning
			canRun := isRunning || task.WaitsFor == taskstore.WaitWorker || task.WaitsFor == taskstore.WaitRate
			switch {
			case err != nil || canRun && slices.Contains(queues, queue):
				return nil, false, err
			case task.State == taskstore.StateScheduled:
				timers = append(timers, c.timer(delay, queue, task.ID, task.WaitsUntil))
			case task.State == taskstore.StateRetryable:
				timers = append(timers, c.timer(retry, queue, task.ID, task.WaitsUntil))
			case task.State == taskstore.StatePending:
				// A step's delay counts from its creation, but it also waits for the steps before it.
				c.timer(delay, queue, task.ID, task.NotBefore)
			}
		}
		for group, err := range c.store.Groups(ctx, queue, taskstore.GroupsOptions{Overridden: true}) {
			if err != nil {
				return nil, false, err
			}
			if !group.PausedUntil.IsZero() {
				timers = append(timers, c.timer(pause, queue, group.Group, group.PausedUntil))
			}
		}
	}
	for record, err := range c.store.Records(ctx, "") {
		if err != nil {
			return nil, false, err
		}
		if !record.ExpiresAt.IsZero() && record.LeaseToken == 0 {
			timers = append(timers, c.timer(ttl, "", record.Key, record.ExpiresAt))
		}
	}
	slices.SortStableFunc(timers, func(a, b timer) int { return c.due(a).Compare(c.due(b)) })
	changed, err := c.readCounts(ctx)
	return timers, !changed && err == nil, err
}

func (c *clock) timer(kind timerKind, queue, name string, realDue time.Time) timer {
	t := timer{kind, queue, name, realDue.UnixMilli()}
	if _, isKnown := c.skippedBefore[t]; !isKnown {
		c.skippedBefore[t] = c.skipped
	}
	return t
}

// due includes skipped time.
func (c *clock) due(t timer) time.Time { return time.UnixMilli(t.realDueMs).Add(c.skippedBefore[t]) }

func (c *clock) endFirst(ctx context.Context, timers []timer) error {
	now := time.Now()
	// A task that became due by itself may have failed since, and running it would redrive it.
	endsByItself := func(t timer) bool { return t.realDueMs < now.Add(together).UnixMilli() }
	if len(timers) == 0 || slices.ContainsFunc(timers, endsByItself) {
		return nil
	}
	if len(timers) < c.fewestTimers {
		c.timeoutStart, c.fewestTimers = now, len(timers)
	}
	first := c.due(timers[0])
	jitter := max(first.Sub(now)-c.skipped, 0) / jitterDivisor
	var ids []string
	var pauses []timer
	for _, t := range timers[:min(len(timers), v1.ActIDsMax)] {
		window := together
		if t.kind == retry && timers[0].kind == retry {
			window += jitter
		}
		if c.due(t).Sub(first) > window {
			break
		}
		c.skipped = max(c.skipped, c.due(t).Sub(now))
		switch t.kind {
		case ttl:
			if err := c.store.Delete(ctx, t.name); err != nil {
				return err
			}
		case pause:
			pauses = append(pauses, t)
		case delay, retry:
			ids = append(ids, t.name)
		}
	}
	if err := c.runNow(ctx, ids); err != nil {
		return err
	}
	for _, t := range pauses {
		if _, err := c.store.ResumeGroup(ctx, t.queue, t.name); err != nil {
			return err
		}
	}
	return nil
}

// runNow makes one request, because a handler may cancel another of these tasks.
func (c *clock) runNow(ctx context.Context, ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	body, err := json.Marshal(map[string]any{"action": taskstore.ActionRun, "ids": ids})
	if err != nil {
		return err
	}
	url := c.endpoint + "/v1/namespaces/" + c.namespace + "/tasks:act?" + v1.VersionQuery
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	// An application's tests may have replaced the default transport.
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("devstore: cannot run delayed tasks: %s", response.Status)
	}
	return nil
}
