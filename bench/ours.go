package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/localcluster"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// manyCallers lets one machine play many members. Nothing that decides about elections or
// durability is changed, save that the nodes' own members stand for nothing.
const manyCallers = loggedCallers + "log: {level: warn}\n"

// loggedCallers is the same, but logs every election, as a node does by default.
const loggedCallers = `enabled: false
formationMembers: 0
rebalanceInterval: "off"
streams: {max: 10000}
limits: {connections: 20000, connectionsPerAddress: 20000, streamsPerCaller: 10000, requestsPerSecond: 1000000, burst: 1000000, sessionsPerMember: 64, handshakeTimeout: 60s, requestBytes: 1048576}
access: {grants: [{match: "spiffe://bench/member/*", scopes: ["*"], maxPriority: 100}]}
`

type oursCluster struct {
	*localcluster.Cluster
	settings  string
	processes []*process
	grpc      []string
	channels  []*transport.Channel // of an administrator, one for each node
	readBy    transport.Preference // of subscribers
}

// defaultLimits changes only what is needed for members to lead.
const defaultLimits = `enabled: false
access: {grants: [{match: "spiffe://bench/member/*", scopes: ["*"]}]}
log: {level: warn}
`

// asShipped has the nodes lead scopes of their own, as make run does.
const asShipped = `scopes: [global-control]
shards: [{namespace: mesh.demo, from: "00", to: "63"}]
log: {level: warn}
`

func startOurs(program, dir string, at sites, settings string) cluster {
	var listeners []localcluster.Listeners
	for _, site := range at {
		listeners = append(listeners, localcluster.Listeners{HTTP: site.address(), GRPC: site.address(), Peer: site.address(), Gossip: site.address()})
	}
	o := &oursCluster{Cluster: value(localcluster.Lay(dir, "bench", listeners)), settings: settings}
	must(o.Configure(localcluster.Settings{Leadership: settings, Gossip: true}))
	admin := value(transport.LoadCertificates(o.files("admin"), nil))
	for i, n := range o.Nodes {
		p := &process{name: n.ID, log: n.Log, command: at[i].inside(n.Command(program)...)}
		p.start()
		o.processes = append(o.processes, p)
		o.grpc = append(o.grpc, n.GRPC)
		o.channels = append(o.channels, value(transport.NewChannel(transport.ChannelOptions{
			Address: n.GRPC, TLS: func() *tls.Config { return admin.Client("") }, Prefer: transport.OnlyHTTP2,
		})))
	}
	o.awaitReady()
	return o
}

// files are those to call the nodes with, of a role or member.
func (o *oursCluster) files(who string) transport.Files {
	return transport.Files{CA: o.TLS("ca.pem"), Cert: o.TLS(who + ".pem"), Key: o.TLS(who + "-key.pem")}
}

func (o *oursCluster) servers() []*process { return o.processes }

func (o *oursCluster) awaitReady() {
	for i := range o.processes {
		await("an answer of "+o.processes[i].name, func() bool {
			o.processes[i].mustRun()
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			return o.command(ctx, i) == nil
		})
	}
}

func (o *oursCluster) registrar() (at int) {
	await("a registrar that all nodes name", func() bool {
		for i, c := range o.channels {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			r, err := controlpb.NewLeadershipMeshServiceClient(c).ListNodes(ctx, &controlpb.ListNodesRequest{})
			if err != nil {
				return false
			}
			named := -1
			for _, n := range r.GetNodes() {
				if n.GetRegistrar() {
					named = slices.IndexFunc(o.Nodes, func(l *localcluster.Node) bool { return l.ID == n.GetName() })
				}
			}
			if named < 0 || i > 0 && named != at {
				return false
			}
			at = named
		}
		return true
	})
	return at
}

// command declares a scope that is there: it goes through the log like every other.
func (o *oursCluster) command(ctx context.Context, server int) error {
	_, err := o.registry(server).DeclareScopes(ctx, &controlpb.DeclareScopesRequest{Scopes: []*controlpb.ScopeSpec{{Id: "command", Kind: "command"}}})
	return err
}

func (o *oursCluster) pass(id string, ttl time.Duration) pass {
	files := o.files(id)
	pair := value(o.Authority.IssueMember(id))
	must(errors.Join(os.WriteFile(files.Cert, pair.Cert, 0o600), os.WriteFile(files.Key, pair.Key, 0o600))) // Save would sync, which a crowd cannot afford
	return pass{System: "ours", Endpoints: o.grpc, ID: id, TTL: ttl, CA: files.CA, Cert: files.Cert, Key: files.Key}
}

// atOnce is how many scopes a command may declare or retire.
const atOnce = 1000

// kindOf is the kind of all scopes of a prefix: a member stands for that, since it may not
// stand for thousands of scopes by name.
func kindOf(prefix string) string {
	if strings.HasPrefix(prefix, core.KindShard+"/") {
		return core.KindShard
	}
	return strings.ReplaceAll(prefix, "/", "-")
}

