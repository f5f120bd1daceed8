package leadershiptest

import (
	"cmp"
	"crypto/tls"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
)

// Member returns a client of the SDK on a machine that is named like o.MemberID. It may lead any scope, and is
// closed with the test. How it reaches the cluster and which clock it reads is set here. No tokens are signed.
func (c *Cluster) Member(o client.Options) *client.Client {
	c.t.Helper()
	if err := core.CheckMemberID("MemberID", o.MemberID); err != nil {
		c.t.Fatalf("leadershiptest: %v", err)
	}
	c.clocks.LoadOrStore(o.MemberID, &clock{})
	o.Clock = c.clockOf(o.MemberID)
	return c.connect(o.MemberID, pair(c.authority.IssueMember(o.MemberID)), o)
}

func (c *Cluster) connect(machine string, cert tls.Certificate, o client.Options) *client.Client {
	c.t.Helper()
	proof := credentials.NewTLS(&tls.Config{RootCAs: c.roots(), Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS13})
	o.Dial = func(endpoint string) (client.Conn, error) {
		return grpc.NewClient("passthrough:///"+endpoint, grpc.WithTransportCredentials(proof), c.DialOption(machine))
	}
	o.Cluster, o.Endpoints, o.UnsignedTokens, o.Logger = clusterID, nil, true, cmp.Or(o.Logger, c.logger.With("member", machine))
	if o.Labels == nil {
		o.Labels = map[string]string{} // host and pid would differ from run to run
	}
	for _, n := range c.nodes {
		o.Endpoints = append(o.Endpoints, n.address())
	}
	m, err := client.New(o)
	if err != nil {
		c.t.Fatalf("leadershiptest: %v", err)
	}
	c.t.Cleanup(func() { _ = m.Close() }) // it may be cut off
	return m
}

func (c *Cluster) clockOf(member string) *clock {
	c.t.Helper()
	found, ok := c.clocks.Load(member)
	if !ok {
		c.t.Fatalf("leadershiptest: there is no member %q; Member makes one", member)
	}
	return found.(*clock)
}

// Pause is a process that stands still until Resume: nobody hears of it, and it does not notice that its lease
// ends. Its goroutines do run, so what they do meanwhile is what a real one would do on waking up, before it looks
// at the clock. A guard must refuse that.
func (c *Cluster) Pause(member string) {
	c.t.Helper()
	c.clockOf(member).Stop()
	c.Cut(member)
}

// Resume undoes Pause.
func (c *Cluster) Resume(member string) {
	c.t.Helper()
	c.clockOf(member).Go()
	c.Heal(member)
}

// Suspend is a machine that wakes up after a sleep of d: the clock of its leases has gone on, its timers have not.
func (c *Cluster) Suspend(member string, d time.Duration) {
	c.t.Helper()
	c.clockOf(member).Sleep(d)
}
