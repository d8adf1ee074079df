// Bench compares the Go client with River on PostgreSQL, and with the Python worker. It starts both servers, runs the
// same work on each in alternating rounds, and prints the medians.
//
//	go run . -taskstore PATH
//
// The binary must be a release build. Both servers listen on loopback, keep their data in the same directory, and sync
// every write to disk before they respond.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"sync"
	"sync/atomic"
	"text/tabwriter"
	"time"
)

var (
	binary   = flag.String("taskstore", "taskstore", "the taskstore binary")
	postgres = flag.String("postgres", "", "the directory of PostgreSQL's binaries (default: that of postgres on PATH)")
	parent   = flag.String("dir", "/var/tmp", "where to keep the data; must be on a disk")
	rounds   = flag.Int("rounds", 3, "the number of rounds")
	scale    = flag.Float64("scale", 1, "a factor for the number of tasks")
)

const batchSize = 1000

// order is the payload of every task.
type order struct {
	N        int    `json:"n"`
	Customer string `json:"customer"`
}

func newOrder(n int) order { return order{n, "ada@example.com"} }

// A system is a queue under test.
type system interface {
	create(ctx context.Context, n int) error
	createBatch(ctx context.Context, size int) error
	// work runs a worker whose handler only calls handled, until stop is called.
	work(ctx context.Context, concurrency int, handled func()) (stop func() error, err error)
	completed(ctx context.Context) (int, error)
	// prepare is called before a worker starts on a backlog, and reset after each measurement. Neither is timed.
	prepare(ctx context.Context) error
	reset(ctx context.Context) error
}

type measurement struct {
	name  string
	tasks int
	// run returns how long the tasks took.
	run        func(ctx context.Context, s system, tasks int) (time.Duration, error)
	withPython bool
}

var measurements = []measurement{
	{"created one by one", 1_000, creates(1), false},
	{"created one by one, 64 goroutines", 10_000, creates(64), false},
	{"created in batches of 1,000", 50_000, fill, false},
	{"processed, concurrency 10", 10_000, process(10), true},
	{"processed, concurrency 2,000", 50_000, process(2_000), false},
}

func creates(producers int) func(context.Context, system, int) (time.Duration, error) {
	return func(ctx context.Context, s system, tasks int) (time.Duration, error) {
		var next atomic.Int64
		var all sync.WaitGroup
		errs, start := make([]error, producers), time.Now()
		for i := range errs {
			all.Go(func() {
				for n := int(next.Add(1)); n <= tasks && errs[i] == nil; n = int(next.Add(1)) {
					errs[i] = s.create(ctx, n)
				}
			})
		}
		all.Wait()
		return time.Since(start), errors.Join(errs...)
	}
}

func fill(ctx context.Context, s system, tasks int) (time.Duration, error) {
	start := time.Now()
	for left := tasks; left > 0; left -= batchSize {
		if err := s.createBatch(ctx, min(left, batchSize)); err != nil {
			return 0, err
		}
	}
	return time.Since(start), nil
}

// process measures from the first call of a handler until the server has recorded the last completion.
func process(concurrency int) func(context.Context, system, int) (time.Duration, error) {
	return func(ctx context.Context, s system, tasks int) (_ time.Duration, err error) {
		if _, err := fill(ctx, s, tasks); err != nil {
			return 0, err
		}
		if err := s.prepare(ctx); err != nil {
			return 0, err
		}
		var count atomic.Int64
		first, last := make(chan time.Time, 1), make(chan struct{})
		stop, err := s.work(ctx, concurrency, func() {
			n := int(count.Add(1))
			if n == 1 {
				first <- time.Now()
			}
			if n == tasks {
				close(last)
			}
		})
		if err != nil {
			return 0, err
		}
		defer func() { err = errors.Join(err, stop()) }()
		select {
		case <-last:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
		for {
			// The time of the query itself is not counted.
			asked := time.Now()
			if done, err := s.completed(ctx); err != nil || done >= tasks {
				return asked.Sub(<-first), err
			}
			time.Sleep(5 * time.Millisecond)
		}
	}
}

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	if *rounds < 1 || *scale < 0.01 {
		return errors.New("-rounds must be at least 1, and -scale at least 0.01")
	}
	own, stopStore, err := startTaskStore(ctx)
	if err != nil {
		return err
	}
	defer stopStore()
	peer, stopPostgres, err := startRiver(ctx)
	if err != nil {
		return err
	}
	defer stopPostgres()

	systems := []system{own, peer, pythonWorker{own}}
	rates := make([][3][]float64, len(measurements))
	for round := range *rounds {
		for m, measurement := range measurements {
			turns := []int{0, 1}
			if measurement.withPython {
				turns = append(turns, 2)
			}
			if round%2 == 1 {
				slices.Reverse(turns)
			}
			tasks := int(float64(measurement.tasks) * *scale)
			for _, i := range turns {
				limited, cancel := context.WithTimeout(ctx, 2*time.Minute)
				took, err := measurement.run(limited, systems[i], tasks)
				cancel()
				if err := errors.Join(err, systems[i].reset(ctx)); err != nil {
					return fmt.Errorf("%s, %T: %w", measurement.name, systems[i], err)
				}
				rates[m][i] = append(rates[m][i], float64(tasks)/took.Seconds())
			}
		}
	}

	table := tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "Tasks per second: median (range)\tTaskStore, Go\tRiver\tRatio\tTaskStore, Python")
	for m, measurement := range measurements {
		r := rates[m]
		fmt.Fprintf(table, "%s\t%s\t%s\t%.2f\t%s\n",
			measurement.name, summary(r[0]), summary(r[1]), median(r[0])/median(r[1]), summary(r[2]))
	}
	return table.Flush()
}

func median(rates []float64) float64 {
	sorted := slices.Sorted(slices.Values(rates))
	return (sorted[len(sorted)/2] + sorted[(len(sorted)-1)/2]) / 2
}

func summary(rates []float64) string {
	if len(rates) == 0 {
		return ""
	}
	return fmt.Sprintf("%.0f (%.0f to %.0f)", median(rates), slices.Min(rates), slices.Max(rates))
}
