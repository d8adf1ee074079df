package taskstore

import (
	"context"
	"iter"
	"math"
	"net/http"
	"net/url"

	v1 "taskstore.dev/go/internal/v1"
)

func queuePath(queue string) string { return "/queues/" + escape(queue) }

// Queue returns a queue's settings and task counts. One that does not exist is reported as empty.
func (s *Store) Queue(ctx context.Context, queue string) (QueueInfo, error) {
	return s.fetch(ctx, get(queuePath(queue), nil), readQueueInfo)
}

// Stats returns a queue's task counts.
func (s *Store) Stats(ctx context.Context, queue string) (QueueStats, error) {
	return s.fetch(ctx, get(queuePath(queue)+"/stats", nil), readQueueStats)
}

// Queues lists the queues with this name prefix, sorted by name. An error ends the sequence.
func (s *Store) Queues(ctx context.Context, prefix string) iter.Seq2[ListedQueue, error] {
	query := url.Values{"prefix": {prefix}}
	return s.paginate(ctx, "/queues", query, func(page *v1.ListQueuesResponse) ([]ListedQueue, string) {
		return readAll(page.Queues, readListedQueue), page.NextPageToken
	})
}

// ConfigureQueue changes some of a queue's settings atomically, and keeps the others.
func (s *Store) ConfigureQueue(ctx context.Context, queue string, update QueueUpdate) (QueueInfo, error) {
	settings, err := update.wire()
	if err != nil {
		return QueueInfo{}, err
	}
	return s.fetch(ctx, request{method: http.MethodPatch, path: queuePath(queue), body: settings}, readQueueInfo)
}

// Pause stops the delivery of a queue's tasks. Running tasks continue, and new ones are accepted.
func (s *Store) Pause(ctx context.Context, queue string) (QueueInfo, error) {
	return s.fetch(ctx, post(queuePath(queue)+":pause", struct{}{}), readQueueInfo)
}

// Resume resumes a paused queue.
func (s *Store) Resume(ctx context.Context, queue string) (QueueInfo, error) {
	return s.fetch(ctx, post(queuePath(queue)+":resume", struct{}{}), readQueueInfo)
}

// DeleteQueueOptions say what [Store.DeleteQueue] may delete.
type DeleteQueueOptions struct {
	// WithTasks also deletes unfinished tasks. Otherwise a queue that has any is rejected with WRONG_STATE.
	WithTasks bool
	// Force, with WithTasks, deletes steps as [ActionForceDelete] does.
	Force bool
}

// DeleteQueue deletes a queue with its settings and finished tasks. A large queue takes several requests, and fails
// with WRONG_STATE if it stops shrinking.
func (s *Store) DeleteQueue(ctx context.Context, queue string, options DeleteQueueOptions) error {
	r := request{method: http.MethodDelete, path: queuePath(queue), query: url.Values{}}
	for name, isSet := range map[string]bool{"with_tasks": options.WithTasks, "force": options.Force} {
		if isSet {
			r.query.Set(name, "true")
		}
	}
	for previous := uint64(math.MaxUint64); ; {
		info, err := s.fetch(ctx, r, readQueueInfo)
		if err != nil {
			return err
		}
		n := info.Stats
		left := n.Pending + n.Scheduled + n.Available + n.Running + n.Retryable + n.Completed + n.Discarded + n.Cancelled
		// The store clears the settings last, so they can outlive the last task.
		if left == 0 && !info.Paused && info.Settings == (QueueConfig{}) {
			return nil
		}
		if left >= previous {
			return errorf("WRONG_STATE", "queue %s was not deleted, and has %d tasks; stop its producers", queue, left)
		}
		previous = left
	}
}
