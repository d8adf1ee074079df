package main

import "math"

// A call on one record. Times are in microseconds.
type call struct {
	Sent, Received int64
	Request        request
	Response       response
}

type request struct {
	Op      string
	Operand int64
	LeaseMs int64
	// 0 requires that there is no record.
	IfRevision *uint64
	// The lease that the caller holds, or 0.
	Token uint64
}

type response struct {
	Outcome         string
	Value           *int64
	Revision, Token uint64
}

// end is the latest time at which the call can have taken effect.
func (c call) end() int64 {
	if c.Response.Outcome == "unknown" {
		return math.MaxInt64
	}
	return c.Received
}

// A number is a revision or a token. One that no response has shown yet is only known to exceed n.
type number struct {
	n      uint64
	unseen bool
}

func (x number) canBe(n uint64) bool {
	if x.unseen {
		return n > x.n
	}
	return n == x.n
}

// The zero record does not exist.
type record struct {
	hasValue, leased bool
	value            int64
	revision, token  number
	// The lease cannot expire before this time.
	leasedUntil int64
	// The highest revision that a response has shown. It outlives the record.
	newest uint64
}

func (r record) exists() bool { return r.hasValue || r.leased }

// step returns each state that the call can leave. There is none if its response is impossible.
func (r record) step(c call) []any {
	before := []record{r}
	if r.leased && r.leasedUntil <= c.end() {
		before = append(before, r.released(number{r.newest, true}))
	}
	var after []any
	for _, state := range before {
		if next, ok := state.apply(c); ok {
			after = append(after, next)
		}
	}
	if c.Response.Outcome == "unknown" {
		after = append(after, r)
	}
	return after
}

func (r record) apply(c call) (record, bool) {
	req, res := c.Request, c.Response
	switch {
	case res.Outcome == "not found":
		return r, !r.exists()
	case req.Op == "get":
		return r.read(res)
	case res.Outcome == "rejected":
		differs := req.IfRevision != nil && r.revision != number{n: *req.IfRevision}
		return r, req.Token == 0 && (r.leased || differs)
	case res.Outcome == "lease lost":
		return r, req.Token != 0 && r.token != number{n: req.Token}
	case !r.allows(req):
		return r, false
	case res.Outcome == "unknown":
		return r.written(c, number{r.newest, true}), true
	}
	next := r.written(c, number{n: res.Revision})
	return next, res.Revision > r.newest && (req.Op != "add" || next.holds(res.Value))
}

func (r record) read(res response) (record, bool) {
	ok := r.exists() && r.holds(res.Value) && r.revision.canBe(res.Revision) && r.token.canBe(res.Token)
	r.revision, r.token, r.newest = number{n: res.Revision}, number{n: res.Token}, max(r.newest, res.Revision)
	return r, ok
}

func (r record) holds(value *int64) bool {
	if value == nil {
		return !r.hasValue
	}
	return r.hasValue && r.value == *value
}

func (r record) allows(req request) bool {
	if req.Token != 0 {
		return r.token.canBe(req.Token)
	}
	return !r.leased && (req.IfRevision == nil || r.revision.canBe(*req.IfRevision))
}

func (r record) written(c call, revision number) record {
	r.revision, r.newest = revision, revision.n
	switch c.Request.Op {
	case "put":
		r.hasValue, r.value = true, c.Request.Operand
	case "add":
		r.hasValue, r.value = true, r.value+c.Request.Operand
	case "acquire":
		// The store counts whole milliseconds.
		r.leased, r.token, r.leasedUntil = true, revision, c.Sent+(c.Request.LeaseMs-1)*1000
	case "release":
		return r.released(revision)
	case "delete":
		return record{newest: r.newest}
	default:
		panic("unknown operation " + c.Request.Op)
	}
	return r
}

// A record without a value ends with its lease.
func (r record) released(revision number) record {
	if !r.hasValue {
		return record{newest: r.newest}
	}
	return record{hasValue: true, value: r.value, revision: revision, newest: r.newest}
}
