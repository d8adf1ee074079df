package taskstore

// Optional values are pointers, so that an empty or zero value differs from an absent one.

import (
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

func orZero[T any](optional *T) (value T) {
	if optional != nil {
		value = *optional
	}
	return value
}

func unlessZero[T comparable](value T) *T {
	if value == *new(T) {
		return nil
	}
	return &value
}

// filterTime turns the zero time into 0, which the store rejects. JSON would omit it.
func filterTime(t *time.Time) *v1.Time {
	switch {
	case t == nil:
		return nil
	case t.IsZero():
		return new(v1.Time(time.UnixMilli(0)))
	}
	return new(v1.Time(*t))
}

// lifetime returns a TTL or the length of a pause for the API, in which 0 means forever.
func lifetime(duration *time.Duration) v1.Duration {
	if duration == nil {
		return 0
	}
	return v1.Duration(max(*duration, time.Millisecond))
}

// A patch is a JSON merge patch of settings, in which null resets one.
type patch map[Setting]any

func (p patch) set[T any](name Setting, value *T) {
	if value != nil {
		p[name] = *value
	}
}

func (p patch) reset(names []Setting) error {
	for _, name := range names {
		if p[name] != nil {
			return invalid("%s must not be both set and reset", name)
		}
		p[name] = nil
	}
	return nil
}

// groupPatch is the body of a group's update.
type groupPatch struct {
	Group    string `json:"group"`
	Settings patch  `json:"settings"`
}
