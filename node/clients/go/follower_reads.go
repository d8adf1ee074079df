package taskstore

import (
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

// The minimum interval between moves away from an unhealthy member, since all may be unhealthy.
const moveInterval = 5 * time.Second

// consistency is what a read of records guarantees.
type consistency int

const (
	linearizable consistency = iota
	readYourWrites
)

// FromAnyMember returns a view of the client with follower reads: the member that receives a get or list of records
// serves it without asking the leader. Such a read may miss the latest writes of other clients. It reflects every
// record that this client and its views have written or read.
func (s *Store) FromAnyMember() *Store {
	view := *s
	view.reads = readYourWrites
	return &view
}

// minRevision returns the revision that a member must have applied to serve a read itself, or nil if it may not.
func (c *cluster) minRevision(reads consistency) *uint64 {
	if reads == linearizable {
		return nil
	}
	return new(c.revision.Load())
}

// recordRevision returns the highest revision of records that a response shows, or 0.
func recordRevision(response any) (revision uint64) {
	switch response := response.(type) {
	case *v1.GetRecordsResponse:
		return response.Revision
	case *v1.ListRecordsResponse:
		return response.Revision
	case *v1.ChangesResponse:
		return response.Revision
	case *v1.WriteResponse:
		revision = response.Revision
		for _, found := range response.Found {
			revision = max(revision, found.Revision)
		}
	case *v1.RecordWritten:
		return response.Revision
	case *v1.WriteBatchResponse:
		for _, item := range response.Results {
			if item.Written != nil {
				revision = max(revision, recordRevision(item.Written))
			}
		}
	}
	return revision
}

func isFromUnhealthyMember(response any) bool {
	switch response := response.(type) {
	case *v1.GetRecordsResponse:
		return response.MemberUnhealthy
	case *v1.ListRecordsResponse:
		return response.MemberUnhealthy
	}
	return false
}

// leave moves away from a member that a follower read has found unhealthy.
func (t *transport) leave(member int64) {
	if !t.moved.isActive() {
		t.moved.start(moveInterval)
		t.failOver(member)
	}
}
