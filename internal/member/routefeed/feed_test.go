package routefeed

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// node is a registry with its feed.
type node struct {
	*Feed
	t *testing.T
	g *registry.Registry
}

func newNode(t *testing.T, lines ...string) *node {
	n := &node{t: t, g: registry.New(0)}
	n.Feed = NewFeed(n)
	n.do("bootstrap", fmt.Sprint("activate version=", registry.ProtocolVersion))
	n.do(lines...)
	return n
}

func (n *node) do(lines ...string) {
	for _, text := range lines {
		line, revision := coretest.Parse(n.t, text), n.g.Revision()
		c := coretest.Commands[line.Verb](line)
		c.RequestId, c.Base = fmt.Sprint(revision), revision
		if err := registry.CompleteCommand(c); err != nil {
			n.t.Fatal(err)
		}
		entry := coretest.MustMarshal(n.t, &logpb.Entry{WallNs: int64(revision), Commands: []*logpb.Command{c}})
		if result := coretest.Must(n.g.Apply(revision+1, 1, entry)).Results[0]; result.Code != "" {
			n.t.Fatalf("%s: %v", text, result)
		}
	}
}

func (n *node) Poll(sub *registry.Subscription, limit int) ([]registry.StreamItem, time.Duration) {
	return sub.Poll(n.g, limit), 0
}

func (n *node) Records(after core.Cursor) ([]*core.Record, core.Cursor, bool) {
	records, ok := n.g.History().After(after, math.MaxInt)
	return slices.Clone(records), n.End(), ok
}

func (n *node) End() core.Cursor { return n.g.EndCursor() }

func (n *node) deliver(r *Reader, batches []Batch) {
	for _, b := range batches {
		message := &controlpb.RouteBatch{}
		if proto.Unmarshal(b.Data, message) != nil || r.Batch(message) != nil || len(b.Data) > batchBytes*5/4 {
			n.t.Fatalf("a batch of %d bytes is refused or too large", len(b.Data))
		}
	}
}

func sameLeadership(route wire.Token, t core.Token) bool {
	route.ExpiresAt = time.Time{} // the registry keeps none
	return reflect.DeepEqual(route, wire.TokenOf(t))
}

func TestLargeSnapshotsAndUpdatesArriveWhole(t *testing.T) {
	n, rng := newNode(t, "open a stands=custom", "declare other"), rand.New(rand.NewPCG(1, 0))
	for i := range 200 { // some neighbours have the same labels
		n.do(fmt.Sprintf("declare s/%d labels=note:%d%s", i, rng.IntN(20), strings.Repeat("x", 240)))
	}
	var got []wire.Token
	r := collect(&got)
	receive := func(batches []Batch) {
		t.Helper()
		got = nil
		last := len(batches) - 1
		if n.deliver(r, batches[:last]); last < 1 || len(got) > 0 {
			t.Fatalf("%d routes are applied before the last of %d batches", len(got), len(batches))
		}
		n.deliver(r, batches[last:])
		if !slices.EqualFunc(got, n.g.Tokens()[1:], sameLeadership) {
			t.Errorf("the reader's %d routes differ from the registry's", len(got))
		}
	}
	snapshot := coretest.Must(n.Snapshot("s/*"))
	receive(slices.Concat(snapshot.Batches, coretest.Must(n.Update("s/*", snapshot.Cursor, n.End())).Batches))
	n.do("open b stands=custom", "open c stands=custom", "open d stands=custom", "close 1", "close 2")
	receive(coretest.Must(n.Update("s/*", snapshot.Cursor, n.End())).Batches)
}

func TestAnUpdateHasOneRouteForEachChangedScope(t *testing.T) {
	const expire = " term=1 number=1"
	for lines, want := range map[string]string{
		"close 1":                            "fence 2",
		"close 1 lapsed=1":                   "fence 2",
		"resign 1 s 1 lapsed=1":              "fence 2",
		"close 1; close 2":                   "ended",
		"expire 1" + expire + "; close 2":    "ended expired",
		"close 1; expire 2" + expire:         "ended",
		"expire 1" + expire:                  "fence 2 expired",
		"cordon-scopes s":                    "cordoned true",
		"cordon-scopes s; close 1":           "ended cordoned true",
		"cordon-scopes s; uncordon-scopes s": "cordoned false",
	} {
		n := newNode(t, "declare s", "open a stands=custom", "open b stands=custom")
		from := n.End()
		n.do(strings.Split(lines, ";")...)
		var got []string
		n.deliver(&Reader{Apply: func(u Update) {
			for _, c := range slices.Concat(u.Parts...) {
				got = append(got, describe(&c))
			}
		}}, coretest.Must(n.Update("", from, from)).Batches)
		if !slices.Equal(got, []string{want}) {
			t.Errorf("%s: got %q, want %q", lines, got, want)
		}
	}
}

func describe(c *Change) (text string) {
	if c.Led() {
		text += fmt.Sprint(" fence ", c.Fence)
	}
	if c.Ended {
		text += " ended"
	}
	if c.Expired {
		text += " expired"
	}
	if c.Cordoned != nil {
		text += fmt.Sprint(" cordoned ", *c.Cordoned)
	}
	return strings.TrimSpace(text)
}

func TestRoutersShareOnlyWhatIsRecentEnough(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := newNode(t, "open a stands=custom")
		from := n.End()
		update := func(pattern string, least core.Cursor) *Message { return coretest.Must(n.Update(pattern, from, least)) }
		n.do("declare s1")
		first, snapshot := update("", from), coretest.Must(n.Snapshot(""))
		n.do("declare s2")
		if update("", from) != first || n.SharedSnapshot("") != snapshot || !update("other", from).Empty || n.SharedSnapshot("other") != nil {
			t.Error("messages are not shared by exactly the routers with the same pattern")
		}
		if update("", n.End()).Cursor != n.End() {
			t.Error("a router that needs the latest state got an earlier one")
		}
		n.do("declare s3")
		if time.Sleep(2 * time.Second); update("", from).Cursor != n.End() || n.SharedSnapshot("") != nil {
			t.Error("old messages are shared")
		}
		if from.Revision += 100; update("", from).Cursor != from || len(update("", from).Batches) > 0 {
			t.Error("a node that is behind takes a router back")
		}
	})
}

func TestASnapshotThatNoUpdateCanFollowIsNotShared(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := newNode(t, "open a stands=custom", "declare s")
		n.g.Limit(core.MaxViewBytes, registry.Limits{History: 2})
		from := coretest.Must(n.Snapshot("")).Cursor
		n.do("declare s1 s2 s3", "declare s4")
		if coretest.Must(n.Update("", from, from)) != nil || coretest.Must(n.Snapshot("")).Cursor != n.End() {
			t.Error("a router whose records are gone gets no new snapshot")
		}
	})
}
