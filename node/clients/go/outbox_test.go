package taskstore

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

// A statement captures an insert. The examples in docs/outbox.md run it in PostgreSQL.
type statement struct{ sql, queue, task string }

func (s *statement) exec(_ context.Context, sql string, args ...any) (int, error) {
	*s = statement{sql, args[0].(string), args[1].(string)}
	return 1, nil
}

func TestOutboxRowIsTheSameTaskAsACreate(t *testing.T) {
	hook := func(_ context.Context, _ string, o *Options) { o.Group = "hooked" }
	ctx, s := setUp(t, Config{OnCreate: hook, OutboxTable: "shop.order"})
	queue := NewQueue[any, int]("q").WithDefaults(Options{Kind: "sum", NotBefore: time.Now().Add(time.Hour)})
	for _, payload := range []any{"<'é'>", "\x00", uint64(1<<64 - 1), json.RawMessage("null"), []byte(" 1"), struct{}{}} {
		var got statement
		id := try(CreateTx(ctx, s, got.exec, queue, payload, Options{})).or(t)
		contains(t, got.sql, `INTO "shop"."order" `)
		equal(t, id[14], '4')
		equal(t, strings.Contains(got.task, `\u0000`), false)
		url := "http://" + endpoint + s.transport.base + queuePath(got.queue) + "/tasks"
		try(http.Post(url, jsonType, strings.NewReader(got.task))).or(t).Body.Close()
		// Different content would be a DUPLICATE.
		equal(t, try(queue.Create(ctx, s, payload, Options{ID: id})).or(t).Existed, true)
	}
}

func TestOutboxReportsABadTableAndTheDriversError(t *testing.T) {
	exec := func(context.Context, string, ...any) (int, error) { return 0, io.EOF }
	for table, want := range map[string]error{"": io.EOF, `a"b`: ErrInvalid, "a.b.c": ErrInvalid} {
		_, err := CreateTx(t.Context(), NewRecorder(Config{OutboxTable: table}).Store, exec, numbers, 1, Options{})
		is(t, err, want)
	}
}

func TestOutboxRowHasItsDelayAsATime(t *testing.T) {
	var got statement
	earliest := time.Now().Add(time.Hour).UnixMilli()
	try(CreateTx(t.Context(), NewRecorder(Config{}).Store, got.exec, numbers, 1, Options{Delay: time.Hour})).or(t)
	var row struct {
		NotBefore int64 `json:"not_before_ms"`
	}
	ok(t, json.Unmarshal([]byte(got.task), &row))
	equal(t, row.NotBefore >= earliest && !strings.Contains(got.task, "delay_ms"), true)
}
