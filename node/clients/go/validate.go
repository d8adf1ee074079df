package taskstore

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	v1 "taskstore.dev/go/internal/v1"
)

// Limits of the store that have no generated constant.
const (
	maxIDBytes      = 128
	maxDetailsBytes = 4096
	minLease        = 100 * time.Millisecond
	minTimeMs       = 100_000_000_000
)

const maxDelay = v1.NewTaskDelayMsMax * time.Millisecond

var namePattern = regexp.MustCompile(`^\w[\w.-]{0,62}$`)

func invalid(format string, args ...any) error {
	return storeError("INVALID_FIELD", fmt.Sprintf(format, args...))
}

// validate checks a task where the store cannot: in the outbox, and in a [Recorder].
func validate(queue string, t *v1.NewTask) error {
	const maxLease = v1.NewTaskLeaseMsMax * time.Millisecond
	lease, notBefore, expires := time.Duration(t.LeaseMs), startTime(t), time.Time(t.ExpiresMs)
	labels := strings.Join(t.Labels, "")
	switch {
	case !namePattern.MatchString(queue):
		return invalid("queue must be 1 to 63 characters from A-Z a-z 0-9 _ . -, not starting with . or -")
	case t.ID == "." || t.ID == "..":
		return invalid("id must not be '.' or '..'")
	case len(t.Payload) > v1.NewTaskPayloadBytesMax:
		return errorf("TOO_LARGE", "payload must be at most %d bytes, got %d", v1.NewTaskPayloadBytesMax, len(t.Payload))
	case len(t.Labels) > v1.NewTaskLabelsMax:
		return errorf("TOO_LARGE", "labels must have at most %d items, got %d", v1.NewTaskLabelsMax, len(t.Labels))
	case slices.Contains(t.Labels, "") || strings.Contains(labels, ","):
		return invalid("labels must not be empty strings or contain commas")
	case len(labels)+len(t.Traceparent)+len(t.Tracestate) > maxDetailsBytes:
		return errorf("TOO_LARGE", "labels, traceparent and tracestate together must be at most %d bytes", maxDetailsBytes)
	case lease != 0 && (lease < minLease || lease > maxLease):
		return invalid("lease_ms must be %v to %v, or 0 for the default, got %v", minLease, maxLease, lease)
	case t.TimeoutMs < 0:
		return invalid("timeout_ms must not be negative")
	case t.DelayMs != 0 && !t.NotBeforeMs.IsZero():
		return invalid("delay_ms cannot be combined with not_before_ms")
	case time.Duration(t.DelayMs) > maxDelay:
		return invalid("delay_ms must be at most %v, got %v", maxDelay, time.Duration(t.DelayMs))
	case !expires.IsZero() && expires.Before(notBefore) && t.DelayMs != 0:
		return invalid("expires_ms must not be before delay_ms")
	case !expires.IsZero() && expires.Before(notBefore):
		return invalid("expires_ms must not be before not_before_ms")
	case t.Cleanup && t.NeedsSuccess:
		return invalid("cleanup must not be combined with needs_success")
	case t.UniqueKey == "" && (t.UniqueRunning || t.Replace):
		return invalid("unique_key is required with unique_running or Replace")
	}
	_, encodingErr := marshalMessage(t)
	return cmp.Or(
		encodingErr,
		checkText("id", maxIDBytes, t.ID),
		checkText("kind", v1.NewTaskKindBytesMax, t.Kind),
		checkText("content_type", v1.NewTaskContentTypeBytesMax, t.ContentType),
		checkText("unique_key", v1.NewTaskUniqueKeyBytesMax, t.UniqueKey),
		checkText("group", v1.NewTaskGroupBytesMax, t.Group),
		checkText("labels", v1.NewTaskLabelsBytesMax, t.Labels...),
		checkRange("priority", v1.NewTaskPriorityMax, t.Priority),
		checkRange("max_attempts", v1.NewTaskAttemptsMax, t.MaxAttempts),
		checkTime("not_before_ms", notBefore),
		checkTime("expires_ms", expires),
	)
}

// startTime returns the time until which a task would be delayed if it were created now, or the zero time.
func startTime(t *v1.NewTask) time.Time {
	if t.DelayMs != 0 {
		return time.Now().Add(time.Duration(t.DelayMs))
	}
	return time.Time(t.NotBeforeMs)
}

func checkText(field string, limit int, texts ...string) error {
	for _, text := range texts {
		if len(text) > limit || strings.ContainsFunc(text, unicode.IsControl) {
			return invalid("%s must be at most %d bytes, without control characters", field, limit)
		}
	}
	return nil
}

func checkRange(field string, limit, value int) error {
	if value < 0 || value > limit {
		return invalid("%s must be 0 to %d, got %d", field, limit, value)
	}
	return nil
}

func checkTime(field string, t time.Time) error {
	if !t.IsZero() && (t.UnixMilli() < minTimeMs || time.Until(t) > maxDelay) {
		return invalid("%s must be between March 1973 and 3650 days from now, got %v", field, t)
	}
	return nil
}
