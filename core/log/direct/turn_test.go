package direct

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

// heldFor returns how long a copy holds its appends back after a fetch that shows the requests.
func heldFor(l *Log, requests ...turn) time.Duration {
	l.latest = &store.Reply{Lead: &store.Lead{}}
	for _, r := range requests {
		l.latest.Hints = append(l.latest.Hints, r.hint())
	}
	l.yieldTurns()
	return max(l.turns.heldUntil, l.env.Now).Sub(l.env.Now)
}

func TestATurnLeavesHalfOfTheLease(t *testing.T) {
	for ttl, want := range map[time.Duration]time.Duration{time.Second: 500 * time.Millisecond, time.Minute: maxTurn} {
		l := New(&log.Env{Config: log.Config{ID: 1, DirectTTL: ttl}})
		if got := heldFor(l, turn{copy: 2, lasts: time.Hour}); got != want {
			t.Errorf("with a TTL of %v, a copy waits %v; want %v", ttl, got, want)
		}
	}
}

func apply(t *testing.T, g *registry.Registry, c *logpb.Command) {
	t.Helper()
	if c.GetKeeper() == nil {
		c.RequestId = fmt.Sprint("request-", g.Revision())
	}
	data, err := proto.Marshal(&logpb.Entry{WallNs: 1, Commands: []*logpb.Command{c}})
	if err != nil {
		t.Fatal(err)
	}
	out, err := g.Apply(g.Revision()+1, 1, data)
	if err != nil || len(out.Results) > 0 && out.Results[0].GetCode() != "" {
		t.Fatalf("%v: %v, %v", c, out, err)
	}
}

func TestACopyDoesNotWaitWhileItsLeaseNeedsAnAppend(t *testing.T) {
	for name, blocks := range map[string]*logpb.Command{
		"evicted": {Kind: &logpb.Command_Transfer{Transfer: &logpb.Transfer{Scope: "s", Reason: core.AskTransfer, WithinNs: new(int64)}}},
		"unresponsive": {Kind: &logpb.Command_Keeper{
			Keeper: &logpb.KeeperDecision{Kind: logpb.KeeperDecision_KIND_NOTE, Session: 1, Term: 1, Number: 1},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			g := registry.New(0)
			apply(t, g, &logpb.Command{Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "test", Voters: []uint64{1}}}})
			apply(t, g, &logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{
				Scopes: []*logpb.ScopeSpec{{Id: "s", Kind: "custom"}},
			}}})
			apply(t, g, &logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
				MemberId: "a", TtlNs: int64(time.Second), Weight: 1, Stands: []*logpb.Stand{{Selector: &logpb.Selector{Kind: "custom"}}},
			}}})
			env := &log.Env{Config: log.Config{ID: 1, DirectTTL: time.Second}, Registry: g}
			owner, other, request := New(env), New(env), turn{copy: 2, lasts: time.Second}
			owner.Renew(1, &core.Keepalive{Session: 1, Number: 1})
			if heldFor(owner, request) == 0 {
				t.Error("a copy that can renew its lease does not wait")
			}
			apply(t, g, blocks)
			if got := heldFor(owner, request); got > 0 {
				t.Errorf("the session's copy waits %v", got)
			}
			if heldFor(other, request) == 0 {
				t.Error("another copy does not wait")
			}
		})
	}
}

func TestARequestForATurnIsHonouredOnce(t *testing.T) {
	l := New(&log.Env{Config: log.Config{ID: 1, DirectTTL: core.MaxDirectTTL}})
	first, second := turn{copy: 2, index: 1, lasts: time.Second}, turn{copy: 2, index: 5, lasts: time.Second}
	for _, fetch := range []struct {
		name  string
		after time.Duration
		shows []turn
		want  time.Duration
	}{
		{"a new request", 0, []turn{first}, time.Second},
		{"the same request", 400 * time.Millisecond, []turn{first}, 600 * time.Millisecond},
		{"no hints", time.Second, nil, 0},
		{"the ended request", 0, []turn{first}, 0},
		{"the next request", 0, []turn{second}, time.Second},
		{"no hints, much later", 2 * turnKeptFor, nil, 0},
	} {
		l.env.Now = l.env.Now.Add(fetch.after)
		if got := heldFor(l, fetch.shows...); got != fetch.want {
			t.Errorf("after a fetch with %s, the copy waits %v; want %v", fetch.name, got, fetch.want)
		}
	}
	if n := len(l.turns.others); n > 0 {
		t.Errorf("%d old requests are still remembered", n)
	}
}
