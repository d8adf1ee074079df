package taskstore

// A client cannot tell a dead member from a slow one. So it resends a small request early, but keeps the overdue attempt
// open, and falls back on its response.

import (
	"context"
	"net/http"
	"net/http/httptrace"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

const (
	// How long one attempt may take before failing over, in addition to its long-poll time.
	attemptTimeout = 5 * time.Second
	// When a small request is resent. By then a frozen leader has a successor.
	shortAttemptTimeout = 2 * time.Second
	// How long there are no short attempts after a late response.
	slowStorePeriod   = time.Minute
	smallRequestBytes = 64 << 10
)

// The calls that need only one commit or lookup. Bulk actions and searches can take seconds.
var smallPosts = []string{
	"/tasks", ":batch", ":claim", ":extend", ":complete", ":fail", ":release", ":settle", ":write", "/records:get",
}

// isSmall reports whether it is a small write or a single read, which a healthy store serves at once.
func (r *request) isSmall(body []byte) bool {
	if r.wait != 0 || len(body) >= smallRequestBytes {
		return false
	}
	if r.method == http.MethodGet {
		return strings.HasPrefix(r.path, taskPath(""))
	}
	matches := func(suffix string) bool { return strings.HasSuffix(r.path, suffix) }
	return r.method == http.MethodPost && slices.ContainsFunc(smallPosts, matches)
}

// timeouts limit one attempt.
type timeouts struct {
	failOver time.Duration
	// If this is longer, the attempt is overdue in between.
	close time.Duration
}

// timeouts returns the limits for the next attempt of a call that has this much time left.
func (c *cluster) timeouts(isSmall bool, history attempts, wait, maxTimeout, left time.Duration) timeouts {
	timeout := attemptTimeout
	// Behind one address, the second attempt can reach the same member.
	isEarly := history.count == 0 || history.count == 1 && len(c.members) == 1
	if isSmall && isEarly && !c.slow.isActive() {
		timeout = shortAttemptTimeout
	}
	limits := timeouts{failOver: min(min(timeout, maxTimeout)+wait, left)}
	if isSmall {
		limits.close = min(attemptTimeout, left)
	}
	return limits
}

// A period is a span of time that concurrent calls start and check.
type period struct{ end atomic.Pointer[time.Time] }

func (p *period) isActive() bool {
	end := p.end.Load()
	return end != nil && time.Now().Before(*end)
}

func (p *period) start(d time.Duration) {
	p.end.Store(new(time.Now().Add(d)))
}

// A flight is an attempt in progress.
type flight struct {
	trace     httptrace.ClientTrace
	connected atomic.Bool
	// Whether it has a response that would not be retried.
	responded atomic.Bool

	// Once its timer has fired, the fields below are valid after this.
	timedOut   sync.WaitGroup
	wasOverdue bool
	// The outcome of the resend.
	resent any
	err    error
}

// A resender continues a call whose attempt is overdue, and returns its response or error. It runs on the timer's
// goroutine, while the caller's keeps waiting for the attempt. So a prompt response needs no goroutine.
type resender func(overdue *flight, f *failure) (any, error)

// attempt sends a request once. The failure is nil on success. If the attempt was overdue, its resend has ended too.
func (t *transport) attempt(
	ctx context.Context, limits timeouts, method, path string, body []byte, out any, resend resender,
) (*flight, *failure) {
	a, current := &flight{}, t.current.Load()
	limited, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	a.timedOut.Add(1)
	timer := time.AfterFunc(limits.failOver, func() {
		defer a.timedOut.Done()
		timeOut := func() { cancel(context.DeadlineExceeded) }
		// An attempt without a connection must not be sent later, because it counts as having had no effect.
		if a.wasOverdue = limits.close > limits.failOver && a.connected.Load(); !a.wasOverdue {
			timeOut()
			return
		}
		time.AfterFunc(limits.close-limits.failOver, timeOut)
		t.failOver(current)
		a.resent, a.err = resend(a, noResponse(t.members[current].url, context.DeadlineExceeded, true))
		if !needsLateResponse(a.resent, a.err) {
			timeOut()
		}
	})
	f := t.exchange(limited, a, int(current), method, path, body, out)
	if !timer.Stop() {
		if f == nil || f.remedy == giveUp {
			a.responded.Store(true)
			t.slow.start(slowStorePeriod)
		}
		// A resend that is still in flight could overtake the next call.
		a.timedOut.Wait()
	}
	if f == nil {
		if isFromUnhealthyMember(out) {
			t.leave(current)
		}
		return a, nil
	}
	f.member, f.requestBytes = int(current), len(body)
	// A call fails on a member that is too old, but the next call may find one that has been upgraded.
	if (f.remedy == failOver || f.remedy == failOverOnce || f.err.storeTooOld) && ctx.Err() == nil && !a.wasOverdue {
		t.failOver(current)
	}
	return a, f
}

// outcome combines an overdue attempt, which has ended with out or f, with its resend. It leaves the response in out.
func (a *flight) outcome(r *request, out any, f *failure) error {
	switch {
	case a.err == nil:
		if f == nil {
			keepNewTasks(a.resent, out)
		}
		reflect.ValueOf(out).Elem().Set(reflect.ValueOf(a.resent).Elem())
		return nil
	case f == nil:
		if batch, ok := out.(*v1.CreateBatchResponse); ok {
			markOutcomesUnknown(batch)
		}
		return nil
	case f.remedy == giveUp && isTransient(a.err):
		return (&attempts{last: f, inDoubt: !r.readOnly}).err(nil)
	}
	return a.err
}

// needsLateResponse reports whether the outcome of a resend is worth less than what an overdue attempt may still get.
func needsLateResponse(response any, err error) bool {
	if err != nil {
		return isTransient(err)
	}
	// The overdue attempt may have created the task that its resend found.
	return slices.ContainsFunc(createdTasks(response), func(task *v1.CreateResponse) bool {
		return task != nil && task.Existed
	})
}

// keepNewTasks reports a task as new if the late response to the same request does.
func keepNewTasks(response, late any) {
	tasks, firsts := createdTasks(response), createdTasks(late)
	for i := range min(len(tasks), len(firsts)) {
		if tasks[i] != nil && firsts[i] != nil && !firsts[i].Existed {
			*tasks[i] = *firsts[i]
		}
	}
}

// createdTasks returns the result for each task of a create, which is nil if it was rejected.
func createdTasks(response any) []*v1.CreateResponse {
	switch response := response.(type) {
	case *v1.CreateResponse:
		return []*v1.CreateResponse{response}
	case *v1.CreateBatchResponse:
		return readAll(response.Results, func(item *v1.CreateResult) *v1.CreateResponse { return item.Created })
	}
	return nil
}
