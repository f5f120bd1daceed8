package nodecert

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"slices"
	"sync"
	"time"
)

const (
	// maxMembers bounds the members whose certificates are tracked. It is twice the registry's limit on sessions.
	maxMembers = 20_000
	// keepFor is how long a member is remembered after its last call. It spans the pauses of a member without a stream.
	keepFor = 2 * time.Minute
	// maxNamed bounds the members that one log line names.
	maxNamed = 20
	// RemindEvery is how often a warning is repeated.
	RemindEvery = 24 * time.Hour
)

// Members tracks the certificates of the members that use a node. It is safe for concurrent use.
type Members struct {
	// Expiring receives a value when a member that is new here presents a certificate that is due.
	Expiring chan struct{}

	mu   sync.Mutex
	seen map[string]*member
}

type member struct {
	leaf     *x509.Certificate
	expiry   Expiry
	calls    int       // in progress
	lastCall time.Time // when it ended
	warned   time.Time
}

// NewMembers returns an empty set.
func NewMembers() *Members {
	return &Members{Expiring: make(chan struct{}, 1), seen: map[string]*member{}}
}

// Observe notes a member's call, which lasts until ctx ends. A call without a certificate is ignored.
func (ms *Members) Observe(ctx context.Context, id string, conn *tls.ConnectionState) {
	if conn == nil || len(conn.VerifiedChains) == 0 {
		return
	}
	ms.mu.Lock()
	defer ms.mu.Unlock()
	m, leaf := ms.seen[id], conn.VerifiedChains[0][0]
	if m == nil && len(ms.seen) >= maxMembers {
		return
	}
	if m == nil || !m.leaf.Equal(leaf) {
		expiry := LeafExpiry(leaf)
		if ca := chainExpiry(conn.VerifiedChains); ca.At.Before(expiry.At) {
			expiry = ca
		}
		if m != nil && m.calls > 0 && expiry.At.Before(m.expiry.At) {
			return // a connection from before the member renewed its certificate
		}
		m = &member{leaf: leaf, expiry: expiry}
		ms.seen[id] = m
		if expiry.Due() {
			select {
			case ms.Expiring <- struct{}{}:
			default:
			}
		}
	}
	m.calls++
	context.AfterFunc(ctx, func() {
		ms.mu.Lock()
		defer ms.mu.Unlock()
		m.calls, m.lastCall = m.calls-1, time.Now()
	})
}

// prune forgets the members that have gone. mu is held.
func (ms *Members) prune() {
	for id, m := range ms.seen {
		if m.calls == 0 && time.Since(m.lastCall) >= keepFor {
			delete(ms.seen, id)
		}
	}
}

// Summary returns the first expiry, which is zero without members, and the number of certificates that are due.
func (ms *Members) Summary() (first time.Time, due uint64) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.prune()
	for _, m := range ms.seen {
		if first.IsZero() || m.expiry.At.Before(first) {
			first = m.expiry.At
		}
		if m.expiry.Due() {
			due++
		}
	}
	return first, due
}

// Warn logs one line about the members whose certificates are due, except those that it has reported within
// [RemindEvery]. It must be called regularly, because it also forgets members.
func (ms *Members) Warn(logger *slog.Logger) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.prune()
	var due []string
	for id, m := range ms.seen {
		if m.expiry.Due() && time.Since(m.warned) >= RemindEvery {
			due, m.warned = append(due, id), time.Now()
		}
	}
	if len(due) == 0 {
		return
	}
	slices.SortFunc(due, func(a, b string) int { return ms.seen[a].expiry.At.Compare(ms.seen[b].expiry.At) })
	first, todo := ms.seen[due[0]].expiry, "renew it; a member that does not use the Go SDK must then reconnect"
	if first.CA != "" {
		todo = "its CA, " + first.CA + ", expires first; " + ReplaceCA
	}
	logger.Warn("the certificate of a member expires soon", "members", due[:min(len(due), maxNamed)], "count", len(due), "expires", first.At, "todo", todo)
}
