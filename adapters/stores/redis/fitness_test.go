//go:build setup

package redis

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/poll"
)

// mustRefuse opens a store that must be found unfit for the reason given.
func mustRefuse(t *testing.T, o Options, reason string) {
	t.Helper()
	s, err := Open(t.Context(), o)
	if err == nil {
		_ = s.Close()
		t.Fatalf("opened, although: %s", reason)
	}
	if !store.IsUnfit(err) || !strings.Contains(err.Error(), reason) {
		t.Fatalf("refused with %q, want an unfit store and %q", err, reason)
	}
}

// await makes calls until one ends with the status and the text.
func await(t *testing.T, s *stores.Log, status store.Status, text string) *store.Reply {
	t.Helper()
	var r *store.Reply
	poll.UntilNil(t, fmt.Sprintf("status %d and text %q", status, text), func() error {
		r = do(s, &store.Call{Timeout: time.Second, Confirm: &store.Confirm{}})
		if r.Status != status || !strings.Contains(r.Text, text) {
			return fmt.Errorf("status %d and text %q", r.Status, r.Text)
		}
		return nil
	})
	return r
}

func TestSettingsAreCheckedAndWatched(t *testing.T) {
	server := startServer(t)
	operator := admin(t, server.Address())
	s := openStore(t, testOptions(server.Address()))
	for _, c := range []struct{ name, wrong, right, reason string }{
		{"appendonly", "no", "yes", "appendonly is"},
		{"appendfsync", "everysec", "always", `appendfsync is "everysec": a crash would lose the writes acknowledged in the last second; set appendfsync always`},
		{"no-appendfsync-on-rewrite", "yes", "no", `no-appendfsync-on-rewrite is "yes"`},
		{"maxmemory-policy", "allkeys-lru", "noeviction", `maxmemory-policy is "allkeys-lru"`},
	} {
		t.Run(c.name, func(t *testing.T) {
			command(t, operator, "CONFIG", "SET", c.name, c.wrong)
			await(t, s, store.Unfit, c.reason)
			mustRefuse(t, testOptions(server.Address()), c.reason)
			command(t, operator, "CONFIG", "SET", c.name, c.right)
			await(t, s, store.OK, "")
		})
	}
}

// A script itself refuses a server whose append-only file is off: it need not wait
// for the next look at the settings.
func TestAppendOnlyOffRefusesWrites(t *testing.T) {
	server := startServer(t)
	s := openStore(t, testOptions(server.Address()))
	identity := identityOf(t, s)
	command(t, admin(t, server.Address()), "CONFIG", "SET", "appendonly", "no")
	r := do(s, appendOf(store.Position{}, 1, identity, nil))
	if r.Status != store.Unfit || !strings.Contains(r.Text, "appendonly") {
		t.Fatalf("status %d: %s", r.Status, r.Text)
	}
}

func TestSettingsThatCannotBeReadAreRefused(t *testing.T) {
	server := startServer(t, "--rename-command", "CONFIG", "")
	mustRefuse(t, testOptions(server.Address()), "its settings cannot be verified: allow CONFIG GET")
}

func TestClusterModeIsRefused(t *testing.T) {
	bus, err := spawn.FreePorts(1) // the default is 10,000 above the server's port, which another test may hold
	if err != nil {
		t.Fatal(err)
	}
	server := startServer(t, "--cluster-enabled", "yes", "--cluster-port", fmt.Sprint(bus))
	mustRefuse(t, testOptions(server.Address()), "Cluster mode")
}

func TestWrongCredentialsAreRefused(t *testing.T) {
	server := startServer(t, "--requirepass", "secret")
	o := testOptions(server.Address())
	mustRefuse(t, o, "requires a password")
	o.Password = "wrong"
	mustRefuse(t, o, "rejected the user name or password")
	o.Password = "secret"
	openStore(t, o)
	o.DB = 100
	mustRefuse(t, o, "fewer databases")
}

func TestUnreachableServerIsNotUnfit(t *testing.T) {
	server := startServer(t)
	server.Kill()
	_, err := Open(t.Context(), testOptions(server.Address()))
	if err == nil || store.IsUnfit(err) {
		t.Fatalf("%v: want an error that trying again may cure", err)
	}
}

// A Sentinel shows on the server that it watches.
func TestSentinelIsRefusedAndNoticed(t *testing.T) {
	primary := startServer(t)
	s := openStore(t, testOptions(primary.Address()))
	identityOf(t, s)
	sentinel := startServer(t, "--sentinel")
	boss := admin(t, sentinel.Address())
	host, port, _ := strings.Cut(primary.Address(), ":")
	command(t, boss, "SENTINEL", "MONITOR", "registry", host, port, 1)

	await(t, s, store.Unfit, "a Sentinel watches the server")
	mustRefuse(t, testOptions(primary.Address()), "a Sentinel watches the server")
	mustRefuse(t, testOptions(sentinel.Address()), "the server is a Sentinel")

	command(t, boss, "SENTINEL", "REMOVE", "registry")
	await(t, s, store.OK, "")
}

