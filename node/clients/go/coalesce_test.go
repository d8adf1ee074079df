package taskstore

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

func TestBatchedGetsMatchRepeatedAndMissingKeys(t *testing.T) {
	ctx, s := setUp(t, Config{})
	try(s.Put(ctx, "a", 1)).or(t)
	try(s.Put(ctx, "b", 2)).or(t)
	outcomes, f := s.sendGets(linearizable, []string{"none", "b", "b", "none", "a", "b", "none"}, func() {})
	equal(t, f, nil)
	values := ""
	for _, outcome := range outcomes {
		for _, record := range *outcome.result {
			values += string(record.Value)
		}
		values += ","
	}
	equal(t, values, ",2,2,,1,2,,")
}

func TestBatchedWritesApplyOnceAndRaiseTheFollowerRevision(t *testing.T) {
	for _, loseResponses := range []bool{false, true} {
		t.Run(fmt.Sprint("lost=", loseResponses), func(t *testing.T) {
			g := newGate(t, loseResponses)
			ctx, s := setUp(t, Config{Endpoints: []string{g.endpoint}})
			var group sync.WaitGroup
			sums := make([]int64, 40)
			for i := range sums {
				group.Go(func() {
					written, err := s.Write(ctx, Transaction{Effects: []Effect{Add{Key: "counter", By: 1}}})
					if err != nil || *s.transport.minRevision(readYourWrites) < written.Revision {
						t.Errorf("revision %d was not observed: %v", written.Revision, err)
						return
					}
					sums[i] = written.Added[0]
				})
			}
			until(ctx, t, func() bool { return s.writes.active.Load() == 40 && g.batches.Load() > 0 })
			g.open()
			group.Wait()
			slices.Sort(sums)
			for i, sum := range sums {
				equal(t, sum, int64(i+1))
			}
		})
	}
}

func TestCancelledCallLeavesOnlyAnUnsentBatch(t *testing.T) {
	sent, respond := make(chan []int), make(chan struct{})
	c := &coalescer[string, int, int]{
		batchLen: func(items []int) int { return len(items) },
		send: func(_ string, items []int, _ func()) ([]batchOutcome[int], *failure) {
			sent <- items
			<-respond
			return readAll(items, func(item *int) batchOutcome[int] { return batchOutcome[int]{result: item} }), nil
		},
	}
	ctx, cancel := context.WithCancel(t.Context())
	go func() { <-sent; cancel() }()
	equal(t, c.join(ctx, "", 1).inDoubt, true)
	cancelled, last := c.add("", 2), c.add("", 3)
	equal(t, c.withdraw("", cancelled), true)
	close(respond)
	equal(t, fmt.Sprint(<-sent), "[3]")
	equal(t, *(<-last).result, 3)
}

func TestProtobufHasEveryFieldOfARecord(t *testing.T) {
	ctx, s := setUp(t, Config{})
	try(s.Write(ctx, Transaction{Effects: []Effect{Put{Key: "a", Value: 1, TTL: new(time.Hour)}}})).or(t)
	try(s.Write(ctx, Transaction{Effects: []Effect{Acquire{Key: "a", Holder: "me", Lease: time.Hour}}})).or(t)
	address := "http://" + endpoint + s.transport.base + "/records:get"
	request := try(http.NewRequest(http.MethodPost, address, strings.NewReader(`{"keys": ["a"]}`))).or(t)
	request.Header.Set("Accept", v1.ProtobufType)
	response := try(http.DefaultClient.Do(request)).or(t)
	defer response.Body.Close()
	encoded := try(io.ReadAll(response.Body)).or(t)
	var decoded v1.GetRecordsResponse
	ok(t, decoded.UnmarshalProtobuf(encoded))
	found := decoded.Records[0]
	for _, field := range reflect.VisibleFields(reflect.TypeOf(found)) {
		if reflect.ValueOf(found).FieldByIndex(field.Index).IsZero() {
			t.Errorf("%s was not decoded", field.Name)
		}
	}
	fromJSON := try(s.call[v1.Record](ctx, get("/records/a", nil))).or(t)
	equal(t, time.Duration(found.LeaseMs).Round(time.Hour), time.Hour)
	fromJSON.LeaseMs = found.LeaseMs
	equal(t, fmt.Sprint(found), fmt.Sprint(*fromJSON))
	// The revision takes the last few bytes.
	for length := 1; length < len(encoded)-10; length++ {
		equal(t, decoded.UnmarshalProtobuf(encoded[:length]) != nil, true)
	}
}
