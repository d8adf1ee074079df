package taskstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"
)

const (
	defaultPort    = "7400"
	defaultTimeout = 30 * time.Second
)

// Config says how to connect to a store. A field that is left empty is read from the environment variable named in its
// comment, as for the CLI, and then from the mounted Secret. The files are reloaded when they change.
//
// An empty TASKSTORE_ENDPOINTS or TASKSTORE_NAMESPACE is an error, and so is an empty Endpoints that is not nil.
type Config struct {
	// Endpoints are host:port addresses, in failover order (TASKSTORE_ENDPOINTS, comma-separated). Defaults to
	// localhost:7400.
	Endpoints []string

	// Namespace of all queues, schedules and records (TASKSTORE_NAMESPACE). Defaults to "default".
	Namespace string

	// CAFile is a PEM file with the store's CA (TASKSTORE_CA_FILE). Without it, only https:// endpoints use TLS.
	CAFile string

	// ServerName is the name to verify in the server's certificate, if it differs from the host
	// (TASKSTORE_SERVER_NAME).
	ServerName string

	// CertificateFile and KeyFile are PEM files for mutual TLS (TASKSTORE_CERTIFICATE_FILE, TASKSTORE_KEY_FILE).
	CertificateFile, KeyFile string

	// TokenFile has a bearer token (TASKSTORE_TOKEN_FILE), which is sent only over TLS or loopback. Defaults to the
	// mounted token.
	TokenFile string

	// Timeout is how long a call is retried, in addition to its long-poll time. Defaults to 30 seconds.
	Timeout time.Duration

	// Logger receives warnings and the worker's messages. Defaults to [slog.Default].
	Logger *slog.Logger

	// OnCreate may change the options of each new task, for example to add the trace context. It is not called for
	// schedules.
	OnCreate func(ctx context.Context, queue string, options *Options)

	// OutboxTable is the table of [CreateTx], as TABLE or SCHEMA.TABLE. Defaults to taskstore_outbox.
	OutboxTable string
}

// checkEnvironment rejects an empty variable that would select the default store or namespace.
func (c Config) checkEnvironment() error {
	check := func(name string, isRead bool) error {
		if value, isSet := os.LookupEnv(name); isRead && isSet && value == "" {
			return fmt.Errorf("taskstore: %s is set but empty; unset it to use the default", name)
		}
		return nil
	}
	return cmp.Or(check("TASKSTORE_ENDPOINTS", c.Endpoints == nil), check("TASKSTORE_NAMESPACE", c.Namespace == ""))
}

func (c Config) withDefaults() Config {
	fill := func(field *string, name, fallback string) {
		*field = cmp.Or(*field, os.Getenv("TASKSTORE_"+name), fallback)
	}
	if endpoints := os.Getenv("TASKSTORE_ENDPOINTS"); c.Endpoints == nil && endpoints != "" {
		c.Endpoints = []string{endpoints}
	}
	fill(&c.Namespace, "NAMESPACE", "default")
	fill(&c.CAFile, "CA_FILE", "")
	fill(&c.ServerName, "SERVER_NAME", "")
	fill(&c.CertificateFile, "CERTIFICATE_FILE", "")
	fill(&c.KeyFile, "KEY_FILE", "")
	fill(&c.TokenFile, "TOKEN_FILE", "")
	if c = c.withMounted(); c.Endpoints == nil {
		c.Endpoints = []string{"localhost"}
	}
	c.Endpoints = strings.Split(strings.Join(c.Endpoints, ","), ",")
	c.Timeout = cmp.Or(c.Timeout, defaultTimeout)
	c.OutboxTable = cmp.Or(c.OutboxTable, "taskstore_outbox")
	c.Logger = cmp.Or(c.Logger, slog.Default())
	return c
}

// A member is one endpoint, which may also be a load balancer.
type member struct {
	url string
	tls bool
	// Whether a token may be sent to it.
	secure bool
}

// members checks the configuration, so that a mistake is reported before the first request.
func (c Config) members() ([]member, error) {
	if c.Timeout < 0 {
		return nil, fmt.Errorf("taskstore: Timeout must not be negative, got %v", c.Timeout)
	}
	if (c.CertificateFile == "") != (c.KeyFile == "") {
		return nil, errors.New("taskstore: CertificateFile and KeyFile must be given together")
	}
	var members []member
	usesTLS := false
	for _, endpoint := range c.Endpoints {
		m, err := parseEndpoint(strings.TrimSpace(endpoint), c.CAFile != "")
		if err != nil {
			return nil, fmt.Errorf("taskstore: the endpoint %q %w", endpoint, err)
		}
		members, usesTLS = append(members, m), usesTLS || m.tls
	}
	if !usesTLS && c.CertificateFile != "" {
		return nil, errors.New("taskstore: a client certificate requires TLS: set CAFile")
	}
	if _, err := c.loadTLS(""); err != nil {
		return nil, fmt.Errorf("taskstore: %w", err)
	}
	return members, nil
}

func parseEndpoint(endpoint string, hasCA bool) (member, error) {
	switch {
	case strings.Contains(endpoint, "://"):
	case hasCA:
		endpoint = "https://" + endpoint
	default:
		endpoint = "http://" + endpoint
	}
	u, err := url.Parse(endpoint)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" ||
		u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
		return member{}, errors.New("must be host:port")
	}
	host, port, isTLS := u.Hostname(), cmp.Or(u.Port(), defaultPort), u.Scheme == "https"
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return member{}, errors.New("must have a port of at most 65535")
	}
	if hasCA && !isTLS {
		return member{}, errors.New("does not use TLS, but a CA file is given")
	}
	address, _ := netip.ParseAddr(host)
	return member{
		url:    (&url.URL{Scheme: u.Scheme, Host: net.JoinHostPort(host, port)}).String(),
		tls:    isTLS,
		secure: isTLS || host == "localhost" || address.IsLoopback(),
	}, nil
}
