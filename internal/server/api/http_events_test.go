package api

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/monitor/telemetry"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/server/streams"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire"
)

// reader is an SSE client as browsers have one: it knows the last id it saw.
type reader struct {
	site   *site
	lastID string
	// authorization is the header of that name.
	authorization string

	body  io.ReadCloser
	lines *bufio.Scanner
	stop  context.CancelFunc
}

func (st *site) connect(protocol string, query, lastID string) *reader {
	st.t.Helper()
	r := &reader{site: st, lastID: lastID}
	r.open(st.client(protocol, st.Pair(st.Authority.IssueClient(transport.RoleRead))), query)
	return r
}

func (r *reader) open(c *http.Client, query string) {
	r.site.t.Helper()
	ctx, stop := context.WithTimeout(r.site.t.Context(), time.Minute)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, r.site.url+"/control/events/leadership"+query, nil)
	if err != nil {
		r.site.t.Fatal(err)
	}
	if r.authorization != "" {
		req.Header.Set("Authorization", r.authorization)
	}
	if r.lastID != "" {
		req.Header.Set("Last-Event-ID", r.lastID)
	}
	resp, err := c.Do(req) //nolint:bodyclose // reader.close does
	if err != nil {
		r.site.t.Fatal(err)
	}
	if resp.StatusCode != http.StatusOK || resp.Header.Get("Content-Type") != "text/event-stream" || resp.Uncompressed {
		r.site.t.Fatalf("%d %s", resp.StatusCode, resp.Header)
	}
	r.body, r.lines, r.stop = resp.Body, bufio.NewScanner(resp.Body), stop
	r.site.t.Cleanup(r.close)
}

func (r *reader) close() {
	r.stop()
	_ = r.body.Close()
}

// next reads one event; comments and retry are skipped as browsers do.
func (r *reader) next() wire.Event {
	r.site.t.Helper()
	var kind, data string
	for r.lines.Scan() {
		name, value, _ := strings.Cut(r.lines.Text(), ": ")
		switch name {
		case "id":
			r.lastID = value
		case "event":
			kind = value
		case "data":
			data = value
		case "":
			if data == "" {
				continue
			}
			var e wire.Event
			if err := json.Unmarshal([]byte(data), &e); err != nil || e.Kind != kind {
				r.site.t.Fatalf("%v: event %q, data %s", err, kind, data)
			}
			return e
		}
	}
	r.site.t.Fatalf("the stream ended: %v", r.lines.Err())
	return wire.Event{}
}

func (r *reader) want(t *testing.T, want ...string) {
	t.Helper()
	for _, w := range want {
		if e := r.next(); fmt.Sprint(e.Kind, " ", e.Scope) != w && e.Kind+" "+e.Reason != w {
			t.Fatalf("event %s %s %s at %d.%d, want %s", e.Kind, e.Scope, e.Reason, e.Revision, e.Ordinal, w)
		}
	}
}

func TestStreamIsSnapshotMarkEvents(t *testing.T) {
	overEach(t, func(t *testing.T, protocol string) {
		st := newSiteFor(t, protocol)
		st.node.Declare("a", "b")
		st.node.SetExpires(42)
		session := st.node.Join("node-1")
		r := st.connect(protocol, "", "")
		first := r.next()
		if first.Kind != "SNAPSHOT" || first.Transport != protocol || first.Token.ExpiresAt.UnixNano() != 42 || r.lastID != "" {
			t.Errorf("first event %+v, last id %q", first, r.lastID)
		}
		if second := r.next(); second.Transport != "" || second.Scope != "b" {
			t.Errorf("second event %+v", second)
		}
		r.want(t, "OBSERVED snapshot-end")
		if r.lastID != "4.2" {
			t.Errorf("the snapshot's end is at %q", r.lastID)
		}
		st.node.Leave(session)
		r.want(t, "STEPPED_DOWN a", "STEPPED_DOWN b")
		if r.lastID != "5.2" {
			t.Errorf("after two events at %q", r.lastID)
		}
		if text := st.scrape(); !strings.Contains(text, fmt.Sprintf("mesh_leadership_streams{api=\"sse\",protocol=%q} 1", protocol)) {
			t.Errorf("the stream is not counted:\n%s", text)
		}
	})
}

