//nolint:staticcheck // it tests what is deprecated
package client

import (
	"context"
	"errors"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/internal/base/poll"
	"github.com/omnirelay/leadership/internal/base/virtual"
)

// readChanges forwards a client's changes to a channel, and closes that when the loop ends.
func readChanges(t *testing.T, c *Client) <-chan Change {
	changes := make(chan Change)
	go func() {
		defer close(changes)
		for change := range c.Changes(t.Context()) {
			select {
			case changes <- change:
			case <-t.Context().Done():
			}
		}
	}()
	poll.Within(t, within, "a reader", func() bool { c.mu.Lock(); defer c.mu.Unlock(); return len(c.manual.readers) == 1 })
	return changes
}

func nextChange(t *testing.T, changes <-chan Change, want core.ChangeKind) Change {
	t.Helper()
	change := next(t, "a change", changes)
	if change.Kind != want {
		t.Fatalf("got %+v, want kind %d", change, want)
	}
	return change
}

func TestStandLeadsUntilGiveUp(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "a")
		c := newClient(t, "alice", []*node{r.serve()}, longLease)
		changes := readChanges(t, c)
		if err := c.Stand(Scope{ID: "a"}); err != nil {
			t.Fatal(err)
		}
		nextChange(t, changes, core.ChangeSessionOpened)
		token := nextChange(t, changes, core.ChangeGained).Token
		if err := c.Withdraw(Scope{ID: "a"}); err != nil {
			t.Fatal(err)
		}
		r.transfer("a", "")
		if asked := nextChange(t, changes, core.ChangeAsked); asked.Token.Fence != token.Fence || asked.Ask.Reason != core.AskTransfer {
			t.Errorf("asked: %+v", asked)
		}
		if _, holds := c.Holds("a"); !holds {
			t.Error("the scope was released before GiveUp")
		}
		c.GiveUp(token)
		if _, holds := c.Holds("a"); holds {
			t.Error("the scope is held after GiveUp")
		}
		if lost := nextChange(t, changes, core.ChangeLost); lost.Reason != core.ReasonResigned {
			t.Errorf("lost: %+v", lost)
		}
		poll.Within(t, within, "a vacancy", func() bool { _, led := r.leader("a"); return !led })
		if err := c.Close(); err != nil {
			t.Error(err)
		}
		if change := next(t, "the end of the changes", changes); change.Kind != 0 {
			t.Errorf("after Close: %+v", change)
		}
		for change := range c.Changes(t.Context()) {
			t.Errorf("a closed client reports %+v", change)
		}
		if err := c.Stand(Scope{ID: "a"}); !errors.Is(err, ErrClosed) {
			t.Errorf("Stand after Close: %v", err)
		}
	})
}

func TestStandAndRunKeepApart(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "a", "b")
		n := r.serve()
		c := newClient(t, "alice", []*node{n}, longLease)
		begun := next(t, "a call", stand(t, c, "a").begun)
		if c.Stand(Scope{ID: "a"}) == nil || c.Stand(Scope{}) == nil || c.Withdraw(Scope{}) == nil {
			t.Error("the scope of a Run, or an empty scope, is accepted")
		}
		if err := c.Withdraw(Scope{ID: "a"}); err != nil || len(c.runs[0].selectors) != 1 {
			t.Errorf("Withdraw of a Run's scope: %v", err)
		}
		changes := readChanges(t, c)
		n.refuseScope("b", &core.Result{Code: "denied"})
		if err := c.Stand(Scope{ID: "b"}); err != nil {
			t.Fatal(err)
		}
		nextChange(t, changes, core.ChangeRefused)
		if c.Run(t.Context(), []Scope{{ID: "b"}}, func(context.Context, Token) error { return nil }) == nil {
			t.Error("Run accepts the scope of a Stand")
		}
		unbroken(t, r, begun)
	})
}

func TestChangesEndsForAReaderThatFallsBehind(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := newClient(t, "alice", nowhere(t))
		changes := readChanges(t, c)
		c.mu.Lock()
		for range 2 * maxUnread {
			c.manual.tell(lease.MemberChange{Kind: lease.ChangeGained})
		}
		c.mu.Unlock()
		read := 0
		for next(t, "a change or the end", changes).Kind != 0 {
			read++
		}
		if read < maxUnread || read > maxUnread+1 {
			t.Errorf("%d changes were read, want about %d", read, maxUnread)
		}
	})
}
