// Package taskstore is the client and worker for TaskStore, a replicated task queue.
//
// A [Queue] names a queue together with the types of its payloads and results. Producers create tasks through it, and
// a [Worker] runs its handler. A [Store] is the connection, and has the calls that need no types: queue settings,
// schedules, records, locks and watches.
//
// Every call is retried, on another member if there is one, until [Config.Timeout] passes or its context ends. That is
// safe because ids are generated before the first attempt.
package taskstore

import (
	"context"
	"iter"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	v1 "taskstore.dev/go/internal/v1"
)

// Store is a client for one namespace of a store. It is safe for concurrent use.
type Store struct {
	config    Config
	log       *slog.Logger
	transport *transport
	*coalescers
	reads consistency
	// If set, it takes the creates, and there are no members.
	recorder *Recorder
}

// New checks the configuration and returns a client. It connects on first use.
func New(config Config) (*Store, error) {
	if err := config.checkEnvironment(); err != nil {
		return nil, err
	}
	config = config.withDefaults()
	members, err := config.members()
	if err != nil {
		return nil, err
	}
	cluster := &cluster{members: members, token: tokenFile{path: config.TokenFile}}
	return newStore(config, cluster, maxConnections), nil
}

// newStore returns a client with connections of its own: at most that many to each member.
func newStore(config Config, cluster *cluster, connections int) *Store {
	s := &Store{config: config, log: config.Logger, transport: newTransport(config, cluster, connections)}
	s.coalescers = s.newCoalescers()
	return s
}

// Close closes the idle connections. A later call opens new ones.
func (s *Store) Close() {
	for _, pool := range s.transport.pools {
		pool.CloseIdleConnections()
	}
}

// call sends a request and returns its response.
func (s *Store) call[Response any](ctx context.Context, r request) (*Response, error) {
	var response Response
	if err := s.transport.send(ctx, r, &response); err != nil {
		return nil, err
	}
	return &response, nil
}

// fetch is call for a response that has a public type.
func (s *Store) fetch[Response, T any](ctx context.Context, r request, read func(*Response) T) (T, error) {
	response, err := s.call[Response](ctx, r)
	return read(response), err
}

func get(path string, query url.Values) request {
	return request{method: http.MethodGet, path: path, query: query, readOnly: true}
}

func post(path string, body any) request {
	return request{method: http.MethodPost, path: path, body: body}
}

// escape makes text one path segment. Unlike url.PathEscape, it also escapes the colon that starts a verb.
func escape(text string) string {
	return strings.ReplaceAll(url.QueryEscape(text), "+", "%20")
}

// paginate yields the items of a list, and requests each page when it is needed. An error ends the sequence.
func (s *Store) paginate[Page, T any](
	ctx context.Context, path string, query url.Values, read func(*Page) (items []T, next string),
) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		// Pages grow, so that a loop that stops early has not read much.
		size, token := 100, ""
		for {
			paged := url.Values{"page_size": {strconv.Itoa(size)}}
			maps.Copy(paged, query)
			if revision := s.transport.minRevision(s.reads); revision != nil && path == recordsPath {
				paged.Set("min_revision", strconv.FormatUint(*revision, 10))
			}
			if token != "" {
				paged.Set("page_token", token)
			}
			page, err := s.call[Page](ctx, get(path, paged))
			if err != nil {
				yield(*new(T), err)
				return
			}
			items, next := read(page)
			for _, item := range items {
				if !yield(item, nil) {
					return
				}
			}
			if next == "" {
				return
			}
			size, token = v1.ListPageSizeMax, next
		}
	}
}

func readAll[Wire, T any](items []Wire, read func(*Wire) T) []T {
	all := make([]T, len(items))
	for i := range items {
		all[i] = read(&items[i])
	}
	return all
}
