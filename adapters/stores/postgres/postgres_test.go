//go:build setup

package postgres_test

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/poll"
)

func TestServerOutOfReach(t *testing.T) {
	server := start(t)
	s := open(t, server)
	server.Kill()
	r := try(s, &store.Call{ID: 7, Timeout: time.Second, Confirm: &store.Confirm{}})
	if r.Status != store.Failed || r.ID != 7 || r.Identity != "" || r.Text == "" {
		t.Errorf("%+v", r)
	}
	_, err := postgres.Open(t.Context(), postgres.Options{URL: server.URL(), ClusterID: cluster})
	if err == nil || unfit(err) {
		t.Errorf("%v, want an error that may pass", err)
	}
	ok(t, server.Restart(t.Context()))
	poll.Until(t, "an answer", func() bool {
		return try(s, &store.Call{Confirm: &store.Confirm{}}).Status == store.OK
	})
}

func TestClosedStoreFails(t *testing.T) {
	s := open(t, start(t))
	ok(t, s.Close())
	if r := try(s, &store.Call{Confirm: &store.Confirm{}}); r.Status != store.Failed {
		t.Errorf("%+v", r)
	}
}

// Beats go on for ever in one place: they must not make the table grow.
func TestBeatsStayInTheirPlace(t *testing.T) {
	server := start(t)
	s := open(t, server)
	r := write(t, s, 1)
	for range 2000 {
		do(t, s, store.OK, &store.Call{Confirm: &store.Confirm{Term: r.Lead.Term, Beat: true}})
	}
	if beat := confirmed(t, s).Lead.Beat; beat != 2000 {
		t.Errorf("beat %d, want 2000", beat)
	}
	size := value[int64](t, session(t, server.URL()), "SELECT pg_relation_size('leadership.head')")
	if size > 2*8192 {
		t.Errorf("the head takes %d bytes after 2000 beats", size)
	}
}
