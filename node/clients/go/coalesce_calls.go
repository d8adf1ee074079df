package taskstore

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"slices"
	"time"
	"unicode/utf8"

	v1 "taskstore.dev/go/internal/v1"
)

const (
	maxDirectCreates     = 4
	maxDirectRecordCalls = 4
	// A larger transaction would hold up the others.
	maxBatchedWriteBytes = 16 << 10
)

// coalescers has the calls that can share a request.
type coalescers struct {
	// By queue.
	creates coalescer[string, v1.NewTask, v1.CreateResponse]
	gets    coalescer[consistency, string, []v1.Record]
	// The items are JSON.
	writes coalescer[struct{}, []byte, v1.WriteResponse]
}

func (s *Store) newCoalescers() *coalescers {
	c := &coalescers{}
	c.creates.maxDirect, c.creates.send = maxDirectCreates, s.sendCreates
	c.creates.batchLen = func(tasks []v1.NewTask) int {
		return batchLen(tasks, func(task *v1.NewTask) int { return len(task.Payload) })
	}
	c.gets.maxDirect, c.gets.send = maxDirectRecordCalls, s.sendGets
	c.gets.batchLen = func(keys []string) int { return min(len(keys), v1.GetRecordsKeysMax) }
	c.writes.maxDirect, c.writes.send = maxDirectRecordCalls, s.sendWrites
	c.writes.batchLen = func(writes [][]byte) int { return min(len(writes), v1.WriteBatchWritesMax) }
	return c
}

// finish returns the result that a call got from its batch, or else sends it alone.
func (s *Store) finish[Response any](
	ctx context.Context, r request, start time.Time, batched batchOutcome[Response],
) (*Response, error) {
	if batched.result != nil {
		return batched.result, nil
	}
	var response Response
	err := s.transport.resume(ctx, r, &response, start, batched.history())
	return batched.withLateResult(ctx, start.Add(s.transport.timeout), &response, err)
}

func (s *Store) create(ctx context.Context, queue string, task *v1.NewTask) (Created, error) {
	if s.recorder != nil {
		return s.recorder.record(queue, *task)
	}
	start, batched := time.Now(), batchOutcome[v1.CreateResponse]{}
	defer s.creates.leave()
	if s.creates.enter() {
		task.Payload, task.Labels = slices.Clone(task.Payload), slices.Clone(task.Labels)
		batched = s.creates.join(ctx, queue, *task)
	}
	response, err := s.finish(ctx, post(queuePath(queue)+"/tasks", task), start, batched)
	return readCreated(response), err
}

func (s *Store) sendCreates(queue string, tasks []v1.NewTask, onOverdue func()) ([]batchOutcome[v1.CreateResponse], *failure) {
	var response v1.CreateBatchResponse
	f := s.transport.sendOnce(createBatchRequest(queue, tasks), &response, onOverdue)
	return readAll(response.Results, func(item *v1.CreateResult) batchOutcome[v1.CreateResponse] {
		return batchOutcome[v1.CreateResponse]{result: item.Created}
	}), f
}

// getRecord returns one record or none.
func (s *Store) getRecord(ctx context.Context, key string) ([]v1.Record, error) {
	start, batched := time.Now(), batchOutcome[[]v1.Record]{}
	defer s.gets.leave()
	if s.gets.enter() && s.recorder == nil && utf8.ValidString(key) {
		if batched = s.gets.join(ctx, s.reads, key); batched.result != nil {
			return *batched.result, nil
		}
	}
	var response v1.GetRecordsResponse
	err := s.transport.resume(ctx, s.getRecordsRequest(s.reads, []string{key}), &response, start, attempts{})
	found, err := batched.withLateResult(ctx, start.Add(s.transport.timeout), &response.Records, err)
	return *found, err
}

func (s *Store) getRecordsRequest(reads consistency, keys []string) request {
	r := post("/records:get", &v1.GetRecordsRequest{Keys: keys, MinRevision: s.transport.minRevision(reads)})
	r.readOnly = true
	return r
}

func (s *Store) sendGets(reads consistency, keys []string, onOverdue func()) ([]batchOutcome[[]v1.Record], *failure) {
	response := v1.GetRecordsResponse{Records: make([]v1.Record, 0, len(keys))}
	f := s.transport.sendOnce(s.getRecordsRequest(reads, keys), &response, onOverdue)
	// The records are in the order of the keys, without the missing ones.
	rest := response.Records
	return readAll(keys, func(key *string) batchOutcome[[]v1.Record] {
		var found []v1.Record
		if len(rest) > 0 && rest[0].Key == *key {
			found, rest = rest[:1], rest[1:]
		}
		return batchOutcome[[]v1.Record]{result: &found}
	}), f
}

func (s *Store) write(ctx context.Context, r request) (*v1.WriteResponse, error) {
	start, batched := time.Now(), batchOutcome[v1.WriteResponse]{}
	if r.wait != 0 || s.recorder != nil {
		return s.call[v1.WriteResponse](ctx, r)
	}
	defer s.writes.leave()
	if s.writes.enter() {
		_, body, err := r.encode(0, false)
		if err != nil {
			return nil, err
		}
		if r.body = jsontext.Value(body); len(body) <= maxBatchedWriteBytes {
			batched = s.writes.join(ctx, struct{}{}, body)
		}
	}
	return s.finish(ctx, r, start, batched)
}

func (s *Store) sendWrites(_ struct{}, writes [][]byte, onOverdue func()) ([]batchOutcome[v1.WriteResponse], *failure) {
	body := slices.Concat([]byte(`{"writes":[`), bytes.Join(writes, []byte(",")), []byte("]}"))
	var response v1.WriteBatchResponse
	f := s.transport.sendOnce(post("/records:batch", jsontext.Value(body)), &response, onOverdue)
	return readAll(response.Results, func(item *v1.WriteResult) batchOutcome[v1.WriteResponse] {
		inDoubt := item.Error != nil && item.Error.Reason == "OUTCOME_UNKNOWN"
		return batchOutcome[v1.WriteResponse]{result: item.Written, inDoubt: inDoubt}
	}), f
}
