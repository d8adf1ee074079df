package taskstore

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A coalescer sends concurrent calls with the same key in one request. A call joins only a request that has not been
// sent, which keeps reads linearizable.
//
// A batch is only a fast path, and gets one attempt. Whoever is not served by it continues alone, so errors, retries
// and cancellation are the same as without batching. So do the calls of an overdue batch, which fall back on its late
// response.
type coalescer[Key comparable, Item, Result any] struct {
	// With more concurrent calls than this, the others are batched.
	maxDirect int64
	// batchLen returns how many of the first items fit into one request.
	batchLen func([]Item) int
	// send returns an outcome for each item, unless the whole request fails.
	send func(key Key, items []Item, onOverdue func()) ([]batchOutcome[Result], *failure)

	active atomic.Int64
	mu     sync.Mutex
	// A key has an entry while a goroutine is sending its batches.
	waiting map[Key]*batch[Item, Result]
}

type batch[Item, Result any] struct {
	items   []Item
	callers []chan batchOutcome[Result]
}

// A batchOutcome is what became of one call in a batch.
type batchOutcome[Result any] struct {
	// If nil, the call continues alone.
	result  *Result
	inDoubt bool
	// If the batch is overdue, this receives its final outcome.
	late chan batchOutcome[Result]
}

// history returns the attempts of a write that continues alone.
func (b batchOutcome[Result]) history() attempts {
	if b.inDoubt {
		return attempts{inDoubt: true, count: 1}
	}
	return attempts{}
}

// withLateResult combines the outcome of a call that continued alone with that of its overdue batch.
func (b batchOutcome[Result]) withLateResult(ctx context.Context, deadline time.Time, alone *Result, err error) (*Result, error) {
	if b.late == nil || len(b.late) == 0 && !needsLateResponse(alone, err) {
		return alone, err
	}
	var late batchOutcome[Result]
	select {
	case late = <-b.late:
	default:
		select {
		case late = <-b.late:
		case <-time.After(time.Until(deadline)):
		case <-ctx.Done():
		}
	}
	switch {
	case late.result == nil:
		return alone, err
	case err != nil:
		return late.result, nil
	}
	keepNewTasks(alone, late.result)
	return alone, nil
}

// enter counts a call until it leaves, and reports whether it should join a batch.
func (c *coalescer[Key, Item, Result]) enter() bool { return c.active.Add(1) > c.maxDirect }

func (c *coalescer[Key, Item, Result]) leave() { c.active.Add(-1) }

// join waits for the next batch. That may outlive the context, so the item must share no memory with the caller.
func (c *coalescer[Key, Item, Result]) join(ctx context.Context, key Key, item Item) batchOutcome[Result] {
	if ctx.Err() != nil {
		return batchOutcome[Result]{}
	}
	caller := c.add(key, item)
	select {
	case outcome := <-caller:
		return outcome
	case <-ctx.Done():
		return batchOutcome[Result]{inDoubt: !c.withdraw(key, caller)}
	}
}

func (c *coalescer[Key, Item, Result]) add(key Key, item Item) chan batchOutcome[Result] {
	// An overdue batch sends two outcomes, and the caller may have left.
	caller := make(chan batchOutcome[Result], 2)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiting == nil {
		c.waiting = map[Key]*batch[Item, Result]{}
	}
	b := c.waiting[key]
	if b == nil {
		b = &batch[Item, Result]{}
		c.waiting[key] = b
		go c.sendAll(key)
	}
	b.items, b.callers = append(b.items, item), append(b.callers, caller)
	return caller
}

// withdraw reports whether the call had not been sent yet.
func (c *coalescer[Key, Item, Result]) withdraw(key Key, caller chan batchOutcome[Result]) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := c.waiting[key]
	if b == nil {
		return false
	}
	i := slices.Index(b.callers, caller)
	if i >= 0 {
		b.items, b.callers = slices.Delete(b.items, i, i+1), slices.Delete(b.callers, i, i+1)
	}
	return i >= 0
}

// take removes the next batch, or all that is waiting. Once there is nothing, the sender must exit.
func (c *coalescer[Key, Item, Result]) take(key Key, all bool) batch[Item, Result] {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := c.waiting[key]
	n := c.batchLen(b.items)
	if all || n == 0 {
		delete(c.waiting, key)
		return *b
	}
	taken := batch[Item, Result]{b.items[:n:n], b.callers[:n:n]}
	b.items, b.callers = b.items[n:], b.callers[n:]
	return taken
}

func (c *coalescer[Key, Item, Result]) sendAll(key Key) {
	var b batch[Item, Result]
	isOverdue := false
	onOverdue := func() {
		isOverdue = true
		for _, caller := range b.callers {
			caller <- batchOutcome[Result]{inDoubt: true, late: caller}
		}
		// The others would spend their timeout waiting for attempts that are not their own.
		c.take(key, true).dismiss(false)
	}
	for b = c.take(key, false); len(b.items) > 0; b = c.take(key, false) {
		outcomes, f := c.send(key, b.items, onOverdue)
		if f != nil || len(outcomes) != len(b.items) {
			b.dismiss(f == nil || f.inDoubt)
			if !isOverdue {
				c.take(key, true).dismiss(false)
			}
			return
		}
		for i, caller := range b.callers {
			caller <- outcomes[i]
		}
		if isOverdue {
			return
		}
		// Callers that come straight back join the next batch, instead of waiting behind a small one.
		runtime.Gosched()
	}
}

func (b batch[Item, Result]) dismiss(inDoubt bool) {
	for _, caller := range b.callers {
		caller <- batchOutcome[Result]{inDoubt: inDoubt}
	}
}
