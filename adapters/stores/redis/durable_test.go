//go:build setup

package redis

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// triple is an append of three entries that belong together.
func triple(guard store.Position, identity string) *store.Call {
	c := appendOf(guard, guard.Term+1, identity, []byte("first"))
	a := c.Append
	for _, data := range []string{"second", "third"} {
		a.Lead.Last++
		a.Entries = append(a.Entries, &logpb.StoredEntry{Index: a.Lead.Last, Term: a.Lead.Term, Data: []byte(data)})
	}
	return c
}

// wholeLog fetches a log made of triples, all of it, and fails when one is not whole.
func wholeLog(t *testing.T, s *stores.Log) *store.Reply {
	t.Helper()
	r := mustDo(t, s, &store.Call{Fetch: &store.Fetch{MaxBytes: core.MaxFetchBytes}})
	if len(r.Entries)%3 != 0 || uint64(len(r.Entries)) != r.Lead.GetLast() || r.Lead.GetTerm()*3 != r.Lead.GetLast() {
		t.Fatalf("%d entries, lead record %v", len(r.Entries), r.Lead)
	}
	return r
}

// reopened waits until the server is used again after a fault.
func reopened(t *testing.T, s *stores.Log) *store.Reply {
	t.Helper()
	return await(t, s, store.OK, "")
}

// An append-only file that was cut off anywhere holds whole appends.
func TestTornFileHoldsWholeAppends(t *testing.T) {
	server := startServer(t)
	s := openStore(t, testOptions(server.Address()))
	at := store.Position{}
	for range 3 {
		at = positionOf(mustDo(t, s, triple(at, identityOf(t, s))))
	}
	file := appendOnlyFile(t, server)
	before, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	mustDo(t, s, triple(at, identityOf(t, s)))
	server.Kill()
	whole, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(whole[before.Size():], []byte("MULTI")) {
		t.Fatal("the append is no transaction in the file")
	}
	random := rand.New(rand.NewPCG(1, 1))
	for range 12 {
		size := before.Size() + 1 + random.Int64N(int64(len(whole))-before.Size()-1)
		if err := os.WriteFile(file, whole[:size], 0o600); err != nil {
			t.Fatal(err)
		}
		if err := server.Restart(t.Context()); err != nil {
			t.Fatal(err)
		}
		reopened(t, s)
		if got := wholeLog(t, s).Lead.GetLast(); got != at.Last {
			t.Fatalf("cut off at %d of %d: the log ends at %d, want %d", size, len(whole), got, at.Last)
		}
		server.Kill()
	}
}

func positionOf(r *store.Reply) store.Position {
	return store.Position{Term: r.Lead.GetTerm(), Last: r.Lead.GetLast()}
}

// appendOnlyFile is the part of the server's append-only file that it writes to.
func appendOnlyFile(t *testing.T, server *storeserver.Server) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(server.Dir(), "data", "appendonlydir", "*.incr.aof"))
	if err != nil || len(found) != 1 {
		t.Fatalf("%v, %v: want one file", found, err)
	}
	return found[0]
}

