// Driver connects the Go client to the conformance suite, whose README describes the protocol.
package main

import (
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
	Action, Name, Key, Prefix, Value, Group   string
	Payload, Result                           data
	Tasks                                     []command
	Scripts                                   map[string]script
	Queues                                    []string
	Steps                                     []node
	Typed, Overridden                         bool
	Priority, Concurrency                     int

	AnyMember  bool   `json:"any_member"`
	ByKind     bool   `json:"by_kind"`
	ExistOK    bool   `json:"exist_ok"`
	StartsMax  int    `json:"starts_max"`
	TasksMax   int    `json:"tasks_max"`
	RunningMax int    `json:"running_max"`
	Revision   uint64 `json:",string"`
	By         int64  `json:",string"`
	Delay      millis `json:"delay_ms"`
	Wait       millis `json:"wait_ms"`
	Lease      millis `json:"lease_ms"`
	Every      millis `json:"every_ms"`
	Timeout    millis `json:"timeout_ms"`
	Grace      millis `json:"grace_ms"`
}

type millis int64

func (m millis) duration() time.Duration { return time.Duration(m) * time.Millisecond }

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
	if e := (*taskstore.Error)(nil); errors.As(err, &e) {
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
		running.Add(1)
		go func() {
			defer running.Done()
			if value, err := d.call(ctx, c); err != nil {
				d.emit("response", object{"n": c.N, "error": object{"reason": reason(err), "message": err.Error()}})
			} else {
				d.emit("response", object{"n": c.N, "value": value})
			}
		}()
	}
}
