// Package resolvetest gives a test binary a name server in memory. Importing the package replaces
// [net.DefaultResolver], so that no query leaves the process. Names in /etc/hosts still resolve.
package resolvetest

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/poll"
)

func init() {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go serve(server)
		return client, nil
	}}
}

var (
	names sync.Map // a *Name for each host
	count atomic.Int64
)

// Name is a host name that resolves to 127.0.0.1.
type Name struct {
	Host string
	// TwoAddresses puts 127.0.0.2 before that address.
	TwoAddresses atomic.Bool

	mu      sync.Mutex
	held    chan struct{} // closed when the name server answers again; nil while it does
	queries int
}

// New returns a name that this process has never looked up.
func New(t testing.TB) *Name {
	n := &Name{Host: fmt.Sprintf("host-%d.resolve.test", count.Add(1))}
	names.Store(n.Host, n)
	t.Cleanup(n.Answer)
	return n
}

// In returns an address or URL with the name in place of 127.0.0.1.
func (n *Name) In(address string) string { return strings.Replace(address, "127.0.0.1", n.Host, 1) }

// Hold makes the name server silent about the name until [Name.Answer] is called.
func (n *Name) Hold() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.held == nil {
		n.held = make(chan struct{})
	}
}

// Answer makes the name server answer pending and later queries.
func (n *Name) Answer() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.held != nil {
		close(n.held)
		n.held = nil
	}
}

// Asked reports whether the name server has received a query for the name.
func (n *Name) Asked() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.queries > 0
}

func (n *Name) awaitTurn() {
	n.mu.Lock()
	held := n.held
	n.queries++
	n.mu.Unlock()
	if held != nil {
		<-held
	}
}

// serve answers one query in the framing of DNS over TCP.
func serve(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	var size uint16
	if binary.Read(conn, binary.BigEndian, &size) != nil {
		return
	}
	query := make([]byte, size)
	if _, err := io.ReadFull(conn, query); err != nil {
		return
	}
	reply := answer(query)
	_, _ = conn.Write(append([]byte{0, byte(len(reply))}, reply...)) // the resolver may have given up
}

func answer(query []byte) []byte {
	const header, typeA, noSuchName = 12, 1, 3
	var labels []string
	at := header
	for ; query[at] != 0; at += 1 + int(query[at]) {
		labels = append(labels, string(query[at+1:at+1+int(query[at])]))
	}
	reply := append([]byte{query[0], query[1], 0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, query[header:at+5]...)
	n, known := names.Load(strings.Join(labels, "."))
	if !known {
		reply[3] |= noSuchName
		return reply
	}
	n.(*Name).awaitTurn()
	if query[at+2] == typeA {
		if reply[7] = 1; n.(*Name).TwoAddresses.Load() {
			reply[7] = 2
		}
		for last := reply[7]; last > 0; last-- {
			reply = append(reply, 0xc0, header, 0, typeA, 0, 1, 0, 0, 0, 30, 0, 4, 127, 0, 0, last)
		}
	}
	return reply
}

// CheckConnect checks a function that makes a new connection to the name. The function must report a first lookup that
// is late, profit from that lookup afterwards, and then work while the name server is silent.
func (n *Name) CheckConnect(t *testing.T, connect func(context.Context) error) {
	t.Helper()
	n.Hold()
	impatient, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	failed := make(chan error, 1)
	go func() { failed <- connect(impatient) }()
	poll.Until(t, "a query", n.Asked)
	giveUp()
	if err := <-failed; err == nil || !strings.Contains(err.Error(), n.Host+": the name server has not answered yet") {
		t.Fatalf("before the first answer: %v", err)
	}
	n.Answer()
	if err := connect(t.Context()); err != nil {
		t.Fatalf("after the first answer: %v", err)
	}
	n.Hold()
	if err := connect(t.Context()); err != nil {
		t.Fatalf("while the name server is silent: %v", err)
	}
}
