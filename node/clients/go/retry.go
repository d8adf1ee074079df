package taskstore

import (
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

const (
	minBackoff = 20 * time.Millisecond
	maxBackoff = 500 * time.Millisecond
	// An overloaded member still receives the requests that it rejects, so their backoff grows with their size.
	backoffScaleBytes = 128 << 10
	maxBackoffScale   = 8
)

// A remedy is what may help after a failed attempt.
type remedy int

const (
	giveUp remedy = iota
	retry
	failOver
	// The handshake was refused. Another member may accept it, but the same one will not.
	failOverOnce
	reloadToken
)

// A failure is a failed attempt.
type failure struct {
	err    *Error
	remedy remedy
	// The index of the member that was tried.
	member       int
	requestBytes int
	// Whether the request may have taken effect.
	inDoubt    bool
	retryAfter time.Duration
}

// noResponse classifies a transport error. Nothing was sent unless the attempt got a connection.
func noResponse(url string, err error, connected bool) *failure {
	f := &failure{err: errorf("UNREACHABLE", "%s: %v", url, err), remedy: failOver, inDoubt: connected}
	if isTLSRejection(err) {
		f.remedy, f.inDoubt = failOverOnce, false
	}
	return f
}

// rejection classifies an error response.
func rejection(url string, status int, header http.Header, body []byte) *failure {
	var problem map[string]any
	_ = json.Unmarshal(body, &problem)
	reason, _ := problem["reason"].(string)
	detail, isProblem := problem["detail"].(string)
	if reason == "" || !isProblem {
		// The response is from a proxy, not from a member.
		text := strings.ToValidUTF8(string(body[:min(len(body), 200)]), "")
		f := &failure{err: errorf("UNREACHABLE", "%s returned %d: %s", url, status, text)}
		if status == http.StatusRequestEntityTooLarge {
			f.err.Reason = "TOO_LARGE"
		} else if status >= http.StatusInternalServerError {
			f.remedy, f.inDoubt = failOver, true
		}
		return f
	}
	for _, standard := range []string{"type", "title", "status", "detail", "reason"} {
		delete(problem, standard)
	}
	seconds, _ := strconv.ParseUint(header.Get("Retry-After"), 10, 16)
	f := &failure{err: storeError(reason, detail), retryAfter: time.Duration(seconds) * time.Second}
	f.err.Facts = problem
	switch reason {
	case "NO_LEADER", "NOT_READY", "WRONG_INCARNATION":
		f.remedy = failOver
	case "OUTCOME_UNKNOWN":
		f.remedy, f.inDoubt = retry, true
	case "QUOTA":
		if f.retryAfter > 0 {
			f.remedy = retry
		}
	case "TOKEN_EXPIRED":
		f.remedy = reloadToken
	case "INVALID_FIELD":
		// A store that knows the parameter, but serves another version, says so itself.
		if problem["field"] == v1.VersionParameter && strings.Contains(detail, "is not a parameter") {
			f.err.Detail, f.err.storeTooOld = "the store is older than this client library and must be upgraded", true
		}
	}
	return f
}

// attempts is the history of one call.
type attempts struct {
	last    *failure
	inDoubt bool
	count   int
	overdue []*flight

	warned        bool
	immediate     int
	backoffs      int
	refused       map[int]bool
	tokenReloaded bool
}

// next records a failure, and returns the pause before the next attempt if there should be one. The jitter is in [0, 1).
func (a *attempts) next(f *failure, members int, jitter float64) (pause time.Duration, again bool) {
	a.last, a.inDoubt, a.count = f, a.inDoubt || f.inDoubt, a.count+1
	switch f.remedy {
	case giveUp:
		return 0, false
	case reloadToken:
		// The file may have been rotated since it was read.
		again, a.tokenReloaded = !a.tokenReloaded, true
		return 0, again
	case failOverOnce:
		if a.refused == nil {
			a.refused = map[int]bool{}
		}
		if a.refused[f.member] = true; len(a.refused) == members {
			return 0, false
		}
	}
	// An untried member needs no pause. One address may be a load balancer, so it gets one immediate retry too.
	if f.remedy != retry && a.immediate < max(members-1, 1) {
		a.immediate++
		return 0, true
	}
	backoff := min(minBackoff<<min(a.backoffs, 8), maxBackoff)
	if f.err != nil && f.err.Reason == "QUOTA" {
		backoff *= time.Duration(min(max(f.requestBytes/backoffScaleBytes, 1), maxBackoffScale))
	}
	a.immediate, a.backoffs = 0, a.backoffs+1
	return max(min(f.retryAfter, maxBackoff), time.Duration(float64(backoff)*(0.5+jitter))), true
}

func (a *attempts) hasLateResponse() bool {
	return slices.ContainsFunc(a.overdue, func(overdue *flight) bool { return overdue.responded.Load() })
}

// err returns the error of a call that has ended. The cause is its context's error, if any.
func (a *attempts) err(cause error) error {
	if a.last == nil && !a.inDoubt {
		return cause
	}
	last := *errorf("UNREACHABLE", "%v", cause)
	if a.last != nil {
		last = *a.last.err
	}
	last.cause = cause
	// These errors say that the last attempt did nothing, but not what became of an earlier one. A delayed attempt
	// can arrive once there is room.
	lacksSpace := last.Reason == "DISK_HIGH_WATER" || last.Reason == "QUEUE_FULL"
	if a.inDoubt && (isWorthRepeating(&last) || errors.Is(&last, ErrNotAllowed) || lacksSpace) {
		last.Reason, last.Detail = outcomeUnknown(last.Reason, last.Detail)
	}
	return &last
}

// markOutcomesUnknown does for the tasks of a batch what attempts.err does for a call that is in doubt.
func markOutcomesUnknown(batch *v1.CreateBatchResponse) {
	for _, item := range batch.Results {
		if e := item.Error; e != nil && e.Reason == "QUEUE_FULL" {
			e.Reason, e.Message = outcomeUnknown(e.Reason, e.Message)
		}
	}
}

func outcomeUnknown(lastReason, lastDetail string) (reason, detail string) {
	return "OUTCOME_UNKNOWN", "the request may have taken effect; last error: " + lastReason + ": " + lastDetail
}
