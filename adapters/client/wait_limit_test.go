package client

import (
	"context"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestACallMayWinBeforeItHasBegunButNotBeforeItsPeriod(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newClient(t, "early", []*node{newRegistry(t).serve()})
		if !c.waits.endWait("report") {
			t.Error("a call that has not begun gets no overtime")
		}
		time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute - 2*time.Second)))
		done := make(chan error)
		go func() {
			_, err := c.OncePer(t.Context(), Scope{ID: "report"}, time.Minute, func(context.Context, Token) error { return nil })
			done <- err
		}()
		time.Sleep(time.Second)
		if c.waits.endWait("report") {
			t.Error("a call that waits for its period gets overtime")
		}
		if err := <-done; err != nil || !c.waits.endWait("report") {
			t.Errorf("after a call that returned %v, the next one gets no overtime", err)
		}
	})
}