// RENEWED comes to those who ask, again and again, and leaves the place to resume from.
func TestRenewalsAreToldWhenAsked(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.node.Declare("a", "b")
		st.node.SetExpires(42)
		st.node.Join("node-1")
		r := st.connect("HTTP/2.0", "?scope=a&includeRenewals=true", "")
		r.want(t, "SNAPSHOT a", "OBSERVED snapshot-end")
		at := r.lastID
		for range 3 {
			if e := r.next(); e.Kind != "RENEWED" || e.Scope != "a" || e.Token.ExpiresAt.UnixNano() != 42 || e.OccurredAt.IsZero() || r.lastID != at {
				t.Fatalf("%+v at %q, want a renewal of a at %q", e, r.lastID, at)
			}
		}
	})
}

// A stream of all scopes tells of members and nodes, with who and why; a stream of one scope
// tells what may be wrong with that scope, and nothing of members and nodes.
func TestStreamsTellOfMembersAndNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.node.Declare("a")
		all, one := st.connect(http2, "", ""), st.connect(http2, "?scope=a", "")
		all.want(t, "OBSERVED snapshot-end")
		one.want(t, "OBSERVED snapshot-end")
		st.node.ChangeMesh()
		if e := all.next(); e.Kind != "MEMBER_CORDONED" || e.LeaderID != "m" || e.Scope != "" || e.Why != "kernel update" || e.Reason != "cordon" || e.Token != nil {
			t.Errorf("cordoned: %+v", e)
		}
		for _, r := range []*reader{all, one} {
			if e := r.next(); e.Kind != "SPLIT_BRAIN" || e.Scope != "a" || e.LeaderID != "m" || e.Reason != "two-claimants" || e.Token != nil || e.CorrelationID == "" {
				t.Errorf("two claimants: %+v", e)
			}
		}
		if e := all.next(); e.Kind != "SPLIT_BRAIN" || e.Scope != "" || e.LeaderID != "gone" || e.Reason != "leader-gone" {
			t.Errorf("a leader gone: %+v", e)
		}
		if e := all.next(); e.Kind != "REGISTRAR_MOVED" || e.Subject != "node-2" || e.Why != "more room" {
			t.Errorf("moved: %+v", e)
		}
		all.want(t, "SCOPE_DECLARED last")
		st.node.Retire("a")
		one.want(t, "SCOPE_RETIRED a")
	})
}

func (st *site) scrape() string {
	_, text := st.get("/metrics")
	return text
}

func TestStreamOfOneScope(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.node.Declare("a", "b")
		session := st.node.Join("node-1")
		r := st.connect(http2, "?scope=b", "")
		r.want(t, "SNAPSHOT b", "OBSERVED snapshot-end")
		st.node.Leave(session)
		st.node.Retire("a", "b")
		r.want(t, "STEPPED_DOWN b", "SCOPE_RETIRED b")
		// A retired scope is unknown, but its last events are still owed.
		r.close()
		late := st.connect(http2, "?scope=b", "5.2")
		late.want(t, "SCOPE_RETIRED b")
	})
}

func TestAStreamWaitsForItsScope(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		r := st.connect(http2, "?scope=later", "")
		r.want(t, "OBSERVED snapshot-end")
		st.node.Declare("other", "later")
		st.node.Join("node-1")
		r.want(t, "SCOPE_DECLARED later", "ELECTED later")
	})
}

// A client that is cut again and again, at any place, and always comes back with
// the last id it saw, sees what one that never was cut sees.
func TestReconnectingMissesNothingAndSeesNothingTwice(t *testing.T) {
	st := newLoopbackSite(t)
	st.node.Declare("a", "b", "c")
	steady := st.connect(http2, "", "")
	steady.want(t, "OBSERVED snapshot-end")
	flaky := st.connect(http1, "", "")
	flaky.want(t, "OBSERVED snapshot-end")
	const rounds = 40
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := range rounds {
			st.node.Leave(st.node.Join(fmt.Sprintf("node-%d", i)))
		}
	}()
	const events = rounds * 6
	var want, got []string
	for i := range events {
		want = append(want, line(steady.next()))
		got = append(got, line(flaky.next()))
		if i%7 == 0 {
			flaky.close()
			flaky = st.connect(protocols[i%3], "", flaky.lastID)
		}
	}
	<-done
	if strings.Join(want, "\n") != strings.Join(got, "\n") {
		t.Errorf("steady saw\n%s\nflaky saw\n%s", strings.Join(want, "\n"), strings.Join(got, "\n"))
	}
}

func line(e wire.Event) string {
	return fmt.Sprintf("%d.%d %s %s %s", e.Revision, e.Ordinal, e.Kind, e.Scope, e.LeaderID)
}

