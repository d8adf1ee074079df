package taskstore

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
)

// loadTLS reads the current certificate files.
func (c Config) loadTLS(host string) (*tls.Config, error) {
	config := &tls.Config{ServerName: host, NextProtos: []string{"http/1.1"}}
	if c.ServerName != "" {
		config.ServerName = c.ServerName
	}
	if c.CAFile != "" {
		pem, err := os.ReadFile(c.CAFile)
		if err != nil {
			return nil, fmt.Errorf("read the CA file: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("the CA file %s has no PEM certificate", c.CAFile)
		}
	}
	if c.CertificateFile != "" {
		pair, err := tls.LoadX509KeyPair(c.CertificateFile, c.KeyFile)
		if err != nil {
			return nil, fmt.Errorf("load the client certificate: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

// dialTLS reloads the files for every connection, because Kubernetes rotates them.
func (c Config) dialTLS(ctx context.Context, network, address string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(address)
	config, err := c.loadTLS(host)
	if err != nil {
		return nil, err
	}
	return (&tls.Dialer{NetDialer: dialer, Config: config}).DialContext(ctx, network, address)
}

// isTLSRejection reports whether one side refused the other's handshake. In TLS 1.3, a client learns that its
// certificate was refused only when it reads the first response.
func isTLSRejection(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
		alert := op.Err.Error()
		return strings.Contains(alert, "certificate") || strings.Contains(alert, "handshake")
	}
	return errors.As(err, new(*tls.CertificateVerificationError)) || errors.As(err, new(tls.RecordHeaderError))
}

// A tokenFile caches a bearer token until its file changes.
type tokenFile struct {
	path   string
	cached atomic.Pointer[token]
}

type token struct {
	text string
	file os.FileInfo
}

// read returns the token. Without a readable file there is none, and the store decides whether it needs one.
func (f *tokenFile) read() (string, *Error) {
	file, err := os.Stat(f.path)
	if err != nil {
		return "", nil
	}
	if t := f.cached.Load(); t != nil &&
		os.SameFile(t.file, file) && t.file.ModTime().Equal(file.ModTime()) && t.file.Size() == file.Size() {
		return t.text, nil
	}
	content, err := os.ReadFile(f.path)
	if err != nil {
		return "", nil
	}
	text := strings.TrimSpace(strings.TrimPrefix(string(content), "\uFEFF"))
	if strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' }) {
		return "", errorf("TOKEN_INVALID", "the token in %s must be one line of printable ASCII characters", f.path)
	}
	f.cached.Store(&token{text, file})
	return text, nil
}
