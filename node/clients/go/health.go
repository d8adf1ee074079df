package taskstore

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// An idle worker gets a response after each long poll.
const maxSilence = 3 * claimWait

// Health returns nil if the worker is running and, within the last 30 seconds, the store has responded to it or all its
// slots were busy. It does no I/O.
func (w *Worker) Health() error { return w.health.check(time.Now()) }

type health struct {
	runs        atomic.Int64
	confirmedAt atomic.Pointer[time.Time]
}

func (h *health) confirm(now time.Time) { h.confirmedAt.Store(&now) }

func (h *health) check(now time.Time) error {
	switch at := h.confirmedAt.Load(); {
	case h.runs.Load() == 0:
		return errors.New("taskstore: the worker is not running")
	case at == nil:
		return errors.New("taskstore: the store has not responded yet")
	case now.Sub(*at) > maxSilence:
		return fmt.Errorf("taskstore: the store has not responded for %v", now.Sub(*at).Round(time.Second))
	}
	return nil
}
