//go:build setup

package redis

import (
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core/store"
)

// Whichever permission is missing, a write fails without an effect, and succeeds once the permission is back.
func TestMissingPermissionIsWaitedOut(t *testing.T) {
	server := startServer(t)
	operator := admin(t, server.Address())
	command(t, operator, "ACL", "SETUSER", "node", "on", ">secret", "~*", "&*", "+@all")
	o := testOptions(server.Address())
	o.Username, o.Password = "node", "secret"
	s, reader := openStore(t, o), openStore(t, testOptions(server.Address()))
	identity := identityOf(t, s)
	at := positionOf(mustDo(t, s, appendOf(store.Position{}, 1, identity, nil)))
	wantEntries := func(missing string, n int) {
		t.Helper()
		if r := mustDo(t, reader, &store.Call{Fetch: &store.Fetch{After: at.Last, MaxBytes: 1 << 20}}); len(r.Entries) != n {
			t.Fatalf("%s: %d new entries, want %d", missing, len(r.Entries), n)
		}
	}
	for _, missing := range []string{"zadd", "hset", "hdel", "zrem", "zrangebylex", "hget", "type", "info", "evalsha"} {
		next := appendOf(at, 1, identity, nil)
		command(t, operator, "ACL", "SETUSER", "node", "-"+missing)
		if r := do(s, next); r.Status != store.Failed || !strings.Contains(r.Text, "see the ACL in docs/operate/stores.md") {
			t.Errorf("without %s: status %d: %s", missing, r.Status, r.Text)
		}
		wantEntries(missing, 0)
		command(t, operator, "ACL", "SETUSER", "node", "+"+missing)
		r := mustDo(t, s, next)
		wantEntries(missing, 1)
		at = positionOf(r)
	}
	command(t, operator, "ACL", "SETUSER", "node", "-config")
	await(t, s, store.Failed, "allow CONFIG GET")
	command(t, operator, "ACL", "SETUSER", "node", "+config")
	await(t, s, store.OK, "")
}
