//go:build setup

package kubernetes_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// leaseDuration is the duration with which contenders hold a Lease.
const leaseDuration = 3 * time.Second

// contender is an elector that follows a rule. It has its own connection.
type contender struct {
	t               *testing.T
	server          *apiServer
	namespace, name string
	rule            rule

	observed   string // the spec that it has read last
	observedAt time.Time
	specs      int // how many different ones it has read, each of which restarts its wait
}

func (c *contender) path() string { return leasesIn(c.namespace) + "/job" }

func (c *contender) rival() *contender {
	return &contender{t: c.t, server: c.server.connect(c.t), namespace: c.namespace, name: "b", rule: c.rule}
}

func (c *contender) creation() *request {
	lease := object{"kind": "Lease", "apiVersion": apiVersion, "metadata": object{"name": "job"}, "spec": c.record(nil)}
	return &request{method: http.MethodPost, path: leasesIn(c.namespace), body: toJSON(lease)}
}

// must sends a request that must succeed, and returns the Lease.
func (c *contender) must(r *request) object {
	c.t.Helper()
	a := c.server.send(c.t, *r)
	if a.code >= http.StatusBadRequest {
		c.t.Fatalf("%v: %v", r, a)
	}
	return a.body
}

func (c *contender) read() object {
	c.t.Helper()
	lease := c.must(&request{method: http.MethodGet, path: c.path()})
	if spec := toJSON(lease["spec"]); spec != c.observed {
		c.observed, c.observedAt, c.specs = spec, time.Now(), c.specs+1
	}
	return lease
}

// lead follows the rule until a write makes the contender the holder, and returns the Lease. That must not happen before
// notBefore.
func (c *contender) lead(notBefore time.Time) (lease object) {
	c.t.Helper()
	harness.Await(c.t, 3*leaseDuration, c.name+" leads", func() error {
		r := c.rule(c, c.read())
		if r == nil {
			return errors.New("it waits")
		}
		a := c.server.send(c.t, *r)
		if lease = a.body; a.code != http.StatusOK || holderOf(lease) != c.name {
			return fmt.Errorf("its write is answered with %v", a)
		}
		return nil
	})
	if early := time.Until(notBefore); early > 0 {
		c.t.Errorf("%s leads %v before the lease of its predecessor ends", c.name, early)
	}
	c.t.Logf("%s leads %v after the lease of its predecessor has ended", c.name, time.Since(notBefore).Round(10*time.Millisecond))
	return lease
}

// abandon sends a request, and breaks it off some time after it has left.
func (c *contender) abandon(r *request, after time.Duration) {
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	trace := &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) { time.AfterFunc(after, cancel) }}
	if response, err := c.server.openWithin(httptrace.WithClientTrace(ctx, trace), *r); err == nil {
		response.Body.Close()
	}
}

// renewUnanswered renews the Lease without reading any reply, and returns the Lease that shows the renewal. Each attempt
// is broken off later than the one before, so the last one ends close to its commit.
func (c *contender) renewUnanswered(held object) (shown object) {
	c.t.Helper()
	after := 100 * time.Microsecond
	harness.Await(c.t, 3*leaseDuration, "the Lease shows a renewal", func() error {
		if shown = c.read(); endOf(shown).After(endOf(held)) {
			return nil
		}
		if r := c.rule(c, shown); r != nil {
			c.abandon(r, after)
		}
		after = min(2*after, time.Second)
		return errors.New("it shows none")
	})
	return shown
}

func awaitTime(t *testing.T, when time.Time) {
	t.Helper()
	harness.Await(t, leaseDuration, "time passes", func() error {
		if left := time.Until(when); left > 0 {
			return fmt.Errorf("%v are left", left)
		}
		return nil
	})
}

// failover is what happens after contender a has created the Lease held. It returns the next leader and its Lease.
// The leader is nil if the number of stored writes differs from run to run.
// awaitExpiry returns once the server can have no doubt that the Lease has expired.
type failover func(a *contender, held object, awaitExpiry func()) (*contender, object)

var failovers = map[string]failover{
	"death": func(a *contender, held object, _ func()) (*contender, object) {
		b := a.rival()
		return b, b.lead(endOf(held))
	},
	"release": func(a *contender, held object, _ func()) (*contender, object) {
		released := a.record(held)
		released["holderIdentity"], released["leaseDurationSeconds"] = "", 1
		a.must(a.put(held, released))
		b := a.rival()
		return b, b.lead(time.Now())
	},
	"pause": func(a *contender, held object, awaitExpiry func()) (*contender, object) {
		awaitExpiry()
		if expired := a.read(); toJSON(expired) != toJSON(held) {
			a.t.Errorf("the expiry turned\n%s into\n%s", toJSON(held), toJSON(expired))
		}
		return a, a.lead(endOf(held))
	},
	"lost-reply": func(a *contender, held object, _ func()) (*contender, object) {
		shown := a.renewUnanswered(held)
		b := a.rival()
		return nil, b.lead(endOf(shown))
	},
}

// newHolder returns a contender that has created the Lease of a namespace, and that Lease.
func newHolder(t *testing.T, s *apiServer, namespace string, r rule) (*contender, object) {
	t.Helper()
	a := &contender{t: t, server: s.connect(t), namespace: namespace, name: "a", rule: r}
	return a, a.must(a.creation())
}

// runFailover returns what must be the same on every server. cluster is nil for kube-apiserver.
func runFailover(t *testing.T, s *apiServer, cluster *harness.Cluster, namespace string, r rule, f failover) string {
	a, held := newHolder(t, s, namespace, r)
	leader, lease := f(a, held, func() {
		awaitTime(t, endOf(held))
		if cluster != nil {
			awaitNoLeader(t, cluster, "lease/"+namespace+"/job")
		}
	})
	outcome := fmt.Sprintf("%s holds the Lease for %v", holderOf(lease), durationOf(lease))
	if leader != nil {
		outcome += fmt.Sprintf(" after %v transitions, and has read %d specs", at(lease, "spec", "leaseTransitions"), leader.specs)
	}
	return outcome
}

func awaitNoLeader(t *testing.T, cluster *harness.Cluster, scope string) {
	t.Helper()
	harness.Await(t, leaseDuration, scope+" has no leader", func() error {
		now, err := cluster.Nodes[0].Leaders()
		if fence := now.ByScope[scope].FenceToken; fence != 0 {
			return fmt.Errorf("it is led under fence %d", fence)
		}
		return err
	})
}

// compareFailovers runs every rule through every failover on both servers. The runs mostly wait, so all start at once.
func compareFailovers(t *testing.T, ours, reference *apiServer, cluster *harness.Cluster) {
	var all sync.WaitGroup
	for library, r := range rules {
		for event, f := range failovers {
			name := library + "-" + event
			all.Go(func() {
				t.Run(name, func(t *testing.T) {
					var both sync.WaitGroup
					var got, want string
					both.Go(func() { t.Run("ours", func(t *testing.T) { got = runFailover(t, ours, cluster, name, r, f) }) })
					both.Go(func() { t.Run("reference", func(t *testing.T) { want = runFailover(t, reference, nil, name, r, f) }) })
					if both.Wait(); got != want {
						t.Errorf("here, %s; on kube-apiserver, %s", got, want)
					}
				})
			})
		}
	}
	t.Run("a renewal without a reply holds off an impatient rival", func(t *testing.T) {
		a, held := newHolder(t, ours, "impatient", impatientRule)
		awaitTime(t, endOf(held).Add(-leaseDuration/2))
		shown := a.renewUnanswered(held)
		a.rival().lead(endOf(shown))
	})
	all.Wait()
}