// A primary with a replica is fit. A replica is refused at the start; a running log waits until it is a primary again.
func TestReplicaIsRefusedAndNoticed(t *testing.T) {
	primary, replica := startServer(t, "--repl-diskless-sync-delay", "0"), startServer(t)
	host, port, _ := strings.Cut(primary.Address(), ":")
	s, other := openStore(t, testOptions(primary.Address())), openStore(t, testOptions(replica.Address()))
	command(t, admin(t, replica.Address()), "REPLICAOF", host, port)
	if r := other.Do(t.Context(), &store.Call{Confirm: &store.Confirm{}}); r.Status != store.Failed { // before the next check is due
		t.Errorf("status %d: %s", r.Status, r.Text)
	}
	await(t, other, store.Failed, "the server is a replica of "+primary.Address())
	mustRefuse(t, testOptions(replica.Address()), "the server is a replica of "+primary.Address())
	poll.Until(t, "the replica is attached", func() bool {
		return strings.Contains(admin(t, primary.Address()).Info(t.Context(), "replication").Val(), "state=online")
	})
	mustDo(t, s, appendOf(store.Position{}, 1, identityOf(t, s), nil))
	command(t, admin(t, replica.Address()), "REPLICAOF", "NO", "ONE")
	await(t, other, store.OK, "")
}

// What was found out about one server says nothing about the next behind the same
// address, however soon it answers.
func TestAnotherServerIsLookedAtBeforeItsAnswerCounts(t *testing.T) {
	sound, careless := startServer(t), startServer(t, "--appendfsync", "everysec")
	address := startProxy(t, sound.Address())
	s := openStore(t, testOptions(address.Address()))
	identityOf(t, s)
	address.SetTarget(careless.Address())
	address.Cut()
	for {
		r := do(s, &store.Call{Timeout: time.Second, Confirm: &store.Confirm{}})
		switch {
		case r.Status == store.Failed: // of a connection that was cut
			continue
		case r.Status != store.Unfit || !strings.Contains(r.Text, "appendfsync"):
			t.Fatalf("status %d %s", r.Status, r.Text)
		}
		return
	}
}

// A primary that was a replica for a while has the data of the other one, and
// another identity, although it never restarted.
func TestPrimaryThatWasAReplicaIsAnother(t *testing.T) {
	server, other := startServer(t), startServer(t, "--repl-diskless-sync-delay", "0")
	s := openStore(t, testOptions(server.Address()))
	before := identityOf(t, s)
	host, port, _ := strings.Cut(other.Address(), ":")
	operator := admin(t, server.Address())
	command(t, operator, "REPLICAOF", host, port)
	poll.Until(t, "it has the data of the other", func() bool {
		return strings.Contains(operator.Info(t.Context(), "replication").Val(), "master_link_status:up")
	})
	command(t, operator, "REPLICAOF", "NO", "ONE")
	after := await(t, s, store.OK, "").Identity
	process, _, _ := strings.Cut(before, "/")
	if after == before || !strings.HasPrefix(after, process) {
		t.Fatalf("identity %s, before %s", after, before)
	}
}

func TestOldServerAndProxiesAreRefused(t *testing.T) {
	for name, c := range map[string]struct {
		facts  map[string]string
		reason string
	}{
		"old":   {map[string]string{"redis_version": "6.2.1"}, `the server has version "6.2.1"`},
		"proxy": {map[string]string{"run_id": ""}, "without a proxy"},
		"disk":  {map[string]string{"aof_last_write_status": "err"}, "free space"},
	} {
		facts := map[string]string{"redis_version": "7.0.0", "run_id": "r", "master_replid": "m", "role": "master", "aof_last_write_status": "ok"}
		if err := unfitRole(facts); err != nil {
			t.Errorf("a sound server: %v", err)
		}
		for k, v := range c.facts {
			facts[k] = v
		}
		if err := unfitRole(facts); err == nil || !strings.Contains(err.Error(), c.reason) {
			t.Errorf("%s: %v, want %q", name, err, c.reason)
		}
	}
}

// While one call looks at a server that does not answer, another returns in time.
func TestLooksWaitNoLongerThanTheCall(t *testing.T) {
	server := startServer(t)
	s := openStore(t, testOptions(server.Address()))
	server.Pause()
	defer server.Resume()
	long, cancel := context.WithCancel(t.Context())
	done := make(chan *store.Reply)
	go func() {
		done <- s.Do(long, &store.Call{Timeout: time.Minute, Confirm: &store.Confirm{}})
	}()
	begin := time.Now()
	r := s.Do(t.Context(), &store.Call{ID: 7, Timeout: 100 * time.Millisecond, Confirm: &store.Confirm{}})
	if took := time.Since(begin); r.Status != store.Failed || r.ID != 7 || took > time.Second {
		t.Errorf("status %d after %v", r.Status, took)
	}
	cancel()
	if r := <-done; r.Status != store.Failed {
		t.Errorf("status %d of a call that was cancelled", r.Status)
	}
}
