// Command porcupine checks the histories in a directory for linearizability. `cargo verify porcupine` records them.
// It shares no code with the checker in node/tests/members/histories.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/anishathalye/porcupine"
)

const timeoutPerHistory = 5 * time.Minute

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: porcupine DIRECTORY")
	}
	files, err := filepath.Glob(filepath.Join(os.Args[1], "*.json"))
	if err != nil || len(files) == 0 {
		log.Fatalf("%s has no histories", os.Args[1])
	}
	total := 0
	for _, file := range files {
		calls, err := read(file)
		if err == nil {
			err = check(calls)
		}
		if err != nil {
			log.Fatalf("%s: %v", file, err)
		}
		total += len(calls)
	}
	fmt.Printf("Porcupine accepted %d calls on %d records\n", total, len(files))
}

func read(path string) ([]call, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	decoder := json.NewDecoder(file)
	decoder.DisallowUnknownFields()
	var calls []call
	err = decoder.Decode(&calls)
	return calls, err
}

var errNotLinearizable = errors.New("not linearizable")

func check(calls []call) error {
	model := porcupine.NondeterministicModel{
		Init:  func() []any { return []any{record{}} },
		Step:  func(state, input, _ any) []any { return state.(record).step(input.(call)) },
		Equal: func(a, b any) bool { return a == b },
	}
	var operations []porcupine.Operation
	for _, c := range calls {
		operations = append(operations, porcupine.Operation{Input: c, Call: c.Sent, Return: c.end()})
	}
	switch porcupine.CheckOperationsTimeout(model.ToModel(), operations, timeoutPerHistory) {
	case porcupine.Ok:
		return nil
	case porcupine.Illegal:
		return errNotLinearizable
	default:
		return fmt.Errorf("undecided after %v", timeoutPerHistory)
	}
}
