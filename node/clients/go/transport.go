package taskstore

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	v1 "taskstore.dev/go/internal/v1"
)

const (
	// The cluster's epoch. A member from an earlier one rejects the request instead of serving stale data.
	incarnationHeader = "Taskstore-Incarnation"
	namespacesPath    = "/v1/namespaces"
	// A call that is still failing after this long logs one warning.
	warnAfter = time.Second
	// The longest long poll. A longer wait takes several requests.
	maxWait = v1.ClaimWaitMsMax * time.Millisecond
	// The store closes the connection without a response if a request is larger.
	maxRequestBytes  = 8 << 20
	maxResponseBytes = 64 << 20
)

var dialer = &net.Dialer{Timeout: attemptTimeout}

// A request is one call, to any member.
type request struct {
	method string
	// Relative to the namespace, unless it starts with namespacesPath.
	path     string
	query    url.Values
	body     any
	readOnly bool
	// The long-poll time. It goes into the query, or into the field of the body that waitField points to.
	wait      time.Duration
	waitField *v1.Duration
	// Whether the caller chose the transaction's id. The store remembers its outcome, so it cannot poll again.
	fixedID bool
	// Replaces the configured timeout.
	timeout time.Duration
}

// encode returns the path and body for an attempt that long-polls for the given time.
func (r *request) encode(wait time.Duration, shortened bool) (string, []byte, error) {
	query := r.query
	if r.waitField != nil {
		*r.waitField = v1.Duration(wait)
	} else if r.wait > 0 {
		query = url.Values{"wait_ms": {strconv.FormatInt(wait.Milliseconds(), 10)}}
		maps.Copy(query, r.query)
		if shortened {
			// Frequent polls of a task must not each fetch its payload.
			query.Set("view", "BASIC")
		}
	}
	if r.body == nil {
		return r.path + "?" + query.Encode(), nil, nil
	}
	body, err := r.marshal()
	if len(body) > maxRequestBytes {
		err = errorf("TOO_LARGE", "the request has %d bytes, but the limit is %d", len(body), maxRequestBytes)
	}
	return r.path, body, err
}

func (r *request) marshal() ([]byte, error) {
	// Marshalling would parse it again.
	if body, ok := r.body.(jsontext.Value); ok {
		return body, nil
	}
	return marshalMessage(r.body)
}

// A cluster is what a client and its workers know about the store.
type cluster struct {
	members     []member
	token       tokenFile
	current     atomic.Int64
	incarnation atomic.Uint64
	// The highest revision of records that was written or read.
	revision atomic.Uint64
	// Active after a late response.
	slow period
	// Active after a move away from an unhealthy member.
	moved period
}

func (c *cluster) observe(header http.Header, response any) {
	if seen, err := strconv.ParseUint(header.Get(incarnationHeader), 10, 64); err == nil {
		raise(&c.incarnation, seen)
	}
	raise(&c.revision, recordRevision(response))
}

func raise(highest *atomic.Uint64, seen uint64) {
	for known := highest.Load(); seen > known; known = highest.Load() {
		highest.CompareAndSwap(known, seen)
	}
}

// A transport sends requests to the current member, and fails over to the next one.
type transport struct {
	// If set, it takes the requests.
	recorder *Recorder
	*cluster
	// One per member.
	pools   []*http.Transport
	lanes   lanes
	base    string
	timeout time.Duration
	log     *slog.Logger
}

func newTransport(config Config, cluster *cluster, connections int) *transport {
	t := &transport{
		cluster: cluster,
		lanes:   newLanes(),
		base:    namespacesPath + "/" + escape(config.Namespace),
		timeout: config.Timeout,
		log:     config.Logger,
	}
	for range cluster.members {
		t.pools = append(t.pools, &http.Transport{
			DialContext:         dialer.DialContext,
			DialTLSContext:      limitHandshakes(config.dialTLS),
			DisableCompression:  true,
			MaxConnsPerHost:     connections,
			MaxIdleConnsPerHost: 100,
			IdleConnTimeout:     5 * time.Second,
		})
	}
	return t
}

// send retries a request until it succeeds, fails for good or runs out of time, and decodes the response into out.
func (t *transport) send(ctx context.Context, r request, out any) error {
	return t.resume(ctx, r, out, time.Now(), attempts{})
}

