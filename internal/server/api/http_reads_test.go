package api

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// withAPI serves the real operations on the site's node.
func withAPI(o *settings) { o.Operations = nil }

// leaders is the answer of /control/leaders to a client that has no schema.
type leaders struct {
	GeneratedAt         time.Time
	Revision, LastFence uint64
	Tokens              []wire.Token
}

func recordsIn(t *testing.T, text string) []*controlpb.AuditRecord {
	t.Helper()
	var answer controlpb.ReadAuditResponse
	if err := protojson.Unmarshal([]byte(text), &answer); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
	return answer.Records
}

func TestLeaders(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t, withAPI)
		st.node.Declare("global-control", "shard/a/0", "job")
		st.node.SetExpires(st.node.Wall + int64(2*time.Second))
		st.node.Join("node-1")
		resp, text := st.get("/control/leaders")
		all := read[leaders](t, text)
		if resp.StatusCode != http.StatusOK || resp.Header.Get("Content-Type") != "application/json" || all.Revision != 4 || len(all.Tokens) != 3 {
			t.Fatalf("%d %s", resp.StatusCode, text)
		}
		first := all.Tokens[0]
		if first.Scope != "global-control" || first.LeaderID != "node-1" || first.Term != 1 || first.FenceToken == 0 ||
			first.ExpiresAt.UnixNano() != st.node.ExpiresAt(1) || first.IssuedAt.UnixNano() != st.node.Wall {
			t.Errorf("token %+v", first)
		}
		_, text = st.get("/control/leaders?scope=shard/a/0&linearizable=true")
		if one := read[leaders](t, text); len(one.Tokens) != 1 || one.Tokens[0].Labels["shardId"] != "0" {
			t.Errorf("one scope: %s", text)
		}
		st.node.Leave(1)
		_, text = st.get("/control/leaders?scope=job")
		if none := read[leaders](t, text); none.Tokens == nil || len(none.Tokens) != 0 {
			t.Errorf("a vacant scope: %s", text)
		}
	})
}

func TestAudit(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t, withAPI)
		st.node.Declare("a", "b")
		s1 := st.node.Join("node-1")
		st.node.Join("node-2")
		st.node.Leave(s1)
		seqs := func(path string) (out []uint64) {
			_, text := st.get(path)
			for _, r := range recordsIn(t, text) {
				out = append(out, r.Seq)
			}
			return out
		}
		for path, want := range map[string]string{
			"/control/audit":                         "[1 2 3 4 5 6 7 8]",
			"/control/audit?limit=2":                 "[7 8]",
			"/control/audit?after=3&limit=2":         "[4 5]",
			"/control/audit?after=8":                 "[]",
			"/control/audit?scope=a":                 "[1 3 5 7]",
			"/control/audit?scope=a&limit=1":         "[7]",
			"/control/audit?scope=a&after=1&limit=1": "[3]",
		} {
			if got := fmt.Sprint(seqs(path)); got != want {
				t.Errorf("%s: %s, want %s", path, got, want)
			}
		}
		_, text := st.get("/control/audit")
		records := recordsIn(t, text)
		for i := 1; i < len(records); i++ {
			if records[i].PreviousHash != records[i-1].Hash || records[i].Hash == "" {
				t.Errorf("record %d does not follow", records[i].Seq)
			}
		}
	})
}

func TestLinearizableReadWaitsAndGivesUp(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t, func(o *settings) {
			o.Window = 20 * time.Millisecond
			withAPI(o)
		})
		st.node.Barrier = func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		}
		resp, text := st.get("/control/leaders?linearizable=true")
		if p := read[wire.Problem](t, text); resp.StatusCode != http.StatusServiceUnavailable || !strings.Contains(p.Detail, "within 20ms") || resp.Header.Get("Retry-After") != "1" {
			t.Errorf("%d %s", resp.StatusCode, text)
		}
		// What is acknowledged before the barrier returns is in the answer.
		st.node.Barrier = func(context.Context) error {
			st.node.Declare("late")
			st.node.Join("node-1")
			return nil
		}
		if _, text := st.get("/control/leaders?linearizable=true"); len(read[leaders](t, text).Tokens) != 1 {
			t.Errorf("read before the barrier: %s", text)
		}
	})
}

func TestRetiredHistoryIsGone(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t, withAPI)
		st.node.Declare("job")
		st.node.Overrun()
		resp, text := st.get("/control/audit?after=1")
		if p := read[wire.Problem](t, text); resp.StatusCode != http.StatusGone || p.Field != "after" || !strings.Contains(p.Detail, "the oldest is ") {
			t.Errorf("%d %s", resp.StatusCode, text)
		}
	})
}

func TestTheQueryOfAnExplanation(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t, withAPI)
		st.node.Wall = time.Date(1990, 1, 1, 12, 0, 0, 0, time.UTC).UnixNano()
		st.node.Declare("job")
		st.node.Join("a")
		for query, want := range map[string]int{
			"scope=job&at=1990-01-01T12:03:00Z": 200, "": 400, "scope=job/*": 400, "scope=job&at=9999-01-01T00:00:00Z": 400,
			"scope=job&at=noon": 400, "scope=other": 404, "scope=other&at=1990-01-01T12:03:00Z": 404,
		} {
			if resp, text := st.get("/control/explain?" + query); resp.StatusCode != want {
				t.Errorf("%s: got %d %s, want %d", query, resp.StatusCode, text, want)
			}
		}
	})
}
