package swarm

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/internal/testkit/issuertest"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	// withTrust gives some members tokens, rotates and revokes CAs, keys and grants, and stops the issuer. None of that is a
	// trouble, so it excuses no lost lease.
	withTrust feature = "trust"

	ruleRevoked rule = "a revoked credential stops working on open connections and streams"
	// appliedWithin is how long a changed file, or a fetch after a reload, may take.
	appliedWithin = 2 * time.Second
)

func drawTrust(r *rand.Rand) mix {
	m := mix{ttl: oneOf(r, 2*time.Second, 4*time.Second), shardCount: 12, features: []feature{withTrust, withServices}}
	m.draw(r, []chance{
		{withShards, 30, ""}, {withKeys, 30, ""}, {withLocks, 40, ""}, {withObserver, 60, ""}, {withDeployments, 40, ""}, {withOperator, 30, ""},
		{withKills, 30, ""}, {withCuts, 30, ""}, {withBlips, 30, ""}, {withQuickRestarts, 50, ""}, {withOutages, 25, ""}, {withRestarts, 40, ""},
	})
	return m
}

// trustBackend is a cluster whose credentials change.
type trustBackend struct {
	*clusterBackend
	issuer  *issuertest.Issuer
	cas     []*transport.Authority // that follow each other; callers trust them all
	ca      atomic.Int32           // the one that issues now
	key     atomic.Pointer[issuertest.Key]
	control chan struct{} // holds one while nodes are restarted or reloaded
}

func (w *world) playTrust(r *rand.Rand) {
	b := w.registry.(*trustBackend)
	for _, change := range []func(*rand.Rand){b.rotateCAs, b.rotateKeysAndStopIssuer, b.removeGrant} {
		own := fork(r)
		w.disturbing.Go(func() { change(own) })
	}
	w.playMixed(r)
}

func newTrustBackend(c *clusterBackend) *trustBackend {
	b := &trustBackend{clusterBackend: c, issuer: issuertest.Start(c.w.t, issuertest.Set("first")), control: make(chan struct{}, 1),
		cas: []*transport.Authority{c.Authority, must(transport.NewAuthority(testcluster.ID)), must(transport.NewAuthority(testcluster.ID))}}
	b.key.Store(new(issuertest.Key("first")))
	c.credentials = b.credentialsOf
	for _, n := range c.Nodes {
		a := &n.Config.Access
		a.Issuers = []access.Issuer{{Name: "sso", Issuer: issuertest.URL, JWKSCA: b.issuer.CAFile}}
		for _, id := range append(slices.Clone(teamIDs), workerID, "former") {
			a.Grants = append(a.Grants, access.Entry{From: "sso", Match: "sub:" + id, Member: id, Roles: []access.Role{access.RoleMember},
				Grants: a.Grants[0].Grants, MaxPriority: core.MaxPriority})
		}
		n.Config.DataDir, n.Config.TLS.Key, n.DialIssuer = c.w.t.TempDir(), n.Config.TLS.Cert, b.issuer.Dial
	}
	b.issueFrom(0)
	c.Restart("node-1", "node-2", "node-3")
	c.Await("a registrar", func() bool { return c.Registrar() != "" })
	time.Sleep(appliedWithin)
	return b
}

func (b *trustBackend) disturb(r *rand.Rand, kind feature) {
	if kind == withRestarts || kind == withQuickRestarts {
		b.control <- struct{}{}
		defer func() { <-b.control }()
	}
	b.clusterBackend.disturb(r, kind)
}

func (b *trustBackend) reload(edit func(*config.Access)) {
	b.control <- struct{}{}
	defer func() { <-b.control }()
	for _, n := range b.Nodes {
		edit(&n.Config.Access)
		if err := n.Node.Reload(&n.Config); err != nil {
			b.w.t.Error(err)
		}
	}
}

func (b *trustBackend) credentialsOf(p *proc) []grpc.DialOption {
	if p.seed%2 == 0 && (p.member == workerID || slices.Contains(teamIDs, p.member)) {
		return b.withToken(p.member, b.key.Load)
	}
	return b.withCertificate(func() tls.Certificate {
		ca := b.cas[b.ca.Load()]
		if p.member == operatorID {
			return testcluster.Certificate(ca.IssueClient(transport.RoleAdmin))
		}
		return testcluster.Certificate(ca.IssueMember(p.member))
	})
}

func (b *trustBackend) withCertificate(current func() tls.Certificate) []grpc.DialOption {
	settings := &tls.Config{RootCAs: x509.NewCertPool(), CurvePreferences: []tls.CurveID{tls.X25519},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return new(current()), nil }}
	for _, ca := range b.cas {
		settings.RootCAs.AddCert(ca.Certificate())
	}
	return []grpc.DialOption{grpc.WithTransportCredentials(credentials.NewTLS(settings))}
}