// sendOnce makes one attempt for several callers. It calls onOverdue while they have most of their timeout left, and
// then keeps waiting for a late response.
func (t *transport) sendOnce(r request, out any, onOverdue func()) *failure {
	body, err := r.marshal()
	ctx, limits := context.Background(), t.timeouts(r.isSmall(body), attempts{}, 0, t.timeout/4, t.timeout)
	if err != nil || len(body) > maxRequestBytes || !t.lanes.calls.acquire(ctx, time.Now().Add(limits.failOver)) {
		return &failure{}
	}
	defer t.lanes.calls.release()
	_, f := t.attempt(ctx, limits, r.method, r.path, body, out, func(_ *flight, f *failure) (any, error) {
		onOverdue()
		return nil, f.err
	})
	return f
}

// resume is send for a call that has a history.
func (t *transport) resume(ctx context.Context, r request, out any, start time.Time, history attempts) error {
	if t.recorder != nil {
		return t.recorder.respond(r, out)
	}
	if len(t.members) == 0 {
		return errRecorder
	}
	if r.wait < 0 || r.wait > maxWait {
		return errorf("INVALID_FIELD", "the wait must be 0 to %v, got %v", maxWait, r.wait)
	}
	// The first poll does not queue, so that a wait for something that is ready returns at once.
	waitEnd, queueEnd := start.Add(r.wait), time.Time{}
	for {
		cutShort, err := t.retry(ctx, r, out, waitEnd, queueEnd, history)
		if err != nil || !cutShort {
			return err
		}
		if !isPending(out) {
			if r.body != nil {
				return nil
			}
			// The short poll left out the task's payload and result.
			waitEnd = time.Now()
		}
		if write, ok := r.body.(*v1.WriteRequest); ok {
			// The store remembers that the transaction with this id did not commit.
			write.RequestID = newID()
		}
		queueEnd = waitEnd
		reflect.ValueOf(out).Elem().SetZero()
	}
}

// retry repeats a request until it succeeds, and reports whether its long poll was cut short.
func (t *transport) retry(
	ctx context.Context, r request, out any, waitEnd, queueEnd time.Time, history attempts,
) (cutShort bool, err error) {
	timeout := t.timeoutOf(r)
	start, deadline := time.Now(), waitEnd.Add(timeout)
	for ctx.Err() == nil && !history.hasLateResponse() {
		lane, maxPoll := t.lanes.acquire(ctx, &r, waitEnd, queueEnd, deadline)
		if lane == nil {
			if history.last == nil && ctx.Err() == nil {
				history.last = &failure{err: errorf("QUOTA", "timed out waiting for a free connection")}
			}
			break
		}
		sent := time.Now()
		left := max(waitEnd.Sub(sent), 0)
		wait := min(left, maxPoll)
		path, body, err := r.encode(wait, wait < left)
		if err != nil {
			lane.release()
			return false, err
		}
		limits := t.timeouts(r.isSmall(body), history, wait, timeout/2, deadline.Sub(sent))
		a, f := t.attempt(ctx, limits, r.method, path, body, out, t.resender(ctx, r, out, lane, start, waitEnd, history))
		if a.wasOverdue {
			return false, a.outcome(&r, out, f)
		}
		lane.release()
		if f == nil {
			if batch, ok := out.(*v1.CreateBatchResponse); ok && history.inDoubt {
				markOutcomesUnknown(batch)
			}
			// The store rejects a transaction early if waiting cannot help.
			early := lane == t.lanes.transactions && time.Since(sent) < wait/2
			return wait < left && !early, nil
		}
		if !t.backOff(ctx, &r, &history, f, start, deadline) {
			break
		}
	}
	return false, history.err(ctx.Err())
}

// resender returns the function that continues retry after an overdue attempt, which holds a slot in the lane.
func (t *transport) resender(
	ctx context.Context, r request, out any, lane *lane, start, waitEnd time.Time, history attempts,
) resender {
	return func(overdue *flight, f *failure) (any, error) {
		lane.release()
		// The copies keep the originals off the heap.
		r, history := r, history
		history.overdue = append(history.overdue, overdue)
		if !t.backOff(ctx, &r, &history, f, start, waitEnd.Add(t.timeoutOf(r))) {
			return nil, history.err(ctx.Err())
		}
		response := reflect.New(reflect.TypeOf(out).Elem()).Interface()
		_, err := t.retry(ctx, r, response, waitEnd, time.Time{}, history)
		return response, err
	}
}

