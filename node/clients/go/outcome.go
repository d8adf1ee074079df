package taskstore

import (
	"errors"
	"fmt"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

// The store keeps no more of an error message.
const maxErrorBytes = 4096

// Discard returns an error that dead-letters the task without further attempts.
func Discard(err error) error { return &failError{err: err, discard: true} }

// RetryAfter returns an error that fails the attempt, and replaces the queue's backoff with this delay.
func RetryAfter(err error, delay time.Duration) error {
	return &failError{err: err, retryAfter: new(v1.Duration(max(delay, 0)))}
}

// Release returns an error that puts the task back into its queue after the delay, without using an attempt (a snooze).
func Release(delay time.Duration) error { return releaseError{delay: max(delay, 0)} }

// ReleaseAndPauseGroup is like [Release], and also pauses the task's group for the delay, for example after a 429.
func ReleaseAndPauseGroup(delay time.Duration) error {
	return releaseError{delay: max(delay, 0), pauseGroup: true}
}

type failError struct {
	err        error
	retryAfter *v1.Duration
	discard    bool
}

func (e *failError) Error() string {
	if e.err == nil {
		return "failed"
	}
	return e.err.Error()
}

func (e *failError) Unwrap() error { return e.err }

type releaseError struct {
	delay                 time.Duration
	pauseGroup, unhandled bool
}

func (e releaseError) Error() string { return "released for " + e.delay.String() }

// completion returns the settle for a result.
func completion(lease v1.Lease, result any) (v1.Settle, error) {
	data, _, err := encode(result)
	if err != nil {
		return v1.Settle{}, fmt.Errorf("taskstore: encode the result: %w", err)
	}
	if limit := v1.CompleteResultBytesMax; len(data) > limit {
		return v1.Settle{}, errorf("TOO_LARGE", "the result has %d bytes, but the limit is %d", len(data), limit)
	}
	return v1.Settle{Complete: &v1.CompleteRequest{Lease: lease, Result: data}}, nil
}

// incompletion returns the settle for an error.
func incompletion(lease v1.Lease, err error) v1.Settle {
	failure, release := directives(err)
	if failure == nil && release != nil {
		return v1.Settle{Release: &v1.ReleaseRequest{
			Lease: lease, DelayMs: v1.Duration(release.delay), PauseGroup: release.pauseGroup, Unhandled: release.unhandled,
		}}
	}
	fail := &v1.FailRequest{Lease: lease, Error: truncate(err.Error(), maxErrorBytes)}
	if failure != nil {
		fail.RetryAfterMs, fail.Discard = failure.retryAfter, failure.discard
	}
	return v1.Settle{Fail: fail}
}

// directives returns the failure and the release that an error asks for, if any. A wrapper overrides what it wraps.
// Among joined errors, whatever their order, a discard wins over a retry, and a longer delay over a shorter one.
func directives(err error) (failure *failError, release *releaseError) {
	switch err := err.(type) {
	case *failError:
		return err, nil
	case releaseError:
		return nil, &err
	case interface {
		error
		As(any) bool
	}:
		// Some libraries' joined errors show their parts only this way.
		failure, _ = errors.AsType[*failError](err)
		if found, ok := errors.AsType[releaseError](err); ok {
			release = &found
		}
	case interface{ Unwrap() error }:
		return directives(err.Unwrap())
	case interface{ Unwrap() []error }:
		for _, part := range err.Unwrap() {
			f, r := directives(part)
			if failure == nil || f != nil && f.outranks(failure) {
				failure = f
			}
			if release == nil {
				release = r
			} else if r != nil {
				release.delay, release.pauseGroup = max(release.delay, r.delay), release.pauseGroup || r.pauseGroup
			}
		}
	}
	return failure, release
}

func (e *failError) outranks(other *failError) bool {
	return !other.discard && (e.discard || orZero(e.retryAfter) > orZero(other.retryAfter))
}

func settleSize(settle *v1.Settle) int {
	switch {
	case settle.Complete != nil:
		return len(settle.Complete.Result)
	case settle.Fail != nil:
		return len(settle.Fail.Error)
	case settle.Extend != nil:
		return len(settle.Extend.Progress)
	}
	return 0
}
