//go:build setup

package postgres_test

import (
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/poll"
)

// unfit reports that trying again cannot help, as a caller asks it.
func unfit(err error) bool { return store.IsUnfit(err) }

func refusedOpen(t *testing.T, o postgres.Options, want string) {
	t.Helper()
	_, err := postgres.Open(t.Context(), o)
	if err == nil || !unfit(err) || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want a refusal with %q", err, want)
	}
}

func TestUnsafeServerIsRefusedAndWatched(t *testing.T) {
	for setting, want := range map[string]string{"fsync": "set fsync = on", "full_page_writes": "set full_page_writes = on"} {
		dir := t.TempDir()
		server := startIn(t, dir, 0)
		s := open(t, server)
		write(t, s, 1)
		server.Stop()
		startIn(t, dir, portOf(t, server), setting+"=off")
		var r *store.Reply
		poll.Until(t, "an answer", func() bool {
			r = try(s, &store.Call{Fetch: &store.Fetch{}})
			return r.Status != store.Failed
		})
		if r.Status != store.Unfit || !strings.Contains(r.Text, want) {
			t.Errorf("%+v, want unfit: %s", r, want)
		}
		refusedOpen(t, postgres.Options{URL: server.URL(), ClusterID: cluster}, want)
	}
}

// The defaults of role and database do not decide how durable an answer is.
func TestDefaultsDoNotMatter(t *testing.T) {
	server := start(t)
	open(t, server)
	admin := session(t, server.URL())
	query(t, admin, "ALTER ROLE postgres SET synchronous_commit = off")
	s := open(t, server)
	// A standby that does not exist: what commits asynchronously is answered all the same.
	synchronous(t, server, "nobody")
	first := next(&store.Reply{Identity: "any"})
	for name, c := range map[string]*store.Call{
		"confirm": {Confirm: &store.Confirm{}},
		"append":  first, // refused, but what refuses it must be proven
		"attest":  {Attest: &store.Attest{Identity: "any", Node: 1}},
		"close":   {Close: &store.Close{}},
		"publish": {Publish: &store.Publish{Term: 9}},
	} {
		c.Timeout = 300 * time.Millisecond
		if r := try(s, c); r.Status != store.Failed {
			t.Errorf("%s was answered without its standby: %+v", name, r)
		}
	}

	synchronous(t, server, "")
	query(t, admin, "ALTER ROLE postgres SET default_transaction_isolation = 'serializable'")
	write(t, open(t, server), 1)
}
