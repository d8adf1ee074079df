// Command incident is a worker that a deploy has broken, for the web UI's test. It fails as text/template does.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"text/template"

	taskstore "taskstore.dev/go"
)

type mail struct {
	Customer string `json:"customer"`
}

var welcome = template.Must(template.New("welcome").Parse("Hello, {{.Locale}}"))

func send(_ context.Context, task *taskstore.Task[mail]) (string, error) {
	if err := welcome.Execute(io.Discard, task.Payload); err != nil {
		return "", fmt.Errorf("render the mail of %s: %w", task.Payload.Customer, err)
	}
	return "sent", nil
}

func main() {
	store, err := taskstore.New(taskstore.Config{})
	if err != nil {
		log.Fatal(err)
	}
	worker := taskstore.NewWorker(store, taskstore.WorkerConfig{Concurrency: 20})
	taskstore.NewQueue[mail, string]("mail").Handle(worker, send)
	log.Fatal(worker.Run(context.Background()))
}
