package taskstore

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

// With more concurrent creates than this, the others are batched.
const maxDirectCreates = 4

// A coalescer sends concurrent creates for one queue as a batch.
//
// A batch is only a fast path, and gets one attempt. Whoever is not served by it continues alone, so errors, retries
// and cancellation are the same as without batching.
type coalescer struct {
	active atomic.Int64

	mu sync.Mutex
	// A queue has an entry while a goroutine is sending its batches.
	waiting map[string][]*pendingCreate
}

type pendingCreate struct {
	task *v1.NewTask
	done chan struct{}
	// Set before done is closed.
	created *v1.CreateResponse
	inDoubt bool
}

func (s *Store) create(ctx context.Context, queue string, task *v1.NewTask) (Created, error) {
	if s.recorder != nil {
		return s.recorder.record(queue, *task)
	}
	if err := checkUTF8(task); err != nil {
		return Created{}, err
	}
	start, history := time.Now(), attempts{}
	defer s.creates.active.Add(-1)
	if s.creates.active.Add(1) > maxDirectCreates && ctx.Err() == nil {
		// The batch may outlive this call, after which the caller may reuse its slices.
		task.Payload, task.Labels = slices.Clone(task.Payload), slices.Clone(task.Labels)
		p := s.creates.add(s.transport, queue, task)
		select {
		case <-p.done:
			if p.created != nil {
				return readCreated(p.created), nil
			}
			history.inDoubt = p.inDoubt
		case <-ctx.Done():
			history.inDoubt = !s.creates.withdraw(queue, p)
		}
	}
	var response v1.CreateResponse
	err := s.transport.resume(ctx, post(queuePath(queue)+"/tasks", task), &response, start, history)
	return readCreated(&response), err
}

func (c *coalescer) add(t *transport, queue string, task *v1.NewTask) *pendingCreate {
	p := &pendingCreate{task: task, done: make(chan struct{})}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiting == nil {
		c.waiting = map[string][]*pendingCreate{}
	}
	waiting, isSending := c.waiting[queue]
	c.waiting[queue] = append(waiting, p)
	if !isSending {
		go c.sendAll(t, queue)
	}
	return p
}

// withdraw reports whether the create had not been sent yet.
func (c *coalescer) withdraw(queue string, p *pendingCreate) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.Index(c.waiting[queue], p)
	if i >= 0 {
		c.waiting[queue] = slices.Delete(c.waiting[queue], i, i+1)
	}
	return i >= 0
}

// take removes the next batch, or all that is waiting. Once there is nothing, the sender must exit.
func (c *coalescer) take(queue string, all bool) []*pendingCreate {
	c.mu.Lock()
	defer c.mu.Unlock()
	waiting := c.waiting[queue]
	n := batchLen(waiting, func(p **pendingCreate) int { return len((*p).task.Payload) })
	if all || n == 0 {
		delete(c.waiting, queue)
		return waiting
	}
	c.waiting[queue] = slices.Clone(waiting[n:])
	return waiting[:n]
}

func (c *coalescer) sendAll(t *transport, queue string) {
	for batch := c.take(queue, false); len(batch) > 0; batch = c.take(queue, false) {
		if !sendCreates(t, queue, batch) {
			// The others would spend their timeout waiting for attempts that are not their own.
			for _, p := range c.take(queue, true) {
				close(p.done)
			}
			return
		}
	}
}

// sendCreates reports whether the store accepted the batch.
func sendCreates(t *transport, queue string, batch []*pendingCreate) bool {
	r := createBatchRequest(queue, readAll(batch, func(p **pendingCreate) v1.NewTask { return *(*p).task }))
	var response v1.CreateBatchResponse
	f := &failure{}
	body, err := json.Marshal(r.body)
	ctx, limit := context.Background(), min(r.attemptTimeout(body, attempts{}), t.timeout/4)
	if err == nil && len(body) <= maxRequestBytes && t.lanes.calls.acquire(ctx, time.Now().Add(limit)) {
		f = t.attempt(ctx, limit, r.method, r.path, body, &response)
		t.lanes.calls.release()
	}
	accepted := f == nil && len(response.Results) == len(batch)
	for i, p := range batch {
		if accepted {
			p.created = response.Results[i].Created
		} else {
			p.inDoubt = f == nil || f.inDoubt
		}
		close(p.done)
	}
	return accepted
}
