package issuerkeys

import (
	"crypto/x509"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/auth/jwks"
	"github.com/omnirelay/leadership/internal/auth/trust"
	"github.com/omnirelay/leadership/internal/testkit/issuertest"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// node has fetched the key "old" from its issuer.
type node struct {
	*Remote
	t       *testing.T
	issuer  *issuertest.Issuer
	roots   *x509.CertPool
	changes atomic.Int32
}

func withNode(t *testing.T, test func(*node)) {
	virtual.Test(t, func(t *testing.T) {
		n := &node{t: t, issuer: issuertest.Start(t, issuertest.Set("old")), roots: x509.NewCertPool()}
		if ca, err := os.ReadFile(n.issuer.CAFile); !n.roots.AppendCertsFromPEM(ca) {
			t.Fatal(err)
		}
		n.start(Machine{DataDir: t.TempDir(), Dial: n.issuer.Dial}, Origin{Issuer: issuertest.URL})
		defer func() { n.Close() }()
		test(n)
	})
}

func (n *node) start(m Machine, o Origin) {
	n.Remote = m.Open(o, slog.New(slog.DiscardHandler), func() { n.changes.Add(1) })
	n.reload()
}

func (n *node) reload() {
	n.Reload(func() (*x509.CertPool, string) { return n.roots, "" })
	n.Start()
	time.Sleep(2 * time.Second)
}

func (n *node) restartInOutage(o Origin) {
	n.Close()
	n.issuer.Down.Store(true)
	n.start(n.machine, o)
}

// only matches the set that has just this key. Without a key, it matches no keys at all.
func only(key issuertest.Key) func(*jwks.Set) bool {
	want, _ := Origin{}.Format().Parse(issuertest.Set(key))
	return func(s *jwks.Set) bool { return key == "" && s == nil || want.Equal(s) }
}

func (n *node) want(key issuertest.Key, problems ...trust.Kind) {
	n.t.Helper()
	got, has := n.Problems("sso"), only(key)(n.Keys())
	if !has || !slices.EqualFunc(got, problems, func(p trust.Problem, k trust.Kind) bool { return p.Kind == k }) {
		n.t.Errorf("the node has just the key %q: %t; its problems are %v, want %v", key, has, got, problems)
	}
}

func TestAWithdrawnKeyIsGoneForGood(t *testing.T) {
	for _, learn := range []func(*node){(*node).reload, func(*node) { time.Sleep(5 * time.Minute) }} {
		withNode(t, func(n *node) {
			n.reload()
			n.issuer.Publish(issuertest.Set("new"))
			if learn(n); n.changes.Load() != 2 {
				n.t.Errorf("two key sets were reported as %d changes", n.changes.Load())
			}
			n.want("new")
			n.restartInOutage(n.Origin())
			n.want("new", trust.FetchFailing)
		})
	}
}

func TestKeysAgeFromTheirLastFetchAndAreRetriedEveryMinute(t *testing.T) {
	withNode(t, func(n *node) {
		time.Sleep(20 * time.Minute)
		n.restartInOutage(n.Origin())
		time.Sleep(14 * time.Minute)
		n.want("old", trust.FetchFailing)
		time.Sleep(time.Minute)
		n.want("old", trust.KeysOld)
		n.issuer.Down.Store(false)
		time.Sleep(time.Minute + time.Second)
		n.want("old")
		n.issuer.Publish(issuertest.Set())
		n.reload()
		n.want("old", trust.KeysOld)
	})
}

func TestAwaitTrustsOnlyAFetchThatBeganAfterIt(t *testing.T) {
	withNode(t, func(n *node) {
		n.issuer.Delay.Store(int64(200 * time.Millisecond))
		go n.Await(n.t.Context(), only("unknown"))
		time.Sleep(100 * time.Millisecond)
		n.issuer.Publish(issuertest.Set("new"))
		if !n.Await(n.t.Context(), only("new")) || !only("new")(n.Keys()) || !n.Await(n.t.Context(), only("unknown")) {
			n.t.Error("Await does not learn what the issuer publishes")
		}
		n.issuer.Down.Store(true)
		n.reload()
		if began := time.Now(); n.Await(n.t.Context(), only("unknown")) || !n.Await(n.t.Context(), only("new")) || time.Since(began) > 0 {
			n.t.Error("during an outage, Await waits or does not answer from the known keys")
		}
	})
}

func TestStoredKeysBelongToOneOrigin(t *testing.T) {
	for _, other := range []Origin{{Issuer: issuertest.URL + "/"}, {Issuer: issuertest.URL, URL: issuertest.KeysURL}, {Issuer: issuertest.URL, Bearer: true}} {
		withNode(t, func(n *node) {
			own := n.Origin()
			for _, step := range []struct {
				Origin
				key     issuertest.Key
				problem trust.Kind
			}{{own, "old", trust.FetchFailing}, {other, "", trust.KeysMissing}, {own, "", trust.KeysMissing}} {
				if err := n.machine.Prune([]*Remote{n.Remote}); err != nil {
					n.t.Fatal(err)
				}
				n.restartInOutage(step.Origin)
				n.want(step.key, step.problem)
			}
		})
	}
}

func TestDeletingTheFileDiscardsTheKeysUntilTheNextFetch(t *testing.T) {
	withNode(t, func(n *node) {
		n.restartInOutage(n.Origin())
		if err := os.Remove(n.machine.path(n.Origin())); err != nil {
			n.t.Fatal(err)
		}
		n.reload()
		n.want("", trust.KeysMissing)
		n.issuer.Down.Store(false)
		time.Sleep(time.Minute)
		n.restartInOutage(n.Origin())
		n.want("old", trust.FetchFailing)
	})
}

func TestKeysThatCannotBeStoredStillWork(t *testing.T) {
	withNode(t, func(n *node) {
		n.Close()
		n.start(Machine{DataDir: n.issuer.CAFile, Dial: n.issuer.Dial}, n.Origin()) // it is not a directory
		n.want("old", trust.KeysNotStored)
	})
}
