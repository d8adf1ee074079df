package taskstore

import (
	"context"
	"encoding/json"
	"iter"
	"maps"
	"math"
	"net/http"
	"net/url"

	v1 "taskstore.dev/go/internal/v1"
)

func queuePath(queue string) string { return "/queues/" + escape(queue) }

// Queue returns a queue's settings and task counts. One that does not exist is reported as empty.
func (s *Store) Queue(ctx context.Context, queue string) (QueueInfo, error) {
	return fetch(ctx, s, get(queuePath(queue), nil), readQueueInfo)
}

// Config returns the queue's settings.
func (q QueueInfo) Config() QueueConfig {
	wire := q.Settings.wire()
	return readQueueConfig(&wire)
}

// Stats returns a queue's task counts.
func (s *Store) Stats(ctx context.Context, queue string) (QueueStats, error) {
	return fetch(ctx, s, get(queuePath(queue)+"/stats", nil), readQueueStats)
}

// Queues lists the queues with this name prefix, sorted by name. An error ends the sequence.
func (s *Store) Queues(ctx context.Context, prefix string) iter.Seq2[ListedQueue, error] {
	query := url.Values{"prefix": {prefix}}
	return paginate(ctx, s, "/queues", query, func(page *v1.ListQueuesResponse) ([]ListedQueue, string) {
		return readAll(page.Queues, readListedQueue), page.NextPageToken
	})
}

// ConfigureQueue reads a queue's settings, lets update change them, and writes them back. Settings that are newer than
// this client are kept. It is not atomic: of two concurrent updates, one may undo the other.
func (s *Store) ConfigureQueue(ctx context.Context, queue string, update func(*QueueConfig)) (QueueInfo, error) {
	return s.updateQueue(ctx, queue, func(rules *v1.QueueRules) v1.QueueRules {
		config := readQueueConfig(rules)
		update(&config)
		return config.wire()
	})
}

// SetQueue is [Store.ConfigureQueue] with the earlier names of the settings.
//
// Deprecated: Use [Store.ConfigureQueue].
func (s *Store) SetQueue(ctx context.Context, queue string, update func(*QueueSettings)) (QueueInfo, error) {
	info, err := s.updateQueue(ctx, queue, func(rules *v1.QueueRules) v1.QueueRules {
		settings := readQueueSettings(rules)
		update(&settings)
		return settings.wire()
	})
	return info, inEarlierNames(err)
}

func (s *Store) updateQueue(ctx context.Context, queue string, update func(*v1.QueueRules) v1.QueueRules) (QueueInfo, error) {
	found, err := call[struct{ Rules object }](ctx, s, get(queuePath(queue), nil))
	if err != nil {
		return QueueInfo{}, err
	}
	var before v1.QueueRules
	if err := recode(found.Rules, &before); err != nil {
		return QueueInfo{}, err
	}
	after := update(&before)
	// Zero values are omitted from JSON, so the old values must be removed rather than overwritten.
	var old object
	if err := recode(before, &old); err != nil {
		return QueueInfo{}, err
	}
	maps.DeleteFunc(found.Rules, func(name string, _ json.RawMessage) bool { return old[name] != nil })
	if err := recode(after, &found.Rules); err != nil {
		return QueueInfo{}, err
	}
	return fetch(ctx, s, request{method: http.MethodPut, path: queuePath(queue), body: found.Rules}, readQueueInfo)
}

// An object is a JSON object that keeps the fields which this client does not know.
type object map[string]json.RawMessage

// recode converts a value through its JSON form.
func recode(from, to any) error {
	data, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, to)
}

// Pause stops the delivery of a queue's tasks. Running tasks continue, and new ones are accepted.
func (s *Store) Pause(ctx context.Context, queue string) (QueueInfo, error) {
	return fetch(ctx, s, post(queuePath(queue)+":pause", struct{}{}), readQueueInfo)
}

// Resume resumes a paused queue.
func (s *Store) Resume(ctx context.Context, queue string) (QueueInfo, error) {
	return fetch(ctx, s, post(queuePath(queue)+":resume", struct{}{}), readQueueInfo)
}

// DeleteQueueOptions say what [Store.DeleteQueue] may delete.
type DeleteQueueOptions struct {
	// WithTasks also deletes unfinished tasks. Otherwise a queue that has any is rejected with WRONG_STATE.
	WithTasks bool
}

// DeleteQueue deletes a queue with its settings and finished tasks. A large queue takes several requests, and fails
// with WRONG_STATE if it stops shrinking.
func (s *Store) DeleteQueue(ctx context.Context, queue string, options DeleteQueueOptions) error {
	r := request{method: http.MethodDelete, path: queuePath(queue)}
	if options.WithTasks {
		r.query = url.Values{"with_tasks": {"true"}}
	}
	for previous := uint64(math.MaxUint64); ; {
		info, err := fetch(ctx, s, r, readQueueInfo)
		if err != nil {
			return err
		}
		n := info.Stats
		left := n.Pending + n.Scheduled + n.Available + n.Running + n.Retryable + n.Completed + n.Discarded + n.Cancelled
		// The store clears the settings last, so they can outlive the last task.
		if left == 0 && !info.Paused && info.Config() == (QueueConfig{}) {
			return nil
		}
		if left >= previous {
			return errorf("WRONG_STATE", "queue %s was not deleted, and has %d tasks; stop its producers", queue, left)
		}
		previous = left
	}
}
