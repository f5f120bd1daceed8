package virtualcluster_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
)

// The process that embeds a node campaigns under the node's id, which stays closed to everybody else.
func TestOnlyTheEmbeddingProcessLeadsAsItsNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newScenario(t, testcluster.Options{})
		scopes := []client.Scope{{ID: "billing"}}
		work := func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil }
		alice, embedded := c.Member(client.Options{MemberID: "alice"}), c.Nodes[0].Node
		go func() { _ = alice.Run(t.Context(), scopes, work) }()
		c.AwaitLeader("billing", alice)
		go func() { _ = embedded.Run(t.Context(), scopes, work) }()
		if token := c.Transfer("billing", embedded.Client()); token.LeaderID != "node-1" {
			t.Errorf("the embedding process leads as %s", token.LeaderID)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := c.Member(client.Options{MemberID: "node-2"}).Run(ctx, scopes, work); err == nil || !strings.Contains(err.Error(), "is a node of this cluster") {
			t.Errorf("a member with a node's id got %v", err)
		}
	})
}

// slowLog takes seconds to write the line "stopped", in which anything that still runs can log.
type slowLog struct {
	mu    sync.Mutex
	lines []string // of node-1
}

func (l *slowLog) Write(line []byte) (int, error) {
	if text := string(line); strings.Contains(text, " node=node-1") {
		l.mu.Lock()
		l.lines = append(l.lines, text)
		l.mu.Unlock()
		if strings.Contains(text, "msg=stopped") {
			time.Sleep(3 * time.Second)
		}
	}
	return len(line), nil
}

// unlockedHandler formats each record with a handler of its own, so that a slow line does not block the others.
type unlockedHandler struct {
	out   io.Writer
	attrs []slog.Attr
}

func (unlockedHandler) Enabled(context.Context, slog.Level) bool { return true }
func (h unlockedHandler) WithGroup(string) slog.Handler          { return h }

func (h unlockedHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return unlockedHandler{h.out, slices.Concat(h.attrs, attrs)}
}

func (h unlockedHandler) Handle(ctx context.Context, r slog.Record) error {
	return slog.NewTextHandler(h.out, nil).WithAttrs(h.attrs).Handle(ctx, r)
}

func TestStoppedIsTheLastLineOfANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out slowLog
		c := newScenario(t, testcluster.Options{Logger: slog.New(unlockedHandler{out: &out})})
		c.Restart("node-1") // a node reports its readiness a second after its start
		n := c.Nodes[0].Node
		if err := errors.Join(n.WaitReady(t.Context()), n.Close()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second) // Close waits only briefly for a slow log
		synctest.Wait()
		if last := out.lines[len(out.lines)-1]; !strings.Contains(last, "msg=stopped") {
			t.Errorf("the last line is %s", last)
		}
	})
}
