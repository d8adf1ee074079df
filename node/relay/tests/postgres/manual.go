// Calls the Go example in docs/outbox.md. The argument is the database URL.
package main

import (
	"context"
	"log"
	"os"

	"github.com/jackc/pgx/v5"
	taskstore "taskstore.dev/go"
)

func main() {
	ctx := context.Background()
	store, err := taskstore.New(taskstore.Config{})
	if err != nil {
		log.Fatal(err)
	}
	db, err := pgx.Connect(ctx, os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	if err := placeOrder(ctx, db, store, 10); err != nil {
		log.Fatal(err)
	}
}
