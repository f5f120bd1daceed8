//go:build setup

package etcd

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// refused opens a store, which must fail and say each of want.
func refused(t *testing.T, o Options, want ...string) {
	t.Helper()
	s, err := Open(t.Context(), o)
	if err == nil {
		s.Close() //nolint:errcheck // it should not have been opened
		t.Fatalf("opened, want refused: %v", want)
	}
	// Without a connection it cannot be told whether the next attempt will fail too.
	if unfit := store.IsUnfit(err); unfit == strings.Contains(err.Error(), "if etcd is listening there") {
		t.Errorf("unfit: %v, of %v", unfit, err)
	}
	for _, w := range want {
		if !strings.Contains(err.Error(), w) {
			t.Errorf("refused with %q, which does not say %q", err, w)
		}
	}
}

func TestOpenWithoutServer(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	proxy, err := storeserver.NewProxy("127.0.0.1:1")
	if err != nil {
		t.Fatal(err)
	}
	proxy.Close() // its port is free now
	_, err = Open(ctx, options(proxy.Address()))
	if err == nil || !strings.Contains(err.Error(), "refused") {
		t.Errorf("no server: %v, want that the connection was refused", err)
	}
	if errors.As(err, new(*store.UnfitError)) {
		t.Errorf("no server is said to be one that will never be there: %v", err)
	}
}

// Whoever asks with TLS where there is none, or without the certificate that is wanted, is told what
// may be wrong.
func TestTLSThatFails(t *testing.T) {
	o := options(startEtcd(t, storeserver.Options{Binary: binaries["3.7"]}).Address())
	o.Endpoints[0] = strings.Replace(o.Endpoints[0], "http:", "https:", 1)
	refused(t, o, "a client certificate")
}

func probe(call string) *store.Call {
	switch call {
	case "fetch":
		return &store.Call{Fetch: &store.Fetch{MaxBytes: 1 << 20}}
	case "trail":
		return &store.Call{Trail: &store.Trail{Limit: 100}}
	}
	return &store.Call{Confirm: &store.Confirm{}}
}

// fill writes entries 1 to 9 of term 1, a snapshot up to 4, behind which entries are
// kept, and audit records 1 to 3.
func fill(t *testing.T, s *stores.Log) {
	t.Helper()
	for i := range 9 {
		do(t, s, store.OK, &store.Call{Append: nextAppend(t, s, 1, []byte{byte(i)})})
	}
	do(t, s, store.OK, &store.Call{Checkpoint: &store.Checkpoint{
		Term: 1, Snapshot: &store.Snapshot{Index: 4, Term: 1, Data: []byte("\x01\x02\x04")}, TrimTo: 4,
	}})
	do(t, s, store.OK, &store.Call{Publish: &store.Publish{Term: 1, Records: []*core.Record{{Seq: 1}, {Seq: 2}, {Seq: 3}}}})
}

// nextAppend is one behind where the log stands, of that term.
func nextAppend(t *testing.T, s *stores.Log, term uint64, datas ...[]byte) *store.Append {
	t.Helper()
	r := do(t, s, store.OK, &store.Call{Confirm: &store.Confirm{}})
	return appendAt(r.Identity, store.Position{Term: r.Lead.GetTerm(), Last: r.Lead.GetLast()}, term, datas...)
}

func appendAt(identity string, at store.Position, term uint64, datas ...[]byte) *store.Append {
	a := &store.Append{Guard: at, Lead: &store.Lead{
		Schema: store.Schema, ClusterId: testCluster, Identity: identity, Term: term, Holder: 1, Last: at.Last,
	}}
	for _, data := range datas {
		a.Lead.Last++
		a.Entries = append(a.Entries, &store.Entry{Index: a.Lead.Last, Term: term, Data: data})
	}
	a.Lead.AppendId = []byte{byte(term), byte(a.Lead.Last >> 8), byte(a.Lead.Last)}
	return a
}
