package taskstore

import (
	"slices"

	v1 "taskstore.dev/go/internal/v1"
)

// The store's limits for one batch of creates or settles. The bytes are those of payloads, results and error messages.
const (
	maxBatchItems = min(v1.CreateBatchTasksMax, v1.SettleBatchSettlesMax)
	maxBatchBytes = 3 << 20
)

// batchLen returns how many of the first items fit into one request. That is at least one, if there are any.
func batchLen[T any](items []T, size func(*T) int) int {
	total := 0
	for i := range items {
		if total += size(&items[i]); i == maxBatchItems || (i > 0 && total > maxBatchBytes) {
			return i
		}
	}
	return len(items)
}

func checkResults(results, items int) error {
	if results != items {
		return errorf("INTERNAL", "the response has %d results for %d items", results, items)
	}
	return nil
}

// planCreates returns the task indexes of each request, and the tasks to hold back until after the last one.
//
// A parent accepts children from later requests only while it has an unfinished child. So each parent is sent with its
// first child, which is held back if more children follow in later requests.
func planCreates(tasks []v1.NewTask) (requests [][]int, held []int) {
	canHold := func(i int) bool { return tasks[i].NotBeforeMs.IsZero() && tasks[i].DelayMs == 0 }
	first := map[string]int{}
	for i := range tasks {
		parent := tasks[i].Parent
		if known, ok := first[parent]; parent != "" && (!ok || !canHold(known) && canHold(i)) {
			first[parent] = i
		}
	}
	// A chain is a task, its first child, the first child of that one, and so on. It is never split.
	leaf, requestOf := make([]int, len(tasks)), make([]int, len(tasks))
	placed := make([]bool, len(tasks))
	var chain []int
	total := 0
	for start := range tasks {
		chain = chain[:0]
		size := 0
		for i, ok := start, true; ok && !placed[i]; i, ok = first[tasks[i].ID] {
			chain, placed[i], size = append(chain, i), true, size+len(tasks[i].Payload)
		}
		if len(chain) == 0 {
			continue
		}
		last := len(requests) - 1
		if last < 0 || len(requests[last])+len(chain) > maxBatchItems || total+size > maxBatchBytes {
			requests, last, total = append(requests, nil), last+1, 0
		}
		requests[last], total = append(requests[last], chain...), total+size
		for _, i := range chain {
			leaf[i], requestOf[i] = chain[len(chain)-1], last
		}
	}
	if len(requests) == 1 {
		// A single request needs no reordering.
		slices.Sort(requests[0])
	}
	for i := range tasks {
		if child, ok := first[tasks[i].Parent]; ok && requestOf[i] != requestOf[child] && canHold(leaf[child]) {
			held = append(held, leaf[child])
		}
	}
	slices.Sort(held)
	return requests, slices.Compact(held)
}
