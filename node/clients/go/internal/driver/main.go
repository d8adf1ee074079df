// Driver connects the Go client to the conformance suite, whose README describes the protocol.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	taskstore "taskstore.dev/go"
)

type object = map[string]any

type command struct {
	N, Target                                 int
	Call, Queue, ID, Kind, As, Message, State string
	Status                                    taskstore.WorkflowStatus
	Action, Name, Key, Prefix, Value          string
	To                                        string
	Payload, Result                           data
	Tasks                                     []command
	Scripts                                   map[string]script
	Queues                                    []string
	Steps                                     []node
	Typed, Overridden, All                    bool
	Concurrency                               int
	Group                                     *string
	Priority                                  *int

	AnyMember      bool `json:"any_member"`
	ByKind         bool `json:"by_kind"`
	Labels         []string
	Force          bool
	ExistOK        bool    `json:"exist_ok"`
	RateLimit      limit   `json:"rate_limit"`
	MaxTasks       int     `json:"max_tasks"`
	MaxConcurrency limit   `json:"max_concurrency"`
	Revision       *uint64 `json:",string"`
	By             int64   `json:",string"`
	Delay          *millis `json:"delay_ms"`
	TTL            *millis `json:"ttl_ms"`
	Wait           millis  `json:"wait_ms"`
	Lease          millis  `json:"lease_ms"`
	Every          *millis `json:"every_ms"`
	Timeout        millis  `json:"timeout_ms"`
	Grace          millis  `json:"grace_ms"`
}

type millis int64

func (m millis) duration() time.Duration { return time.Duration(m) * time.Millisecond }

func (m *millis) optional() *time.Duration {
	if m == nil {
		return nil
	}
	return new(m.duration())
}

func orZero[T any](optional *T) T { return *cmp.Or(optional, new(T)) }

// A limit is absent, null or a number.
type limit struct {
	value  *int
	isNull bool
}

func (l *limit) UnmarshalJSON(text []byte) error {
	l.isNull = string(text) == "null"
	return json.Unmarshal(text, &l.value)
}

// resets returns the limits that are null.
func (c command) resets() (names []taskstore.Setting) {
	if c.MaxConcurrency.isNull {
		names = append(names, taskstore.SettingMaxConcurrency)
	}
	if c.RateLimit.isNull {
		names = append(names, taskstore.SettingRateLimit)
	}
	return names
}

// data is a payload or result.
type data struct {
	JSON  string `json:"json,omitzero"`
	Bytes []byte `json:"bytes,omitzero"`
}

func (d data) value() any {
	if d.JSON == "" {
		return d.Bytes
	}
	return json.RawMessage(d.JSON)
}

func dataOf(value any) data {
	if bytes, ok := value.([]byte); ok {
		return data{Bytes: append([]byte{}, bytes...)}
	}
	if raw, ok := value.(json.RawMessage); ok && raw == nil {
		return data{Bytes: []byte{}}
	}
	text, err := json.Marshal(value)
	if err != nil {
		log.Fatal(err)
	}
	return data{JSON: string(text)}
}

type driver struct {
	store    *taskstore.Store
	recorder *taskstore.Recorder
	worker   atomic.Pointer[taskstore.Worker]
	// Cancel functions by command number, claimed tasks and finish signals by id, and unlock functions by key.
	cancels, claimed, finishes, locks sync.Map

	mu  sync.Mutex
	out *json.Encoder
}

func (d *driver) emit(name string, event object) {
	event["event"] = name
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.out.Encode(event); err != nil {
		log.Fatal(err)
	}
}

func reason(err error) string {
	if e, ok := errors.AsType[*taskstore.Error](err); ok {
		return e.Reason
	}
	if errors.Is(err, context.Canceled) {
		return "ABORTED"
	}
	return ""
}

func main() {
	timeout, err := strconv.Atoi(os.Getenv("DRIVER_DEADLINE_MS"))
	if err != nil {
		log.Fatal("DRIVER_DEADLINE_MS: ", err)
	}
	store, err := taskstore.New(taskstore.Config{Timeout: millis(timeout).duration()})
	if err != nil {
		log.Fatal(err)
	}
	d := &driver{store: store, out: json.NewEncoder(os.Stdout)}
	if os.Getenv("DRIVER_TEST_HELPER") != "" {
		d.recorder = taskstore.NewRecorder(taskstore.Config{})
		d.store = d.recorder.Store
	}
	var running sync.WaitGroup
	defer running.Wait()
	for in := json.NewDecoder(os.Stdin); ; {
		var c command
		if err := in.Decode(&c); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		d.cancels.Store(c.N, cancel)
		running.Go(func() {
			if value, err := d.call(ctx, c); err != nil {
				d.emit("response", object{"n": c.N, "error": object{"reason": reason(err), "message": err.Error()}})
			} else {
				d.emit("response", object{"n": c.N, "value": value})
			}
		})
	}
}
