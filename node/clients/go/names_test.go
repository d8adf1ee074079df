package taskstore

import (
	"testing"
	"time"
)

func TestErrorsHaveTheNamesAndUnitsOfTheCall(t *testing.T) {
	ctx, s := setUp(t, Config{})
	_, err := numbers.Create(ctx, s, 1, Options{Lease: time.Millisecond})
	contains(t, err, "Lease must be 100ms to 24h0m0s, or 0 for the default, got 1ms")
	_, err = s.Claim(ctx, ClaimOptions{Queues: []string{"q"}, MaxTasks: 1001})
	contains(t, err, "MaxTasks must be 0 to 1000, got 1001")
	_, err = s.ConfigureQueue(ctx, "q", QueueUpdate{BackoffInitial: new(time.Hour), BackoffMax: new(time.Second)})
	contains(t, err, "BackoffInitial must not exceed BackoffMax (1s)")
}
