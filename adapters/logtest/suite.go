//go:build unix

// Package logtest is the conformance suite for the drivers of external stores.
//
// [Store] checks a driver against the contract of package core/store. It calls a real server through a proxy that
// delays, drops and cuts connections, while the server is killed, paused, filled and rolled back. [Replicas] checks
// that replicas on the store give the same answers and events as replicas on Raft, that a restarted replica reaches the
// same state, and that all replicas stop when the store is rolled back.
//
// The suite is itself tested against deliberately broken stores. Set LEADERSHIP_CHAOS=1 to make its loops ten times
// longer.
package logtest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// LogStore is what an adapter offers of a store; see store.Call.
type LogStore interface {
	Do(ctx context.Context, c *store.Call) *store.Reply
	Close() error
}

// Site is where a log lies.
type Site struct {
	// Address is where the server is reached, host:port: a proxy, or the server.
	Address string
	// ClusterID is whose log it is.
	ClusterID string
	// Place is a name for all of it: a prefix of keys, a schema. Lower-case letters
	// and digits, beginning with a letter; each case has its own.
	Place string
}

// ServerOptions choose the server that the suite starts from the installed programs. Its field Kind is "etcd", "postgres", "redis" or "s3".
type ServerOptions = storeserver.Options

// Server is a server that the suite has started.
type Server = storeserver.Server

// Factory is a kind of store: how to start its server and open a log on it.
type Factory struct {
	// Server is started by the suite; Dir and Port are the suite's.
	Server ServerOptions
	// Open opens a log, and makes in the server what is needed for that.
	Open func(ctx context.Context, at Site) (LogStore, error)
	// SameAfterRestart says that the identity of the server survives a restart, for a
	// store whose cluster keeps what it acknowledged through one.
	SameAfterRestart bool
	// Damages are ways in which data can be unfit, made directly in the server; each
	// must be found out by Open or by the first call.
	Damages []Damage
	// Fill makes the server full, so that writing fails, and returns how to make room
	// again; that may restart the server.
	Fill func(ctx context.Context, s *Server) (makeRoom func(context.Context) error, err error)
}

// Damage is something wrong with the data at a site that holds a log.
type Damage struct {
	Name string
	Do   func(ctx context.Context, at Site) error
	// Want is a part of what the refusal says.
	Want string
}

// long reports whether the long versions are run: make chaos.
func long() bool { return os.Getenv("LEADERSHIP_CHAOS") == "1" }

// scale is n, or many times that in the long version; with -short, which runs beside
// the race detector, a quarter.
func scale(n int) int {
	switch {
	case long():
		return n * 10
	case testing.Short():
		return max(n/4, 1)
	}
	return n
}

// largeSnapshot is as large as the snapshots of a large registry get, in bytes.
func largeSnapshot() int {
	switch {
	case long():
		return core.MaxSnapshotBytes
	case testing.Short():
		return 4 << 20
	}
	return 20 << 20
}

// bulkTimeout is the time limit of a call that writes a large snapshot.
const bulkTimeout = 60 * time.Second

// cases are the contract. Those with a server do something to it, or to the network.
var cases = []struct {
	name   string
	run    func(b *bench)
	server bool
}{
	{name: "random calls", run: randomCalls},
	{name: "readers", run: readers},
	{name: "limits", run: limits},
	{name: "unfit data", run: unfitData},
	{name: "storm", run: storm},
	{name: "late calls", run: lateCalls, server: true},
	{name: "full server", run: fullServer, server: true},
	{name: "older copy", run: olderCopy, server: true},
	{name: "audit trail", run: auditTrail},
}

// Store runs the whole contract on a kind of store. It takes about half a minute;
// with LEADERSHIP_CHAOS=1 in the environment the loops are ten times as long.
func Store(t *testing.T, f Factory) {
	t.Helper()
	server := start(t, &f)
	for i, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			b := &bench{t: t, seed: uint64(i), open: f.Open, factory: &f, server: server,
				site: Site{Address: server.Address(), ClusterID: fmt.Sprint("cluster-", i), Place: fmt.Sprint("case", i)}}
			if err := b.perform(c.run); err != nil {
				t.Error(err)
			}
		})
	}
}

// start starts a server of a kind, which ends with the test.
func start(t testing.TB, f *Factory) *storeserver.Server {
	t.Helper()
	o := f.Server
	o.Dir = filepath.Join(t.TempDir(), "server")
	server, err := storeserver.Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Kill)
	return server
}