func startProxy(t *testing.T, target string) *storeserver.Proxy {
	t.Helper()
	p, err := storeserver.NewProxy(target)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

// A server whose memory is full changes nothing, and says how to go on.
func TestFullMemoryLeavesNothingHalfWritten(t *testing.T) {
	server := startServer(t)
	s := openStore(t, testOptions(server.Address()))
	identity := identityOf(t, s)
	at := positionOf(mustDo(t, s, triple(store.Position{}, identity)))
	first := &logpb.StoredSnapshot{Index: at.Last - 1, Term: at.Term, Data: []byte("small")}
	mustDo(t, s, &store.Call{Checkpoint: &store.Checkpoint{Term: at.Term, Snapshot: first}})

	operator := admin(t, server.Address())
	command(t, operator, "CONFIG", "SET", "maxmemory", "1")
	calls := map[string]*store.Call{
		"append":  triple(at, identity),
		"beat":    {Confirm: &store.Confirm{Term: at.Term, Beat: true}},
		"publish": {Publish: &store.Publish{Term: at.Term, Records: []*core.Record{{Seq: 1}, {Seq: 2}}}},
		"attest":  {Attest: &store.Attest{Identity: identity, Node: 1}},
		"close":   {Close: &store.Close{Reason: "a test"}},
		"checkpoint": {Checkpoint: &store.Checkpoint{Term: at.Term, TrimTo: at.Last, Snapshot: &logpb.StoredSnapshot{
			Index: at.Last, Term: at.Term, Data: make([]byte, 3<<20)}}},
		"replace": {Replace: &store.Replace{Guard: at, Lead: triple(at, identity).Append.Lead}},
	}
	before := contents(t, operator)
	for name, c := range calls {
		r := do(s, c)
		if r.Status != store.Failed || !strings.Contains(r.Text, "memory is full: raise maxmemory") {
			t.Errorf("%s: status %d %s", name, r.Status, r.Text)
		}
		if after := contents(t, operator); after != before {
			t.Errorf("%s changed\n%s\nto\n%s", name, before, after)
		}
	}
	if t.Failed() {
		return
	}
	command(t, operator, "CONFIG", "SET", "maxmemory", "0")
	for _, name := range []string{"beat", "publish", "attest", "checkpoint", "append", "close"} {
		mustDo(t, s, calls[name])
	}
}

// Memory that fills up in the midst of an append does not break it off.
func TestMemoryFillsUpBetweenAppends(t *testing.T) {
	server := startServer(t)
	s := openStore(t, testOptions(server.Address()))
	identity := identityOf(t, s)
	operator := admin(t, server.Address())
	used := factsOf(operator.Info(t.Context(), "memory").Val())["used_memory"]
	n, err := strconv.Atoi(used)
	if err != nil {
		t.Fatal(err)
	}
	command(t, operator, "CONFIG", "SET", "maxmemory", n+(4<<20))
	at := store.Position{}
	for {
		c := triple(at, identity)
		for _, e := range c.Append.Entries {
			e.Data = make([]byte, 300<<10)
		}
		r := do(s, c)
		if r.Status == store.Failed && at.Last > 0 && strings.Contains(r.Text, "memory is full") {
			break
		}
		if r.Status != store.OK || at.Last > 100 {
			t.Fatalf("behind %v: status %d %s", at, r.Status, r.Text)
		}
		at = positionOf(r)
	}
	if got := positionOf(wholeLog(t, s)); got != at {
		t.Fatalf("the log stands at %v, want %v", got, at)
	}
}

// contents is what lies under the prefix.
func contents(t *testing.T, operator *redis.Client) string {
	t.Helper()
	var all strings.Builder
	for _, key := range []string{"head", "names", "cells"} {
		key = testOptions("").Prefix + key
		dump, err := operator.Dump(t.Context(), key).Result()
		fmt.Fprintf(&all, "%s %x %v\n", key, dump, err)
	}
	return all.String()
}

func TestForgottenScriptsAreSentAgain(t *testing.T) {
	server := startServer(t)
	s := openStore(t, testOptions(server.Address()))
	identity := identityOf(t, s)
	at := store.Position{}
	for range 3 {
		command(t, admin(t, server.Address()), "SCRIPT", "FLUSH")
		at = positionOf(mustDo(t, s, triple(at, identity)))
	}
	wholeLog(t, s)
}

// A call whose answer was lost is not made again behind the caller's back: that one
// would be refused although it took effect.
func TestNothingIsRepeatedUnasked(t *testing.T) {
	server := startServer(t)
	network := startProxy(t, server.Address())
	s := openStore(t, testOptions(network.Address()))
	record := func(seq uint64) *store.Call {
		return &store.Call{Timeout: 5 * time.Second, Publish: &store.Publish{After: seq - 1, Records: []*core.Record{{Seq: seq}}}}
	}
	mustDo(t, s, record(1)) // the server knows the script from here on
	publish := record(2)
	network.Swallow(true)
	answer := make(chan *store.Reply)
	go func() { answer <- do(s, publish) }()
	operator := admin(t, server.Address())
	poll.Until(t, "the record was published", func() bool {
		return operator.ZLexCount(t.Context(), "/leadership/test/names", "[a/", "[a0").Val() == 2
	})
	poll.Until(t, "the answer was lost", func() bool { return network.Swallowed() > 0 })
	network.Swallow(false) // cuts the connection
	if r := <-answer; r.Status != store.Failed {
		t.Fatalf("status %d %s", r.Status, r.Text)
	}
	if r := do(s, publish); r.Status != store.Refused || r.Published != 2 {
		t.Fatalf("status %d, published %d", r.Status, r.Published)
	}
}
