package taskstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

// Transaction changes records and tasks atomically.
type Transaction struct {
	// When has the conditions, which must all hold.
	When []Condition
	// Effects are the changes. No two may concern the same record or task.
	Effects []Effect
	// Wait is how long the store may wait until the transaction can commit. At most a minute.
	Wait time.Duration
	// ID is the idempotency key: within three minutes, a transaction with the same id is applied only once. Defaults to
	// a new one.
	ID string
}

// Written is the result of a transaction.
type Written struct {
	// Revision of everything that was changed, and the token of each lease that was acquired.
	Revision uint64
	// Added has the new value of each [Add].
	Added []int64
}

// Condition is an [Unchanged] record, or a lease that is still held (see [Leased]).
type Condition interface{ condition() v1.Condition }

// Unchanged is the condition of a compare-and-swap: the record has this revision, or does not exist if it is 0.
type Unchanged struct {
	Key      string
	Revision uint64
}

// Lease is a lease on a record. Only its holder can change the record, by passing it as a [Condition].
type Lease struct {
	Key string
	// Token is a fencing token: it increases with every holder.
	Token uint64
}

func (l Lease) lease() v1.Lease { return v1.Lease{Key: l.Key, LeaseToken: l.Token} }

func (u Unchanged) condition() v1.Condition {
	return v1.Condition{Record: &v1.RecordIs{Key: u.Key, Revision: u.Revision}}
}
func (l Lease) condition() v1.Condition    { return held(l.lease()) }
func (t TaskInfo) condition() v1.Condition { return held(t.lease()) }
func held(lease v1.Lease) v1.Condition     { return v1.Condition{Lease: &lease} }

// Effect is a [Put], [Delete], [Add], [Acquire], [Settle], [Extend] or [Queue.CreateEffect].
type Effect interface {
	effect(ctx context.Context, s *Store) (v1.Effect, error)
}

// Put sets a record's value: a []byte as it is, and anything else as JSON.
type Put struct {
	Key   string
	Value any
	// TTL is the time until the record expires, which counts as at least a millisecond. Nil means never.
	TTL *time.Duration
}

// Delete deletes a record, if it exists.
type Delete struct {
	Key string
}

// Add adds to a counter. A missing record counts as 0.
type Add struct {
	Key string
	By  int64
	// Max makes the transaction conflict if the sum would exceed it.
	Max *int64
	// TTL is as in [Put], and is measured from the first add.
	TTL *time.Duration
}

// Acquire acquires the lease on a record, which need not exist. [Store.Lock] also renews and releases it.
type Acquire struct {
	Key string
	// Holder is a name, for display only.
	Holder string
	// Lease is the lease duration. Defaults to 30 seconds.
	Lease time.Duration
	// Ephemeral deletes the record when the lease ends.
	Ephemeral bool
}

type createEffect struct {
	queue   string
	payload any
	options Options
}

func (p Put) effect(context.Context, *Store) (v1.Effect, error) {
	value, _, err := encode(p.Value)
	if err != nil {
		err = fmt.Errorf("taskstore: encode the value of record %s: %w", p.Key, err)
	}
	return v1.Effect{Put: &v1.Put{Key: p.Key, Value: value, TTLMs: lifetime(p.TTL)}}, err
}

func (d Delete) effect(context.Context, *Store) (v1.Effect, error) {
	return v1.Effect{Delete: &v1.Delete{Key: d.Key}}, nil
}

func (a Add) effect(context.Context, *Store) (v1.Effect, error) {
	return v1.Effect{Add: &v1.Add{Key: a.Key, By: a.By, Max: a.Max, TTLMs: lifetime(a.TTL)}}, nil
}

func (a Acquire) effect(context.Context, *Store) (v1.Effect, error) {
	acquire := v1.Acquire{Key: a.Key, Holder: a.Holder, LeaseMs: v1.Duration(a.Lease), Ephemeral: a.Ephemeral}
	return v1.Effect{Acquire: &acquire}, nil
}

func (c createEffect) effect(ctx context.Context, s *Store) (v1.Effect, error) {
	task, err := s.newTask(ctx, c.queue, c.payload, c.options, newID)
	return v1.Effect{Create: &v1.CreateTask{Queue: c.queue, Task: &task}}, err
}

func (s Settle) effect(context.Context, *Store) (v1.Effect, error) {
	settle, err := s.settle()
	return v1.Effect{Settle: &settle}, err
}

func (e Extend) effect(context.Context, *Store) (v1.Effect, error) {
	settle, err := e.settle()
	return v1.Effect{Settle: &settle}, err
}

// Write commits a transaction. It returns [ErrConflict] if a record has changed or has another lease holder, or if a
// counter would exceed its maximum, and [ErrLeaseLost] if the lease in a condition has ended. Nothing is changed then.
func (s *Store) Write(ctx context.Context, t Transaction) (Written, error) {
	if slices.Contains(t.When, nil) || slices.Contains(t.Effects, nil) {
		return Written{}, errorf("INVALID_FIELD", "conditions and effects must not be nil")
	}
	body := v1.WriteRequest{RequestID: cmp.Or(t.ID, newID())}
	for _, condition := range t.When {
		body.Conditions = append(body.Conditions, condition.condition())
	}
	for _, effect := range t.Effects {
		encoded, err := effect.effect(ctx, s)
		if err != nil {
			return Written{}, err
		}
		body.Effects = append(body.Effects, encoded)
	}
	r := post("/records:write", &body)
	r.wait, r.waitField, r.fixedID = t.Wait, &body.WaitMs, t.ID != ""
	response, err := s.write(ctx, r)
	if err != nil {
		return Written{}, err
	}
	if !response.Done {
		return Written{}, conflict(body.Conditions, readAll(response.Found, readRecord))
	}
	return Written{response.Revision, response.Added}, nil
}

// conflict explains why a transaction did not commit.
func conflict(conditions []v1.Condition, found []Record) *Error {
	err := errorf("REVISION_MISMATCH", "a record does not exist, or a counter would exceed its maximum")
	for _, record := range found {
		isOurs := func(c v1.Condition) bool { return c.Lease != nil && c.Lease.Key == record.Key }
		hasChanged := func(c v1.Condition) bool {
			return c.Record != nil && c.Record.Key == record.Key && c.Record.Revision != record.Revision
		}
		if slices.ContainsFunc(conditions, hasChanged) {
			err = errorf("REVISION_MISMATCH", "record %s has revision %d", record.Key, record.Revision)
		} else if record.LeaseToken != 0 && !slices.ContainsFunc(conditions, isOurs) {
			err = errorf("LEASE_HELD", "record %s is leased by %s", record.Key, cmp.Or(record.Holder, "another holder"))
		}
	}
	err.Found = found
	return err
}
