package client

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// lockedBuffer is a log that a test may read while the client runs.
type lockedBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedBuffer) take() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer b.text.Reset()
	return b.text.String()
}

func TestAWaiterStopsLoggingWhileNoNodeHasARegistrar(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "job")
		nodes, log := []*node{r.serve(), r.serve()}, &lockedBuffer{}
		answer := func(code core.Code) {
			for _, n := range nodes {
				n.change(func() { n.lonely, n.code = code != "", code })
			}
		}
		answer(core.CodeUnavailable)
		c := newClient(t, "a", nodes, func(o *Options) { o.Logger, o.OnWaiting = slog.New(slog.NewTextHandler(log, nil)), nil })
		leads := stand(t, c, "job")
		time.Sleep(20 * time.Second)
		if first := log.take(); !strings.Contains(first, "as the test wants it") {
			t.Errorf("the log lacks the cause:\n%s", first)
		}
		time.Sleep(2 * time.Minute)
		if later := log.take(); later != "" {
			t.Errorf("it went on logging:\n%s", later)
		}
		answer("")
		next(t, "a leader", leads.begun)
		if last := log.take(); strings.Count(last, "a node answers again") != 1 {
			t.Errorf("the log lacks the end of the outage:\n%s", last)
		}
	})
}

func TestAConnectionThatTheWaiterHasClosedIsNoNews(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := newRegistry(t, "job").serve()
		c := newClient(t, "a", []*node{n})
		conn, err := c.caller.conns.use(n.address)
		if err != nil {
			t.Fatal(err)
		}
		conn.retire()
		conn.release()
		if w := c.waits.obstacleThere(t.Context(), conn, "job", false); c.waits.reporter.isNews(w, Waiting{}) {
			t.Errorf("it would log %q", w)
		}
	})
}

func TestAnOutageOfAClusterIsReportedAgainOnlyWhenANodeNamesItsCause(t *testing.T) {
	c := reporter{o: &Options{}}
	var last Waiting
	var told []Obstacle
	for _, o := range []Obstacle{Led, Unreachable, Unreachable, NoRegistrar, Unreachable, NoRegistrar, Led, NoRegistrar, Unreachable} {
		if w := (Waiting{Obstacle: o}); c.isNews(w, last) {
			last, told = w, append(told, o)
		}
	}
	if want := []Obstacle{Led, Unreachable, NoRegistrar, Led, NoRegistrar}; !slices.Equal(told, want) {
		t.Errorf("told %v, want %v", told, want)
	}
}
