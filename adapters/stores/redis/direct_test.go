//go:build setup

package redis

import (
	"context"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

func openDirect(t *testing.T, url string) *stores.Log {
	t.Helper()
	s, err := OpenDirect(t.Context(), stores.DirectOptions{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func TestSocketAndLonePassword(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "redis") // short: it becomes the name of a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	server := startServer(t, "--unixsocket", dir+"/socket")
	command(t, admin(t, server.Address()), "CONFIG", "SET", "requirepass", "secret")
	if identityOf(t, openDirect(t, "unix://:secret@"+dir+"/socket?db=1")) != identityOf(t, openDirect(t, "valkey://secret@"+server.Address())) {
		t.Error("the URLs lead to different servers")
	}
	if _, err := OpenDirect(t.Context(), stores.DirectOptions{URL: "redis://user@" + server.Address()}); !store.IsUnfit(err) || !strings.Contains(err.Error(), "requires a password") {
		t.Errorf("without a password: %v", err)
	}
}

func TestLateAnswerKeepsTheConnection(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	proxy, err := storeserver.NewProxy(server.Address())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(proxy.Close)
	s := openDirect(t, "redis://"+proxy.Address())
	proxy.Refuse(true) // as if the token had expired
	proxy.Hold(true)
	before := proxy.Held()
	poll.Until(t, "a call that was sent before it timed out", func() bool {
		do(s, &store.Call{Timeout: 100 * time.Millisecond, Confirm: &store.Confirm{}})
		return proxy.Held() > before
	})
	proxy.Hold(false)
	poll.Until(t, "an answer over the old connection", func() bool {
		return do(s, &store.Call{Confirm: &store.Confirm{}}).Status == store.OK
	})
}

func TestWatchEndsDuringAnUnansweredHandshake(t *testing.T) {
	t.Parallel()
	proxy, err := storeserver.NewProxy(startServer(t).Address())
	if err != nil {
		t.Fatal(err)
	}
	defer proxy.Close()
	s := openDirect(t, "redis://"+proxy.Address())
	proxy.Hold(true)
	before := proxy.Held()
	ctx, cancel := context.WithCancel(t.Context())
	var ended atomic.Bool
	go func() {
		s.Watch(ctx, func() {})
		_ = s.Close()
		ended.Store(true)
	}()
	poll.Until(t, "the handshake has begun", func() bool { return proxy.Held() > before })
	cancel()
	poll.Until(t, "the watch has ended, and the log is closed", ended.Load)
}

func TestFirstCallAfterAnOutageSucceeds(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	s := openDirect(t, "redis://"+server.Address())
	server.Kill()
	var r *store.Reply
	for range 3 * connections {
		r = do(s, &store.Call{Confirm: &store.Confirm{}})
	}
	if r.Status != store.Failed || !strings.Contains(r.Text, "connection refused") {
		t.Errorf("during the outage: %+v", r)
	}
	if err := server.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	mustDo(t, s, &store.Call{Confirm: &store.Confirm{}})
}

// No server here forbids INFO in scripts, but all answer in the same way for CLIENT.
func TestCommandThatScriptsMayNotUse(t *testing.T) {
	t.Parallel()
	c := admin(t, startServer(t).Address())
	err := (&server{client: c}).explain(c.Eval(t.Context(), "return redis.call('CLIENT', 'LIST')", nil).Err())
	if !store.IsUnfit(err) || !strings.Contains(err.Error(), "forbids INFO in scripts") {
		t.Errorf("got %v", err)
	}
}
