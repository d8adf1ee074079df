package taskstore

import (
	"cmp"
	"context"
	"errors"
	"math"
	"os"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

const defaultLockLease = 30 * time.Second

// NoWait makes [Store.Lock] try only once.
const NoWait time.Duration = -1

// LockOptions configure [Store.Lock].
type LockOptions struct {
	// Wait is how long to wait for the lock before returning [ErrConflict]. The default is until the context ends.
	Wait time.Duration
	// Lease is how long the lock outlives a holder that has crashed. Defaults to 30 seconds.
	Lease time.Duration
	// Holder is a name, for display only. Defaults to the host name.
	Holder string
	// Keep keeps the record's value for the next holder. Otherwise the record is deleted on unlock.
	Keep bool
}

// Lock runs fn while holding a distributed lock, which is a lease on the record key. It renews the lease, and releases
// it when fn returns. Pass the lease as a [Condition] to fence writes.
//
// If the lock is lost, or cannot be renewed until a tenth of its lease remains, the context of fn ends and Lock returns
// [ErrLeaseLost] along with the error of fn.
func (s *Store) Lock(ctx context.Context, key string, options LockOptions, fn func(context.Context, Lease) error) (err error) {
	host, _ := os.Hostname()
	l := lock{store: s, duration: cmp.Or(options.Lease, defaultLockLease)}
	acquire := Acquire{Key: key, Holder: cmp.Or(options.Holder, host), Lease: l.duration, Ephemeral: !options.Keep}
	if err := l.acquire(ctx, acquire, cmp.Or(options.Wait, math.MaxInt64)); err != nil {
		return err
	}
	locked, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// The lock protects fn until it returns, even if the caller's context has ended.
	detached := context.WithoutCancel(ctx)
	renewing, stop := context.WithCancel(detached)
	lost := make(chan error, 1)
	go func() {
		err := l.keep(renewing)
		if err != nil {
			cancel(err)
		}
		lost <- err
	}()
	defer func() {
		stop()
		ended := <-lost
		if ended == nil {
			ended = l.release(detached)
		}
		if ended != nil {
			err = errors.Join(ended, err)
		}
	}()
	return fn(locked, l.lease)
}

type lock struct {
	store    *Store
	lease    Lease
	duration time.Duration
	// The lease was granted or renewed no earlier than this.
	renewed time.Time
}

func (l *lock) acquire(ctx context.Context, acquire Acquire, wait time.Duration) error {
	start := time.Now()
	for {
		l.renewed = time.Now()
		left := max(max(wait, 0)-l.renewed.Sub(start), 0)
		written, err := l.store.Write(ctx, Transaction{Effects: []Effect{acquire}, Wait: min(left, maxWait)})
		if errors.Is(err, ErrConflict) && left > maxWait {
			continue
		}
		l.lease = Lease{acquire.Key, written.Revision}
		// The lease started at an unknown point of the long poll.
		for err == nil && time.Since(l.renewed) > l.duration/3 {
			err = l.renew(ctx, 0)
		}
		if !isLeaseLost(err) {
			return err
		}
	}
}

func (l *lock) renew(ctx context.Context, timeout time.Duration) error {
	sent := time.Now()
	r := post(recordPath(l.lease.Key)+":extend", &v1.ExtendRequest{
		LeaseToken: l.lease.Token, LeaseMs: v1.Duration(l.duration),
	})
	r.timeout = timeout
	err := l.store.transport.send(ctx, r, &struct{}{})
	if err == nil {
		l.renewed = sent
	}
	return err
}

// left returns the time until the lock counts as lost.
func (l *lock) left() time.Duration { return l.duration - l.duration/10 - time.Since(l.renewed) }

// keep renews the lease until the context ends. It returns an error if the lock is lost first.
func (l *lock) keep(ctx context.Context) error {
	pause := l.duration/3 - time.Since(l.renewed)
	for sleep(ctx, pause) {
		left := l.left()
		if left <= 0 {
			break
		}
		err := l.renew(ctx, left)
		switch {
		case isLeaseLost(err):
			return errorf("LEASE_LOST", "lock %s was lost", l.lease.Key)
		case err == nil:
			pause = l.duration/3 - time.Since(l.renewed)
		case ctx.Err() == nil:
			l.store.log.Warn("taskstore: failed to renew a lock", "key", l.lease.Key, "error", err)
			pause = min(retryDelay, l.duration/10, l.left())
		}
	}
	if l.left() <= 0 {
		return errorf("LEASE_LOST", "lock %s could not be renewed in time", l.lease.Key)
	}
	return nil
}

// release gives up once the lease has expired anyway.
func (l *lock) release(ctx context.Context) error {
	r := post(recordPath(l.lease.Key)+":release", &v1.ReleaseRecordRequest{LeaseToken: l.lease.Token})
	r.timeout = min(max(l.duration, attemptTimeout), l.store.config.Timeout)
	return l.store.transport.send(ctx, r, &v1.RecordWritten{})
}

func recordPath(key string) string { return "/records/" + escape(key) }