func TestGoneHistoryIsAResync(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.node.Declare("job")
		st.node.Overrun()
		st.node.Join("node-1")
		r := st.connect(http2, "?scope=job", "2.1")
		if e := r.next(); e.Kind != "OBSERVED" || e.Reason != core.ReasonResync || e.Transport != "HTTP/2.0" {
			t.Errorf("first event %+v", e)
		}
		r.want(t, "SNAPSHOT job", "OBSERVED snapshot-end")
		if !strings.Contains(st.scrape(), `mesh_leadership_stream_resyncs_total{api="sse"} 1`) {
			t.Error("the resync is not counted")
		}
	})
}

func TestSilentStreamGetsComments(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t, func(o *settings) { o.Heartbeat = 5 * time.Millisecond })
		r := st.connect(http2, "", "")
		r.want(t, "OBSERVED snapshot-end")
		for alive := 0; alive < 3; {
			if !r.lines.Scan() {
				t.Fatal("the stream ended")
			}
			if r.lines.Text() == ": alive" {
				alive++
			}
		}
	})
}

// The deadline of one write must not end a stream that is silent after it.
func TestSilenceOutlastsTheWriteDeadline(t *testing.T) {
	overEach(t, func(t *testing.T, protocol string) {
		st := newSiteFor(t, protocol, func(o *settings) { o.WriteTimeout, o.Heartbeat = 200*time.Millisecond, 500*time.Millisecond })
		r := st.connect(protocol, "", "")
		r.want(t, "OBSERVED snapshot-end")
		for alive := 0; alive < 2; { // each heartbeat lies behind the deadline of the write before
			if !r.lines.Scan() {
				t.Fatalf("the stream ended: %v", r.lines.Err())
			}
			if r.lines.Text() == ": alive" {
				alive++
			}
		}
		st.node.Declare("late")
		r.want(t, "SCOPE_DECLARED late")
	})
}

func TestStreamsAreBounded(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t, func(o *settings) { o.MaxStreams = 2 })
		one := st.connect(http2, "", "")
		st.connect(http1, "", "")
		resp, text := st.get("/control/events/leadership")
		if p := read[wire.Problem](t, text); resp.StatusCode != http.StatusServiceUnavailable || p.Code != "overloaded" || resp.Header.Get("Retry-After") != "5" {
			t.Fatalf("%d %s", resp.StatusCode, text)
		}
		one.close()
		// The server learns of the end by itself.
		poll.Until(t, "the slot of a reader that left is free", func() bool { return st.server.Streams().Count(telemetry.APISSE) < 2 })
		st.connect(http2, "", "")
	})
}

// A reader that keeps its connection and stops reading is cut, and costs no other
// reader anything.
func TestStoppedReaderIsCutOverSSE(t *testing.T) {
	overEach(t, func(t *testing.T, protocol string) {
		log := &lines{}
		st := newSiteFor(t, protocol, func(o *settings) { o.WriteTimeout, o.Logger = 6*time.Second, log.logger() })
		stopped := st.connect(protocol, "", "")
		live := st.connect(http2, "", "")
		live.want(t, "OBSERVED snapshot-end")
		seen := live.drain()
		ids := make([]string, 500)
		for i := range ids {
			ids[i] = fmt.Sprintf("filler/%d/%s", i, strings.Repeat("x", 60))
		}
		written := int64(0)
		poll.Until(t, "a reader that stopped is cut", func() bool {
			if seen.Load() == written { // no faster than the live reader reads
				st.node.Declare(ids...)
				st.node.Retire(ids...)
				written += int64(2 * len(ids))
				time.Sleep(500 * time.Millisecond)
			}
			return st.server.Streams().Count(telemetry.APISSE) == 1
		})
		poll.Until(t, "the live reader has seen everything", func() bool { return seen.Load() == written })
		if !strings.Contains(st.scrape(), `mesh_leadership_streams_cut_total{api="sse"} 1`) {
			t.Error("the cut is not counted")
		}
		if said := log.String(); !strings.Contains(said, "client read nothing for 6s") {
			t.Errorf("the log says %s", said)
		}
		stopped.close()
	})
}

