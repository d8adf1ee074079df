// Calls the functions in docs/go.md. It is copied into that page's module, and needs its store and worker.
package shop

import (
	"errors"
	"testing"

	"example.com/shop/examples"
	"example.com/shop/tracing"
	taskstore "taskstore.dev/go"
)

func TestExamples(t *testing.T) {
	ctx := t.Context()
	store, err := taskstore.New(taskstore.Config{OnCreate: tracing.OnCreate})
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(
		examples.Tasks(ctx, store),
		examples.Order(ctx, store), examples.Order(ctx, store),
		examples.Report(ctx, store), examples.AwaitReport(ctx, store),
	)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := examples.Erase(ctx, store, ""); !errors.Is(err, taskstore.ErrInvalid) {
		t.Fatal(err)
	}
}
