package main

import "testing"

func TestHistories(t *testing.T) {
	// Each call ends before the next begins, 10 ms later.
	type step struct {
		request
		response
	}
	put := func(value int64, res response) step { return step{request{Op: "put", Operand: value}, res} }
	done := func(revision uint64) response { return response{Outcome: "done", Revision: revision} }
	get := func(value int64, revision uint64) step {
		return step{request{Op: "get"}, response{Outcome: "done", Value: &value, Revision: revision}}
	}
	acquire := func(ms int64, revision uint64) step { return step{request{Op: "acquire", LeaseMs: ms}, done(revision)} }
	unknown, rejected := response{Outcome: "unknown"}, response{Outcome: "rejected"}
	for _, c := range []struct {
		name  string
		steps []step
		want  error
	}{
		{"a fresh read", []step{put(1, done(1)), put(2, done(2)), get(2, 2)}, nil},
		{"a stale read", []step{put(1, done(1)), put(2, done(2)), get(1, 1)}, errNotLinearizable},
		{"a lost write", []step{put(1, done(1)), {request{Op: "get"}, response{Outcome: "not found"}}}, errNotLinearizable},
		{"a falling revision", []step{put(1, done(2)), put(2, done(1))}, errNotLinearizable},
		{"a late unknown write", []step{put(1, done(1)), put(2, unknown), get(1, 1), get(2, 5)}, nil},
		{"an unknown write that is undone", []step{put(1, done(1)), put(2, unknown), get(2, 5), get(1, 1)}, errNotLinearizable},
		{"a rejection without a cause", []step{put(1, rejected)}, errNotLinearizable},
		{"a lease that has expired", []step{acquire(5, 1), acquire(5, 3)}, nil},
		{"two holders", []step{acquire(500, 1), acquire(500, 3)}, errNotLinearizable},
	} {
		var calls []call
		for i, s := range c.steps {
			calls = append(calls, call{int64(i) * 10_000, int64(i)*10_000 + 1_000, s.request, s.response})
		}
		if got := check(calls); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
