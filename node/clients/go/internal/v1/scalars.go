// Package v1 has the JSON form of the store's messages.
package v1

import (
	"bytes"
	"math"
	"strconv"
	"time"
)

// Duration is a number of milliseconds in JSON.
type Duration time.Duration

// MarshalJSON rounds away from zero, because 0 selects a default. The store rejects a negative value.
func (d Duration) MarshalJSON() ([]byte, error) {
	ms := time.Duration(d).Milliseconds()
	switch rest := time.Duration(d) % time.Millisecond; {
	case rest > 0:
		ms++
	case rest < 0:
		ms--
	}
	return strconv.AppendInt(nil, ms, 10), nil
}

func (d *Duration) UnmarshalJSON(data []byte) error {
	ms, err := parseMillis(data, math.MaxInt64/uint64(time.Millisecond))
	*d = Duration(time.Duration(ms) * time.Millisecond)
	return err
}

// Time is Unix time in milliseconds in JSON, where 0 stands for the zero time.
type Time time.Time

func (t Time) IsZero() bool { return time.Time(t).IsZero() }

func (t Time) MarshalJSON() ([]byte, error) {
	return strconv.AppendInt(nil, time.Time(t).UnixMilli(), 10), nil
}

func (t *Time) UnmarshalJSON(data []byte) error {
	ms, err := parseMillis(data, math.MaxInt64)
	if ms != 0 {
		*t = Time(time.UnixMilli(ms))
	}
	return err
}

// parseMillis saturates, so that one task with an absurd value does not fail a whole response.
func parseMillis(data []byte, limit uint64) (int64, error) {
	if string(data) == "null" {
		return 0, nil
	}
	ms, err := strconv.ParseUint(string(data), 10, 64)
	return int64(min(ms, limit)), err
}

// Enum is the name of an enum value. A member sends the number of a value that it does not know.
type Enum string

func (e *Enum) UnmarshalJSON(data []byte) error {
	*e = Enum(bytes.Trim(data, `"`))
	return nil
}