// TestAReaderThatLeavesIsNotCut, though a write to it is under way.
func TestAReaderThatLeavesIsNotCut(t *testing.T) {
	overEach(t, func(t *testing.T, protocol string) {
		log := &lines{}
		st := newSiteFor(t, protocol, func(o *settings) { o.WriteTimeout, o.Logger = time.Minute, log.logger() })
		ids := make([]string, 500)
		for i := range ids {
			ids[i] = fmt.Sprintf("filler/%d/%s", i, strings.Repeat("x", 60))
		}
		r := st.connect(protocol, "", "")
		for range 20 { // some megabytes, which nobody reads
			st.node.Declare(ids...)
			st.node.Retire(ids...)
		}
		r.close()
		poll.Until(t, "the stream ends", func() bool { return st.server.Streams().Count(telemetry.APISSE) == 0 })
		if !strings.Contains(st.scrape(), `mesh_leadership_streams_cut_total{api="sse"} 0`) {
			t.Error("a reader that left is counted as cut")
		}
		if said := log.String(); !strings.Contains(said, streams.ErrLeft.Error()) {
			t.Errorf("the log says %s", said)
		}
	})
}

// lines are what a node logged.
type lines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (l *lines) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// drain reads on and counts events.
func (r *reader) drain() *atomic.Int64 {
	seen, done := &atomic.Int64{}, make(chan struct{})
	go func() {
		defer close(done)
		for r.lines.Scan() {
			if strings.HasPrefix(r.lines.Text(), "event: ") {
				seen.Add(1)
			}
		}
	}()
	r.site.t.Cleanup(func() { r.close(); <-done })
	return seen
}

func TestStreamOfANodeWithoutTheClusterEnds(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t, func(o *settings) { o.Heartbeat = 5 * time.Millisecond })
		r := st.connect(http2, "", "")
		r.want(t, "OBSERVED snapshot-end")
		st.node.SetReady("no registrar")
		for r.lines.Scan() {
		}
		if err := r.lines.Err(); err != nil {
			t.Errorf("ended by %v, want a clean end", err)
		}
	})
}

func TestEndStreamsEndsThem(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		r := st.connect(http2, "", "")
		r.want(t, "OBSERVED snapshot-end")
		st.server.EndStreams()
		for r.lines.Scan() {
		}
		if err := r.lines.Err(); err != nil {
			t.Errorf("ended by %v, want a clean end", err)
		}
		if resp, _ := st.get("/control/events/leadership"); resp.StatusCode != http.StatusServiceUnavailable {
			t.Errorf("%d after the end, want 503", resp.StatusCode)
		}
	})
}

// A browser never comes back to a stream that was answered with an error.
func TestAStreamOpenedTooEarlyWaits(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.node.Declare("job")
		st.node.SetReady("no registrar")
		r := st.connect(http2, "", "")
		st.node.Join("node-1")
		st.node.SetReady("")
		if e := r.next(); e.Kind != "SNAPSHOT" || e.LeaderID != "node-1" {
			t.Errorf("first event %+v", e)
		}
	})
}

// By the letter of the HTML standard a reader forgets its place at every new
// connection, so a resumed stream names it before the first event.
func TestAResumedStreamNamesItsPlace(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		r := st.connect(http1, "", "7.2")
		r.lastID = ""
		if r.lines.Scan(); r.lines.Text() != "id: 7.2" {
			t.Errorf("first line %q", r.lines.Text())
		}
	})
}

// A cursor of another history is answered by starting over, not by silence.
func TestACursorFromNowhereIsResynced(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.node.Declare("job")
		st.node.Join("node-1")
		r := st.connect(http1, "", "9999999.1")
		var kinds []string
		for range 3 {
			e := r.next()
			kinds = append(kinds, e.Kind+" "+e.Reason)
		}
		if got := fmt.Sprint(kinds); got != "[OBSERVED resync SNAPSHOT  OBSERVED snapshot-end]" {
			t.Error(got)
		}
	})
}

func TestHeadOfAStreamLeavesItsConnectionFree(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		c := st.client(http1, st.readerCert())
		c.Timeout = 20 * time.Second
		for range 2 {
			if resp, _ := st.do(c, http.MethodHead, "/control/events/leadership", nil, nil); resp.StatusCode != http.StatusOK {
				t.Fatalf("status %d", resp.StatusCode)
			}
		}
	})
}

func TestServerSentEventsAnnounceTheirHeartbeat(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t, func(o *settings) { o.Heartbeat = 7 * time.Second })
		response, err := st.client(http2, st.readerCert()).Head(st.url + "/control/events/leadership")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if have := response.Header.Get(wire.HeartbeatHeader); have != "7000" {
			t.Errorf("the header is %q", have)
		}
	})
}
