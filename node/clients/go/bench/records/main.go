// Command records is the Go driver of `cargo xtask bench-redis records`.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"
)

const warmUp = 500 * time.Millisecond

type job struct {
	Target                 target
	Call, Value            string
	Callers, Keys, Seconds int
}

func main() {
	var j job
	check(json.Unmarshal([]byte(os.Args[1]), &j))
	ctx, c, value := context.Background(), connect(j), []byte(j.Value)
	put := func(key int) { check(c.put(ctx, "key-"+strconv.Itoa(key), value)) }
	get := func(key int) {
		if found := must(c.get(ctx, "key-"+strconv.Itoa(key))); string(found) != j.Value {
			log.Fatalf("got %q", found)
		}
	}
	switch j.Call {
	case "fill":
		j.eachCaller(func(caller int) {
			for key := caller; key < j.Keys; key += j.Callers {
				put(key)
			}
		})
	case "put":
		j.measure(put)
	default:
		j.measure(get)
	}
}

func (j job) measure(call func(key int)) {
	j.repeat(call, warmUp)
	fmt.Println()
	start := time.Now()
	took := j.repeat(call, time.Duration(j.Seconds)*time.Second)
	seconds := time.Since(start).Seconds()
	slices.Sort(took)
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"calls":   len(took),
		"seconds": seconds,
		"p50_us":  took[len(took)/2].Microseconds(),
		"p99_us":  took[len(took)*99/100].Microseconds(),
	}))
}

// repeat returns how long each call took.
func (j job) repeat(call func(key int), d time.Duration) []time.Duration {
	end, took := time.Now().Add(d), make([][]time.Duration, j.Callers)
	j.eachCaller(func(caller int) {
		for start := time.Now(); start.Before(end); start = time.Now() {
			call(rand.IntN(j.Keys))
			took[caller] = append(took[caller], time.Since(start))
		}
	})
	return slices.Concat(took...)
}

func (j job) eachCaller(run func(caller int)) {
	var group sync.WaitGroup
	for caller := range j.Callers {
		group.Go(func() { run(caller) })
	}
	group.Wait()
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
