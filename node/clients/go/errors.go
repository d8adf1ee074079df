package taskstore

import (
	"cmp"
	"errors"
	"fmt"

	v1 "taskstore.dev/go/internal/v1"
)

// The classes of an [Error], for use with [errors.Is].
var (
	// ErrUnavailable means that no member could serve the request in time. It had no effect.
	ErrUnavailable = errors.New("taskstore: unavailable")
	// ErrOutcomeUnknown means that the request may have taken effect. Repeat it with the same ids.
	ErrOutcomeUnknown = errors.New("taskstore: outcome unknown")
	// ErrLeaseLost means that a lease has expired or was revoked. It is also the [context.Cause] of a handler or lock
	// whose lease is lost.
	ErrLeaseLost = errors.New("taskstore: lease lost")
	// ErrNotFound means that the task, schedule or record does not exist.
	ErrNotFound = errors.New("taskstore: not found")
	// ErrDuplicate means that a task with this id but different content exists.
	ErrDuplicate = errors.New("taskstore: duplicate")
	// ErrConflict means that a record has changed or has another lease holder, or that a counter is at its maximum.
	ErrConflict = errors.New("taskstore: conflict")
	// ErrNotAllowed means that authentication or authorization failed. The request had no effect.
	ErrNotAllowed = errors.New("taskstore: not allowed")
	// ErrFull means that a write was rejected because the queue, the store or its disk is full.
	ErrFull = errors.New("taskstore: full")
	// ErrInvalid means that the request is malformed or too large.
	ErrInvalid = errors.New("taskstore: invalid request")
)

var classes = map[string]error{
	"DISK_HIGH_WATER":    ErrFull,
	"DUPLICATE":          ErrDuplicate,
	"INVALID_FIELD":      ErrInvalid,
	"LEASE_HELD":         ErrConflict,
	"LEASE_LOST":         ErrLeaseLost,
	"NOT_ALLOWED":        ErrNotAllowed,
	"NOT_READY":          ErrUnavailable,
	"NO_LEADER":          ErrUnavailable,
	"OUTCOME_UNKNOWN":    ErrOutcomeUnknown,
	"QUEUE_FULL":         ErrFull,
	"QUOTA":              ErrUnavailable,
	"RECORD_NOT_FOUND":   ErrNotFound,
	"REVISION_MISMATCH":  ErrConflict,
	"SCHEDULE_NOT_FOUND": ErrNotFound,
	"TASK_NOT_FOUND":     ErrNotFound,
	"TOKEN_EXPIRED":      ErrNotAllowed,
	"TOKEN_INVALID":      ErrNotAllowed,
	"TOKEN_MISSING":      ErrNotAllowed,
	"TOO_LARGE":          ErrInvalid,
	"UNREACHABLE":        ErrUnavailable,
	"WRONG_INCARNATION":  ErrUnavailable,
}

// Error reports that a request was rejected or got no response.
type Error struct {
	// Reason is a code from the store's error table, such as QUEUE_FULL, or UNREACHABLE if no member responded.
	Reason string
	// Detail is the message.
	Detail string
	// Facts name the field, limit or id concerned.
	Facts map[string]any
	// Found has the conflicting records of an [ErrConflict], if they exist.
	Found []Record

	cause error
	// Whether the member does not know this client's version of the API.
	storeTooOld bool
}

func errorf(reason, format string, args ...any) *Error {
	return &Error{Reason: reason, Detail: fmt.Sprintf(format, args...)}
}

func itemError(item *v1.ItemError) error {
	if item == nil {
		return nil
	}
	err := storeError(item.Reason, item.Message)
	if item.Cancelled {
		err.Facts = map[string]any{"cancelled": "true"}
	}
	return err
}

func invalid(format string, args ...any) error {
	return storeError("INVALID_FIELD", fmt.Sprintf(format, args...))
}

func (e *Error) Error() string { return "taskstore: " + e.Reason + ": " + e.Detail }

// Is reports whether the error belongs to a class such as [ErrNotFound].
func (e *Error) Is(target error) bool { return classes[e.Reason] == target }

// Unwrap returns the context's error, if the call ended with its context.
func (e *Error) Unwrap() error { return e.cause }

func hasReason(err error, reason string) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Reason == reason
}

// isTransient reports whether the same request may succeed later.
func isTransient(err error) bool {
	return errors.Is(err, ErrUnavailable) || errors.Is(err, ErrOutcomeUnknown)
}

// isWorthRepeating is isTransient for a worker, which also waits for a member that is too old to be upgraded.
func isWorthRepeating(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.storeTooOld || isTransient(err)
}

// isLeaseLost reports whether someone else may hold the lease now.
func isLeaseLost(err error) bool {
	return errors.Is(err, ErrLeaseLost) || errors.Is(err, ErrNotFound)
}

// isCancelledStep reports whether the store has renewed a lease only to wait for a cancelled step's handler.
func isCancelledStep(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Facts["cancelled"] != nil
}

// BatchError reports that some items of a batch were rejected. The others succeeded.
type BatchError struct {
	// Errors has one entry per item, which is nil if the item succeeded.
	Errors []error
}

// batchError returns nil if all items succeeded.
func batchError(errs []error) error {
	if cmp.Or(errs...) == nil {
		return nil
	}
	return &BatchError{errs}
}

func (e *BatchError) Error() string {
	rejected := e.Unwrap()
	return fmt.Sprintf("%v (%d of %d items were rejected)", cmp.Or(rejected...), len(rejected), len(e.Errors))
}

// Unwrap returns the errors of the rejected items.
func (e *BatchError) Unwrap() (rejected []error) {
	for _, err := range e.Errors {
		if err != nil {
			rejected = append(rejected, err)
		}
	}
	return rejected
}

// TaskFailedError reports that a task has no result, because it was discarded (dead-lettered) or cancelled.
type TaskFailedError struct {
	Task TaskInfo
}

func (e *TaskFailedError) Error() string {
	return fmt.Sprintf("taskstore: task %s is %s: %s", e.Task.ID, e.Task.State, cmp.Or(e.Task.Error, "no error text"))
}