func (b *trustBackend) withToken(subject string, key func() *issuertest.Key) []grpc.DialOption {
	token := tokenSource(func() string { return key().Token(subject, testcluster.ID) })
	return append(b.withCertificate(func() (none tls.Certificate) { return none }), grpc.WithPerRPCCredentials(token))
}

type tokenSource func() string

func (tokenSource) RequireTransportSecurity() bool { return true }

func (s tokenSource) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + s()}, nil
}

func (b *trustBackend) issueFrom(ca int) {
	for _, n := range b.Nodes {
		issued := must(b.cas[ca].IssueNode(n.Name, n.Name))
		testcluster.ReplaceFile(b.w.t, n.Config.TLS.Cert, issued.Cert, issued.Key)
	}
	b.ca.Store(int32(ca))
}

// rotateCAs follows docs/operate/security.md. Connections keep their old certificates until the nodes refuse them.
func (b *trustBackend) rotateCAs(r *rand.Rand) {
	for i, next := range b.cas[1:] {
		admin, path := testcluster.Certificate(b.cas[i].IssueClient(transport.RoleAdmin)), b.Nodes[0].Config.TLS.CA
		revoked := b.keepUsing(numbered("ca", i), b.withCertificate(func() tls.Certificate { return admin }))
		time.Sleep(within(r, time.Second, storm/6))
		testcluster.ReplaceFile(b.w.t, path, b.cas[i].CertPEM(), next.CertPEM())
		time.Sleep(within(r, time.Second, storm/6))
		b.issueFrom(i + 1)
		time.Sleep(within(r, time.Second, storm/6))
		testcluster.ReplaceFile(b.w.t, path, next.CertPEM())
		revoked()
	}
}

func (b *trustBackend) rotateKeysAndStopIssuer(r *rand.Rand) {
	publish := func(keys ...issuertest.Key) {
		b.issuer.Publish(issuertest.Set(keys...))
		b.reload(func(*config.Access) {})
	}
	first := b.key.Load()
	revoked := b.keepUsing("first-key", b.withToken(workerID, func() *issuertest.Key { return first }))
	time.Sleep(upTo(r, storm/4))
	publish("first", "second")
	time.Sleep(appliedWithin)
	b.key.Store(new(issuertest.Key("second")))
	time.Sleep(within(r, time.Second, storm/8))
	publish("second")
	revoked()
	time.Sleep(within(r, appliedWithin, storm/8))
	b.w.with(func() { b.w.note("! the issuer stops for good") })
	b.issuer.Down.Store(true)
	b.issuer.Delay.Store(int64(oneOf(r, 0, time.Hour)))
}

func (b *trustBackend) removeGrant(r *rand.Rand) {
	revoked := b.keepUsing("former-grant", b.withToken("former", b.key.Load))
	time.Sleep(upTo(r, storm))
	b.reload(func(a *config.Access) { a.Grants = a.Grants[:len(a.Grants)-1] })
	revoked()
}

// keepUsing calls every node, and keeps a stream open to it, with a credential. Call the result when that is revoked.
func (b *trustBackend) keepUsing(name string, options []grpc.DialOption) (revoked func()) {
	c := &revocable{history: b.w.history, name: name, revokedAt: forever}
	for _, n := range b.Nodes {
		conn := must(grpc.NewClient("passthrough:///"+n.Address(), append(slices.Clone(options), b.DialOption(name))...))
		context.AfterFunc(b.w.ctx, func() { _ = conn.Close() })
		for _, use := range []func(context.Context, *grpc.ClientConn){c.call, c.stream} {
			b.w.running.Go(func() {
				for use(b.w.ctx, conn); backoff.Sleep(b.w.ctx, time.Second); {
					use(b.w.ctx, conn)
				}
			})
		}
	}
	return func() { c.with(func() { c.revokedAt = c.now(); c.note("! %s is revoked", name) }) }
}

// A revocable is a credential that will be revoked.
type revocable struct {
	*history
	name      string
	revokedAt time.Duration
}

func (c *revocable) call(ctx context.Context, conn *grpc.ClientConn) {
	sent := c.now()
	if _, err := controlpb.NewLeadershipMeshServiceClient(conn).ReadStatus(ctx, &controlpb.ReadStatusRequest{}); err == nil {
		c.with(func() { c.served("a call", sent) })
	}
}

func (c *revocable) stream(ctx context.Context, conn *grpc.ClientConn) {
	events, err := controlpb.NewLeadershipControlServiceClient(conn).Subscribe(ctx, &controlpb.LeadershipSubscribeRequest{HeartbeatMs: 1000})
	for err == nil {
		_, err = events.Recv()
		c.with(func() {
			if err == nil && c.calm(span{c.now(), c.now()}) { // a cut delays what was sent in time
				c.served("a stream", c.now())
			}
		})
	}
}

func (c *revocable) served(what string, at time.Duration) {
	if at > c.revokedAt+appliedWithin {
		c.breach(ruleRevoked, c.name, "%s is served %v after the revocation", what, at-c.revokedAt)
	}
}