func (t *transport) timeoutOf(r request) time.Duration {
	if r.timeout > 0 {
		return r.timeout
	}
	return t.timeout
}

// backOff records a failure and pauses, unless there should be no further attempt.
func (t *transport) backOff(ctx context.Context, r *request, history *attempts, f *failure, start, deadline time.Time) bool {
	f.inDoubt = f.inDoubt && !r.readOnly
	pause, again := history.next(f, len(t.members), rand.Float64())
	if !again || ctx.Err() != nil || time.Until(deadline) <= pause {
		return false
	}
	if !history.warned && time.Since(start) > warnAfter {
		history.warned = true
		t.log.Warn("taskstore: retrying a request", "error", f.err, "for", time.Until(deadline).Round(time.Second))
	}
	sleep(ctx, pause)
	return true
}

func (t *transport) failOver(from int64) {
	// A concurrent call may have failed over already.
	t.current.CompareAndSwap(from, (from+1)%int64(len(t.members)))
	// A Service may route a new connection to another member.
	t.pools[from].CloseIdleConnections()
}

func (t *transport) exchange(ctx context.Context, a *flight, index int, method, path string, body []byte, out any) *failure {
	member := t.members[index]
	a.trace.GotConn = func(httptrace.GotConnInfo) { a.connected.Store(true) }
	ctx = httptrace.WithClientTrace(ctx, &a.trace)
	if !strings.HasPrefix(path, namespacesPath) {
		path = t.base + path
	}
	req, err := http.NewRequestWithContext(ctx, method, member.url+path, bytes.NewReader(body))
	if err != nil {
		return &failure{err: errorf("INVALID_FIELD", "%v", err)}
	}
	req.URL.RawQuery = strings.TrimSuffix(v1.VersionQuery+"&"+req.URL.RawQuery, "&")
	req.Header.Set("Content-Type", "application/json")
	records, isGet := out.(*v1.GetRecordsResponse)
	if isGet {
		req.Header.Set("Accept", v1.ProtobufType+", application/json")
	}
	if incarnation := t.incarnation.Load(); incarnation != 0 {
		req.Header.Set(incarnationHeader, strconv.FormatUint(incarnation, 10))
	}
	var token string
	if member.secure {
		var invalid *Error
		if token, invalid = t.token.read(); invalid != nil {
			return &failure{err: invalid}
		}
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := t.pools[index].RoundTrip(req)
	if err != nil {
		return noResponse(member.url, err, a.connected.Load())
	}
	content, err := readBody(response)
	if err != nil {
		return noResponse(member.url, err, true)
	}
	if response.StatusCode >= http.StatusMultipleChoices {
		if token != "" {
			// A proxy's error page may quote the request.
			content = bytes.ReplaceAll(content, []byte(token), []byte("[token]"))
		}
		return rejection(member.url, response.StatusCode, response.Header, content)
	}
	if isGet && response.Header.Get("Content-Type") == v1.ProtobufType {
		err = records.UnmarshalProtobuf(content)
	} else {
		err = unmarshalMessage(content, out)
	}
	if err != nil {
		return noResponse(member.url, fmt.Errorf("malformed response: %w", err), true)
	}
	t.observe(response.Header, out)
	return nil
}

func readBody(response *http.Response) ([]byte, error) {
	defer response.Body.Close()
	expected := min(max(response.ContentLength, 0), maxResponseBytes)
	content := bytes.NewBuffer(make([]byte, 0, expected+bytes.MinRead))
	if _, err := content.ReadFrom(io.LimitReader(response.Body, maxResponseBytes+1)); err != nil {
		return nil, err
	}
	if content.Len() > maxResponseBytes {
		return nil, fmt.Errorf("the response has more than %d bytes", maxResponseBytes)
	}
	return content.Bytes(), nil
}

// sleep reports whether the time passed before the context ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}