func (o *oursCluster) declare(prefix string, n int) {
	var specs []*controlpb.ScopeSpec
	for i := range n {
		specs = append(specs, &controlpb.ScopeSpec{Id: scopeOf(prefix, i, n), Kind: kindOf(prefix)})
	}
	for len(specs) > 0 {
		k := min(atOnce, len(specs))
		value(o.registry(0).DeclareScopes(context.Background(), &controlpb.DeclareScopesRequest{Scopes: specs[:k]}))
		specs = specs[k:]
	}
}

// declareFast declares a scope whose leader is replaced as soon as its connection breaks: only the
// fence keeps the old one out.
func (o *oursCluster) declareFast(scope string) {
	value(o.registry(0).DeclareScopes(context.Background(), &controlpb.DeclareScopesRequest{Scopes: []*controlpb.ScopeSpec{{Id: scope, Kind: "custom", Failover: controlpb.Failover_FAILOVER_FAST}}}))
}

// registry is the API for administrators, at one node or another.
func (o *oursCluster) registry(node int) controlpb.LeadershipRegistryServiceClient {
	return controlpb.NewLeadershipRegistryServiceClient(o.channels[node%len(o.channels)])
}

func (o *oursCluster) retire(scopes []string) {
	for len(scopes) > 0 {
		k := min(atOnce, len(scopes))
		value(o.registry(0).RetireScopes(context.Background(), &controlpb.RetireScopesRequest{Scopes: scopes[:k]}))
		scopes = scopes[k:]
	}
}

type oursMember struct{ client *client.Client }

func joinOurs(p pass) member {
	return &oursMember{value(client.New(client.Options{
		Endpoints: p.Endpoints, TLS: transport.Files{CA: p.CA, Cert: p.Cert, Key: p.Key}, MemberID: p.ID, TTL: p.TTL,
		Witness: cmp.Or(p.Witness, client.NoWitness), UnsignedTokens: true, Logger: slog.New(slog.DiscardHandler),
	}))}
}

func (m *oursMember) close() { m.client.Close() }

func (m *oursMember) stand(prefix string, a acts) *standing {
	ctx, cancel := context.WithCancel(context.Background())
	s := &standing{acts: a, again: func() {}} // Run goes on standing
	scope := client.Scope{ID: prefix}
	if len(a) > 1 {
		scope = client.Scope{Kind: kindOf(prefix)}
	}
	var leading sync.Map // by scope: what ends it when closed
	over := make(chan struct{})
	go func() {
		defer close(over)
		err := m.client.Run(ctx, []client.Scope{scope}, func(lead context.Context, t client.Token) error {
			i := 0
			if len(a) > 1 {
				i = value(strconv.Atoi(t.Scope[len(prefix)+1:]))
			}
			resigned := make(chan struct{})
			leading.Store(i, resigned)
			a.began(i)
			select {
			case <-resigned:
			case <-lead.Done():
				if cause := context.Cause(lead); errors.Is(cause, client.ErrLeaseLapsed) || errors.Is(cause, client.ErrTaken) {
					s.lostAt.CompareAndSwap(nil, new(time.Now()))
					s.deposed.Add(1)
				}
			}
			return nil
		})
		if err != nil && !errors.Is(err, client.ErrClosed) {
			fmt.Fprintln(os.Stderr, "bench: a member was refused:", err) // who waits for it tells the rest
		}
	}()
	s.resign = func(i int) {
		resigned, _ := leading.Load(i)
		close(resigned.(chan struct{}))
	}
	s.withdraw = func() { cancel(); <-over }
	return s
}

func (o *oursCluster) newcomers(members []member, prefix string, a acts) func(int) {
	o.inherit(members, prefix, a)
	return func(i int) {
		must(members[i%len(members)].(*oursMember).client.Declare(context.Background(), client.Scope{ID: scopeOf(prefix, i, len(a)), Kind: kindOf(prefix)}))
	}
}

func (*oursCluster) inherit(members []member, prefix string, a acts) {
	for _, m := range members {
		m.stand(prefix, a)
	}
}

func (o *oursCluster) subscribe(ctx context.Context, n int, told chan<- string) {
	c := value(client.New(client.Options{Endpoints: o.grpc, TLS: o.files("read"), Prefer: o.readBy, Logger: slog.New(slog.DiscardHandler)}))
	context.AfterFunc(ctx, func() { c.Close() })
	each(n, n, func(int) {
		stands := make(chan struct{})
		stand := sync.OnceFunc(func() { close(stands) }) // who falls behind is given another snapshot
		go func() {
			for event, err := range c.Events(ctx, client.Watch{}) {
				switch {
				case err != nil:
					fmt.Fprintln(os.Stderr, "bench: a subscriber was refused:", err) // who waits for it tells the rest
				case event.Reason == core.ReasonSnapshotEnd:
					stand()
				case event.Kind == core.EventElected.String():
					told <- event.Scope
				}
			}
		}()
		next("a subscription", stands)
	})
}
