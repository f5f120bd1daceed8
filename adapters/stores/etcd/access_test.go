//go:build setup

package etcd

import (
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// withUsers turns authentication on: root, "mesh" who may use the test's prefix, and
// "guest" who may use another.
func withUsers(t *testing.T, server *storeserver.Server) {
	t.Helper()
	c, ctx := rawClient(t, server), t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	grant := func(user, prefix string) {
		must(c.UserAdd(ctx, user, user+"-secret"))
		must(c.RoleAdd(ctx, user))
		must(c.RoleGrantPermission(ctx, user, prefix, clientv3.GetPrefixRangeEnd(prefix), clientv3.PermissionType(clientv3.PermReadWrite)))
		must(c.UserGrantRole(ctx, user, user))
	}
	must(c.UserAdd(ctx, "root", "root-secret"))
	must(c.UserGrantRole(ctx, "root", "root"))
	grant("mesh", testPrefix)
	grant("guest", "/guest/")
	must(c.AuthEnable(ctx))
}

func TestUsers(t *testing.T) {
	eachEtcd(t, func(t *testing.T, server *storeserver.Server) {
		withUsers(t, server)
		o := options(server.Address())
		refused(t, o, "set Username and Password")
		o.Username, o.Password = "mesh", "wrong"
		refused(t, o, `password of user "mesh"`)
		o.Username, o.Password = "guest", "guest-secret"
		refused(t, o, `denies user "guest"`, "grant-permission")
		o.Username, o.Password = "mesh", "mesh-secret"
		s := open(t, o)
		fill(t, s)
		forgetTokens(t, server)
		do(t, s, store.OK, &store.Call{Append: nextAppend(t, s, 2, []byte("after the token was forgotten"))})
		server.Kill()
		if err := server.Restart(t.Context()); err != nil {
			t.Fatal(err)
		}
		fetchSees(t, s, func() {
			do(t, s, store.OK, &store.Call{Append: nextAppend(t, s, 3, []byte("after a restart"))})
		})
	})
}

// forgetTokens makes the server forget the tokens of "mesh", as it does when they
// expire.
func forgetTokens(t *testing.T, server *storeserver.Server) {
	t.Helper()
	root, err := clientv3.New(clientv3.Config{Endpoints: []string{server.Address()}, Username: "root", Password: "root-secret"})
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close() //nolint:errcheck // nothing rests on it
	if _, err := root.UserChangePassword(t.Context(), "mesh", "mesh-secret"); err != nil {
		t.Fatal(err)
	}
}

// fetchSees wants a fetch to show what happens.
func fetchSees(t *testing.T, s *stores.Log, happens func()) {
	t.Helper()
	last := do(t, s, store.OK, &store.Call{Confirm: &store.Confirm{}}).Lead.Last
	happens()
	if r := do(t, s, store.OK, &store.Call{Fetch: &store.Fetch{After: last, MaxBytes: 100}}); len(r.Entries) != 1 {
		t.Errorf("reply %+v", r)
	}
}

// TestNoSpace wants the refusal of a full etcd to say what cures it, and the cure to
// work; reading goes on all the while.
func TestNoSpace(t *testing.T) {
	eachEtcd(t, func(t *testing.T, server *storeserver.Server) {
		s := open(t, options(server.Address()))
		fill(t, s)
		room, err := fillServer(t.Context(), server)
		if err != nil {
			t.Fatal(err)
		}
		a := nextAppend(t, s, 1, []byte("x"))
		for _, call := range []*store.Call{{Append: a}, {Confirm: &store.Confirm{Term: 1, Beat: true}}, {Publish: &store.Publish{Term: 1, After: 3, Records: []*core.Record{{Seq: 4}}}}} {
			r := do(t, s, store.Failed, call)
			for _, cure := range []string{"compact", "defrag", "alarm disarm", "auto-compaction-retention"} {
				if !strings.Contains(r.Text, cure) {
					t.Errorf("text %q does not say %s", r.Text, cure)
				}
			}
		}
		if r := do(t, s, store.OK, probe("fetch")); len(r.Entries) != 5 {
			t.Errorf("%d entries on a full server, want 5", len(r.Entries))
		}
		if err := room(t.Context()); err != nil {
			t.Fatal(err)
		}
		do(t, s, store.OK, &store.Call{Append: a})
	}, "--quota-backend-bytes=16777216")
}
