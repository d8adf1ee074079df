package taskstore

import (
	"context"
	"iter"
	"maps"
	"net/url"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

const recordsPath = "/records"

// Decode parses the record's value as JSON, as a [Queue] does. An empty value leaves the target unchanged.
func (r Record) Decode(target any) error { return decode(r.Value, target) }

// Record returns a record. If there is none, it returns [ErrNotFound] and a revision of 0. Concurrent calls share
// requests.
func (s *Store) Record(ctx context.Context, key string) (Record, error) {
	found, err := s.getRecord(ctx, key)
	if err != nil {
		return Record{}, err
	}
	if len(found) == 0 {
		return Record{}, errorf("RECORD_NOT_FOUND", "there is no record %s", key)
	}
	return readRecord(&found[0]), nil
}

// Records lists the records with this key prefix, sorted by key. An error ends the sequence.
func (s *Store) Records(ctx context.Context, prefix string) iter.Seq2[Record, error] {
	return s.records(ctx, url.Values{"prefix": {prefix}})
}

// RecordsBackward is like Records, in descending order.
func (s *Store) RecordsBackward(ctx context.Context, prefix string) iter.Seq2[Record, error] {
	return s.records(ctx, url.Values{"prefix": {prefix}, "descending": {"true"}})
}

func (s *Store) records(ctx context.Context, query url.Values) iter.Seq2[Record, error] {
	return s.paginate(ctx, recordsPath, query, func(page *v1.ListRecordsResponse) ([]Record, string) {
		return readAll(page.Records, readRecord), page.NextPageToken
	})
}

// Put sets a record's value if the conditions hold, and returns its revision. For a TTL, use [Store.Write].
func (s *Store) Put(ctx context.Context, key string, value any, when ...Condition) (uint64, error) {
	written, err := s.Write(ctx, Transaction{When: when, Effects: []Effect{Put{Key: key, Value: value}}})
	return written.Revision, err
}

// Delete deletes a record if it exists and the conditions hold.
func (s *Store) Delete(ctx context.Context, key string, when ...Condition) error {
	_, err := s.Write(ctx, Transaction{When: when, Effects: []Effect{Delete{key}}})
	return err
}

// Add adds to a counter, and returns its new value. For a maximum or a TTL, use [Store.Write].
func (s *Store) Add(ctx context.Context, key string, by int64) (int64, error) {
	written, err := s.Write(ctx, Transaction{Effects: []Effect{Add{Key: key, By: by}}})
	if err == nil {
		err = checkResults(len(written.Added), 1)
	}
	if err != nil {
		return 0, err
	}
	return written.Added[0], nil
}

// Position is a position in the change history of a key prefix.
type Position struct {
	Prefix   string
	Revision uint64
	// Key is set between two changes with the same revision.
	Key string
}

// Position returns the current position, for [Store.Changes]. Call it before reading the records.
func (s *Store) Position(ctx context.Context, prefix string) (Position, error) {
	query := url.Values{"prefix": {prefix}, "page_size": {"1"}}
	page, err := s.call[v1.ListRecordsResponse](ctx, get(recordsPath, query))
	if err != nil {
		return Position{}, err
	}
	return Position{Prefix: prefix, Revision: page.Revision}, nil
}

// Changes returns the changes after a position, and the next position. It long-polls for up to a minute. After the
// reason COMPACTED, list the records again; [Store.Watch] does that.
func (s *Store) Changes(ctx context.Context, after Position, wait time.Duration) ([]Change, Position, error) {
	body := v1.ChangesRequest{Prefix: after.Prefix, AfterRevision: after.Revision, AfterKey: after.Key}
	r := post("/records:changes", &body)
	r.readOnly, r.wait, r.waitField = true, wait, &body.WaitMs
	response, err := s.call[v1.ChangesResponse](ctx, r)
	if err != nil {
		return nil, after, err
	}
	return readAll(response.Changes, readChange), Position{after.Prefix, response.Revision, response.LastKey}, nil
}

// Watch yields all records with this key prefix, by key: immediately, and then after each change. Intermediate values
// may be skipped. Each map is a new one. An error ends the sequence, as does the end of the context.
func (s *Store) Watch(ctx context.Context, prefix string) iter.Seq2[map[string]Record, error] {
	return func(yield func(map[string]Record, error) bool) {
		for {
			err := s.watch(ctx, prefix, func(records map[string]Record) bool { return yield(maps.Clone(records), nil) })
			// The tombstones were compacted, so only a new list shows what was deleted.
			if hasReason(err, "COMPACTED") {
				continue
			}
			if err != nil {
				yield(nil, err)
			}
			return
		}
	}
}

// watch lists the records and follows their changes, until it fails or yield returns false.
func (s *Store) watch(ctx context.Context, prefix string, yield func(map[string]Record) bool) error {
	position, err := s.Position(ctx, prefix)
	if err != nil {
		return err
	}
	records := map[string]Record{}
	for record, err := range s.Records(ctx, prefix) {
		if err != nil {
			return err
		}
		records[record.Key] = record
	}
	for yield(records) {
		var changes []Change
		for len(changes) == 0 {
			if changes, position, err = s.Changes(ctx, position, 30*time.Second); err != nil {
				return err
			}
		}
		for _, change := range changes {
			if change.Removed {
				delete(records, change.Record.Key)
			} else {
				records[change.Record.Key] = change.Record
			}
		}
	}
	return nil
}
