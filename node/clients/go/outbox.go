package taskstore

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"

	v1 "taskstore.dev/go/internal/v1"
)

var tablePattern = regexp.MustCompile(`^[a-z0-9_]{1,63}(\.[a-z0-9_]{1,63})?$`)

// CreateTx inserts a task into the outbox table in a PostgreSQL transaction, and returns the task's id. Once that
// commits, taskstore-relay creates the task, unless its UniqueKey matches another. Pass tx.Exec with pgx, or
// tx.ExecContext with database/sql.
//
// It takes all options but Parent, WaitsWith and Held. It does not contact the store, and uses s for [Config.OnCreate] and
// [Config.OutboxTable]. The table's trigger rejects a malformed task, which aborts the transaction.
func CreateTx[P, R, T any](
	ctx context.Context, s *Store, exec func(context.Context, string, ...any) (T, error),
	queue Queue[P, R], payload P, options Options,
) (string, error) {
	table := s.config.OutboxTable
	if !tablePattern.MatchString(table) {
		return "", invalid("OutboxTable must be TABLE or SCHEMA.TABLE, each 1 to 63 of a-z 0-9 _, got %q", table)
	}
	task, err := s.newTask(ctx, queue.name, payload, queue.fill(options), newRandomID)
	if err != nil {
		return "", err
	}
	_, isBytes := any(payload).([]byte)
	row, err := outboxRow(task, !isBytes)
	if err != nil {
		return "", fmt.Errorf("taskstore: encode the task: %w", err)
	}
	// Text needs no type information, which a driver may lack behind PgBouncer.
	insert := `INSERT INTO "` + strings.Replace(table, ".", `"."`, 1) + `" (queue, task) VALUES ($1, $2::text::json)`
	if _, err := exec(ctx, insert, queue.name, row); err != nil {
		return "", fmt.Errorf("taskstore: insert into %s: %w", table, err)
	}
	if s.recorder != nil {
		_, err = s.recorder.record(queue.name, task)
	}
	return task.ID, err
}

// outboxRow keeps a JSON payload readable where that is lossless, and otherwise uses Base64.
func outboxRow(task v1.NewTask, isJSON bool) (string, error) {
	// The table's trigger does not know delay_ms, and the delay must not start only when the relay gets to the row.
	if task.DelayMs != 0 {
		if !task.NotBeforeMs.IsZero() {
			return "", invalid("delay_ms cannot be combined with not_before_ms")
		}
		task.NotBeforeMs, task.DelayMs = v1.Time(time.Now().Add(time.Duration(task.DelayMs))), 0
	}
	row := struct {
		v1.NewTask
		JSON json.RawMessage `json:"json,omitzero"`
	}{NewTask: task}
	// The API reads null as absent, and PostgreSQL's JSON operators reject escapes such as \u0000.
	if p := task.Payload; isJSON && string(p) != "null" && utf8.Valid(p) && !bytes.Contains(p, []byte(`\u`)) {
		row.JSON, row.Payload = p, nil
	}
	text, _, err := encode(row)
	return string(text), err
}
