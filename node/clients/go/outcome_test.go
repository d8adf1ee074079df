package taskstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"
)

func TestJoinedErrorsKeepTheirMeaning(t *testing.T) {
	discard, retry, release := Discard(io.EOF), RetryAfter(io.EOF, time.Hour), Release(time.Minute)
	for _, c := range []struct {
		a, b error
		want Outcome[int]
	}{
		{io.EOF, discard, Outcome[int]{Discarded: true}},
		{io.EOF, retry, Outcome[int]{Delay: time.Hour}},
		{context.Canceled, release, Outcome[int]{Released: true, Delay: time.Minute}},
		{retry, discard, Outcome[int]{Discarded: true}},
		{release, discard, Outcome[int]{Discarded: true}},
		{release, retry, Outcome[int]{Delay: time.Hour}},
		{retry, RetryAfter(io.EOF, time.Second), Outcome[int]{Delay: time.Hour}},
		{release, Release(time.Second), Outcome[int]{Released: true, Delay: time.Minute}},
		{release, ReleaseAndPauseGroup(time.Second), Outcome[int]{Released: true, PausedGroup: true, Delay: time.Minute}},
		{io.EOF, multiError{discard}, Outcome[int]{Discarded: true}},
		{io.EOF, multiError{release}, Outcome[int]{Released: true, Delay: time.Minute}},
		// A wrapper overrides what it wraps.
		{nil, Discard(release), Outcome[int]{Discarded: true}},
		{nil, RetryAfter(discard, time.Hour), Outcome[int]{Delay: time.Hour}},
	} {
		for _, joined := range []error{errors.Join(c.a, c.b), errors.Join(c.b, c.a)} {
			c.want.Err = fmt.Errorf("wrapped: %w", joined)
			handle := func(context.Context, *Task[int]) (int, error) { return 0, c.want.Err }
			equal(t, numbers.RunHandler(t.Context(), handle, Task[int]{}), c.want)
		}
	}
}

// A multiError shows its first error only through As, as that of hashicorp/go-multierror does.
type multiError struct{ error }

func (e multiError) As(target any) bool { return errors.As(e.error, target) }
