package node

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	corestore "github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// answering is a store that answers everything.
type answering struct{ closed bool }

func (*answering) Do(_ context.Context, c *corestore.Call) *corestore.Reply {
	return &corestore.Reply{ID: c.ID, Status: corestore.OK}
}

func (a *answering) Close() error { a.closed = true; return nil }

// A store that comes up later is used then; until then each call is answered in its
// time, with the reason.
func TestStoreMayComeUpLater(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		start, s := time.Now(), &answering{}
		l := &lateStore{there: make(chan struct{}), open: func(context.Context) (Store, error) {
			if time.Since(start) < 10*time.Second {
				return nil, errors.New("connection refused")
			}
			return s, nil
		}}
		done := make(chan error, 1)
		go func() { done <- l.run(t.Context()) }()
		call := &corestore.Call{ID: 7, Timeout: time.Second, Confirm: &corestore.Confirm{}}
		if r := l.Do(t.Context(), call); r.Status != corestore.Failed || r.ID != 7 || !strings.Contains(r.Text, "connection refused") || time.Since(start) != time.Second {
			t.Errorf("%+v after %v", r, time.Since(start))
		}
		call.Timeout = time.Minute
		if r := l.Do(t.Context(), call); r.Status != corestore.OK || r.ID != 7 {
			t.Errorf("%+v", r)
		}
		if took := time.Since(start); took < 10*time.Second || took > 10*time.Second+maxOpenPause {
			t.Errorf("open after %v", took)
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
		if err := l.Close(); err != nil || !s.closed {
			t.Errorf("closed: %t, %v", s.closed, err)
		}
	})
}

// A store that turns out unfit ends the node, with the reason.
func TestUnfitStoreIsRefusedLater(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		tries := 0
		l := &lateStore{there: make(chan struct{}), open: func(context.Context) (Store, error) {
			if tries++; tries < 3 {
				return nil, errors.New("connection refused")
			}
			return nil, corestore.Unfitf("fsync is off")
		}}
		if err := l.run(t.Context()); err == nil || !strings.Contains(err.Error(), "fsync is off") || tries != 3 {
			t.Errorf("%v after %d tries", err, tries)
		}
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
}

// A node that ends while its store is not there ends at once.
func TestWaitingForAStoreEnds(t *testing.T) {
	l := &lateStore{there: make(chan struct{}), open: func(context.Context) (Store, error) { return nil, errors.New("connection refused") }}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := l.run(ctx); err != nil {
		t.Error(err)
	}
	if r := l.Do(ctx, &corestore.Call{Timeout: time.Hour}); r.Status != corestore.Failed {
		t.Errorf("%+v", r)
	}
}
