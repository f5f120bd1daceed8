package node_test

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/adapters/node"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

var (
	control = client.Scope{ID: core.GlobalControl}
	orders  = client.Scope{Kind: core.KindShard, Namespace: "orders"}
)

// service is a node with default limits and without gossip, and the credentials of a sharded service. The member ctl may
// coordinate four shards, and the members orders* may lead them.
type service struct {
	t       *testing.T
	node    *node.Node
	network *virtual.Network // nil on loopback
	ca      *transport.Authority
	dir     string
	// The calls of the embedding process, which is an administrator.
	placement controlpb.LeadershipPlacementServiceClient
	registry  controlpb.LeadershipRegistryServiceClient
	mesh      controlpb.LeadershipMeshServiceClient
}

// newService starts a service for a test in virtual time.
func newService(t *testing.T, change ...func(*config.Config)) *service {
	t.Helper()
	return newServiceOn(t, newNetwork(t), change...)
}

func newServiceOn(t *testing.T, network *virtual.Network, change ...func(*config.Config)) *service {
	t.Helper()
	c := configs(t, "a")[0]
	s := &service{t: t, network: network, ca: must(transport.NewAuthority("test")), dir: t.TempDir()}
	s.check(os.WriteFile(c.TLS.CA, s.ca.CertPEM(), 0o600))
	c.TLS.Cert, c.TLS.Key = s.save("node", must(s.ca.IssueNode("a", "127.0.0.1")))
	s.check(os.WriteFile(filepath.Join(s.dir, "ca.pem"), s.ca.CertPEM(), 0o600))
	c.Shards = []config.Shard{{Namespace: "orders", From: "0", To: "3", LedBy: config.LedByMembers}}
	c.Access.Grants = []access.Entry{
		{Match: "spiffe://test/member/ctl*", Grants: []access.Grant{{ID: control.ID, Assigns: []string{"shard/orders/*"}}, {ID: "billing"}}},
		{Match: "spiffe://test/member/orders*", Grants: []access.Grant{{ID: "shard/orders/*"}, {ID: "billing"}}},
		{Match: "spiffe://test/member/all", Grants: []access.Grant{{ID: access.EveryScope}}},
	}
	for _, f := range change {
		f(c)
	}
	var options []node.Option
	if network != nil {
		options = append(options, on(network))
	}
	s.node = start(t, c, options...)
	own := s.node.Client()
	s.placement, s.mesh = controlpb.NewLeadershipPlacementServiceClient(own), controlpb.NewLeadershipMeshServiceClient(own)
	s.registry = controlpb.NewLeadershipRegistryServiceClient(own)
	poll.UntilNil(t, "the shards are declared under the newest protocol", func() error {
		_, zonesErr := s.placement.ListZones(patient(t), &controlpb.ListZonesRequest{})
		_, err := s.registry.ListScopes(patient(t), &controlpb.ListScopesRequest{Scope: c.DeclaredScopes()[len(c.DeclaredScopes())-1].Id})
		return errors.Join(zonesErr, err)
	})
	return s
}

func (s *service) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *service) save(name string, p transport.Pair) (cert, key string) {
	dir := s.t.TempDir()
	cert, key = filepath.Join(dir, name+".pem"), filepath.Join(dir, name+"-key.pem")
	s.check(p.Save(cert, key))
	return cert, key
}

func (s *service) connect(o client.Options) *client.Client {
	o.Endpoints, o.TLS.CA, o.Witness = []string{s.node.Listeners().GRPC}, filepath.Join(s.dir, "ca.pem"), client.NoWitness
	o.TTL, o.Logger = 10*time.Minute, slog.New(slog.DiscardHandler)
	if s.network != nil {
		proof := grpc.WithTransportCredentials(credentials.NewTLS(must(transport.LoadCertificates(o.TLS, o.Logger)).Client("")))
		o.Clock, o.Dial = virtual.Clock[core.Time]{}, func(endpoint string) (client.Conn, error) {
			return grpc.NewClient("passthrough:///"+endpoint, proof, s.network.DialOption("member"))
		}
	}
	c := must(client.New(o))
	s.t.Cleanup(func() { _ = c.Close() })
	return c
}

// process connects with a member's certificate, and campaigns for the scopes.
func (s *service) process(member, name, zone string, scopes ...client.Scope) *client.Client {
	o := client.Options{Process: name, Address: "127.0.0.1:1", Labels: map[string]string{"zone": zone}}
	o.TLS.Cert, o.TLS.Key = s.save(member, must(s.ca.IssueMember(member)))
	c := s.connect(o)
	if len(scopes) > 0 {
		s.campaign(c, scopes...)
	}
	return c
}

func (s *service) campaign(c *client.Client, scopes ...client.Scope) {
	go func() {
		_ = c.Run(s.t.Context(), scopes, func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil })
	}()
	poll.Until(s.t, c.Process()+" campaigns", func() bool {
		return slices.ContainsFunc(must(s.registry.ListSessions(patient(s.t), &controlpb.ListSessionsRequest{})).Sessions,
			func(x *controlpb.Session) bool {
				return x.MemberId == c.MemberID() && x.Process == c.Process() && len(x.Stands) == len(scopes)
			})
	})
}

func (s *service) leads(c *client.Client, scope string) (token client.Token) {
	s.t.Helper()
	poll.Until(s.t, c.Process()+" leads "+scope, func() (holds bool) { token, holds = c.Holds(scope); return holds })
	return token
}

func (s *service) refused(what string, err error, code core.Code, text string) {
	s.t.Helper()
	if client.Reason(err) != string(code) || !strings.Contains(fmt.Sprint(err), text) {
		s.t.Errorf("%s: got %v (%s), want %s with %q", what, err, client.Reason(err), code, text)
	}
}

// post calls the HTTP API.
func (s *service) post(pair transport.Pair, path, body string) *http.Response {
	s.t.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(s.ca.CertPEM())
	web := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: s.network.Transport("caller").DialContext,
		TLSClientConfig: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{must(tls.X509KeyPair(pair.Cert, pair.Key))}}}}
	resp := must(web.Post("https://"+s.node.Listeners().HTTP+path, "application/json", strings.NewReader(body)))
	s.t.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

func (s *service) status() *controlpb.ReadStatusResponse {
	return must(s.mesh.ReadStatus(patient(s.t), &controlpb.ReadStatusRequest{}))
}

// explains checks that the explanation of a scope has each of the texts.
func (s *service) explains(r *controlpb.ExplainScopeRequest, texts ...string) *controlpb.ExplainScopeResponse {
	s.t.Helper()
	answer := must(s.placement.ExplainScope(patient(s.t), r))
	for _, text := range texts {
		if said := strings.Join(answer.Sentences, "\n"); !strings.Contains(said, text) {
			s.t.Errorf("the explanation lacks %q:\n%s", text, said)
		}
	}
	return answer
}

func TestACoordinatorAssignsUnderItsToken(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s, ctx := newService(t), patient(t)
		const shard = "shard/orders/2"
		s.leads(s.process("orders", "one", "a", orders), shard)
		two, ctl := s.process("orders", "two", "b", orders), s.process("ctl", "first", "a", control)
		token := s.leads(ctl, control.ID)

		workers := must(ctl.Processes(ctx, "shard/orders/*"))
		if got := fmt.Sprint(workers); got != "[{one orders 127.0.0.1:1 map[zone:a] 1 true true 4  false} {two orders 127.0.0.1:1 map[zone:b] 1 true true 0  false}]" {
			t.Errorf("the workers are %s", got)
		}
		before := s.status().Revision
		s.check(ctl.Assign(ctx, token, client.Assignment{Scope: shard, Process: "two"},
			client.Assignment{Scope: "shard/orders/3", Member: "orders", Process: "gone"}))
		if got := s.leads(two, shard); got.Process != "two" {
			t.Errorf("the new leader's token is %+v", got)
		}
		all := must(ctl.Assignments(ctx, "shard/orders/*"))
		if len(all) != 2 || !all[0].Met || all[0].Member != "orders" || all[0].Fence != token.Fence || all[0].Coordinator != control.ID ||
			all[1].Met || all[1].Reason != "absent" || all[1].LeaderProcess != "one" {
			t.Errorf("the assignments are %+v", all)
		}
		if st := s.status(); st.UnmetAssignmentCount != 1 || st.UnmetAssignments[0].Process != "gone" || st.UnmetAssignments[0].UnmetSince == nil {
			t.Errorf("the status has %v", st.UnmetAssignments)
		}
		if got := must(s.registry.ListScopes(ctx, &controlpb.ListScopesRequest{Scope: shard})).Scopes[0]; !got.Assignment.GetMet() {
			t.Errorf("the scope is %v", got)
		}
		events := must(controlpb.NewLeadershipControlServiceClient(ctl).Subscribe(ctx,
			&controlpb.LeadershipSubscribeRequest{Scope: shard, FromRevision: before}))
		for _, want := range []string{"ASSIGNED two", "DRAIN_REQUESTED one", "STEPPED_DOWN one", "ELECTED two"} {
			e := must(events.Recv())
			if !strings.HasSuffix(fmt.Sprint(e.Kind, " ", e.Process), want) || e.CoordinatorScope != control.ID || e.CoordinatorFence != token.Fence {
				t.Errorf("got the event %v, want %s with the coordinator's token", e, want)
			}
		}
		s.explains(&controlpb.ExplainScopeRequest{Scope: shard}, "orders/two has led", "previous leader, orders/one,", "a coordinator assigned the scope",
			fmt.Sprintf("coordinator ctl had assigned the scope to it, as the leader of global-control with fencing token %d", token.Fence),
			"orders/one does not lead because the scope is assigned to another process")
		s.explains(&controlpb.ExplainScopeRequest{Scope: "shard/orders/3"}, "assigned to orders/gone, but it has no live session")

		next := s.process("ctl", "second", "a", control)
		must(s.registry.Transfer(ctx, &controlpb.TransferRequest{Scope: control.ID, ToProcess: "second"}))
		required := s.leads(next, control.ID).Fence
		for _, process := range []string{"one", "gone"} {
			err := ctl.Assign(ctx, token, client.Assignment{Scope: shard, Process: process})
			if stale, is := errors.AsType[*core.StaleError](err); !is || *stale != (core.StaleError{Scope: control.ID, Fence: token.Fence, Required: required}) {
				t.Errorf("the former coordinator got %v", err)
			}
			s.refused("the former coordinator", err, core.CodeStale, "stale leader")
		}
		resp := s.post(must(s.ca.IssueMember("ctl")), "/control/assignments", //nolint:bodyclose // post closes it
			fmt.Sprintf(`{"coordinatorScope": "global-control", "fenceToken": %d, "placements": [{"scopes": [%q]}]}`, token.Fence, shard))
		if stale, is := fence.StaleResponse(resp); !is || stale.Required != required {
			t.Errorf("over HTTP, the former coordinator got %s", must(io.ReadAll(resp.Body)))
		}
		if after := must(next.Assignments(ctx, "")); !slices.Equal(after, all) {
			t.Errorf("the assignments changed to %+v", after)
		}
	})
}

// A coordinator cannot assign beyond its grants.
func TestAssignmentsThatAreRefused(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s, ctx := newService(t), patient(t)
		worker, ctl := s.process("orders", "twin", "a", orders), s.process("ctl", "ctl", "a", control, billing[0])
		s.process("orders-2", "twin", "a", orders)
		token, other := s.leads(ctl, control.ID), s.leads(ctl, "billing")
		good := client.Assignment{Scope: "shard/orders/0", Member: "orders", Process: "twin"}
		with := func(scope, member, process string) error {
			return ctl.Assign(ctx, token, good, client.Assignment{Scope: scope, Member: member, Process: process})
		}
		s.refused("beyond the grant", with("billing", "orders", "twin"), "denied", "assigns")
		s.refused("under a scope whose grant lacks assigns", ctl.Assign(ctx, other, good), "denied", "as the leader of billing")
		s.refused("a worker", worker.Assign(ctx, token, good), "denied", "assigns")
		s.refused("the grant for every scope", s.process("all", "x", "a").Assign(ctx, token, good), "denied", "assigns")
		s.refused("another member's token", s.process("ctl-2", "x", "a").Assign(ctx, token, good), core.CodeStale, "")
		s.refused("no token", ctl.Assign(ctx, client.Token{}, good), core.CodeInvalid, "coordinatorScope")
		s.refused("an undeclared scope", with("shard/orders/9", "orders", "twin"), core.CodeNotFound, "shard/orders/9")
		s.refused("an invalid scope", with("shard/orders/a b", "orders", "twin"), core.CodeInvalid, "placements[0].scopes[1]")
		s.refused("a scope twice", with(good.Scope, "orders", "twin"), core.CodeInvalid, good.Scope)
		s.refused("an unknown process", with("shard/orders/1", "", "nobody"), core.CodeNotFound, "no live process is named nobody")
		s.refused("an ambiguous process", with("shard/orders/1", "", "twin"), core.CodeConflict, "orders and orders-2")
		s.refused("an invalid process", with("shard/orders/1", "orders", "a/b"), core.CodeInvalid, "placements[1].process")
		_, err := controlpb.NewLeadershipPlacementServiceClient(ctl).Assign(ctx, &controlpb.AssignRequest{
			Placements: []*controlpb.Placement{{Scopes: make([]string, core.MaxAssignments+1)}}})
		s.refused("too many scopes", err, core.CodeInvalid, "want 1 to 4096")
		if left := must(ctl.Assignments(ctx, "")); len(left) > 0 {
			t.Errorf("refused calls left %+v", left)
		}

		s.check(ctl.Assign(ctx, token, good))
		const remove = `{"placements": [{"scopes": ["shard/orders/0"]}]}`
		place := fmt.Sprintf(`{"coordinatorScope": "global-control", "fenceToken": %d, "placements": [{"memberId": "x", "scopes": ["shard/orders/0"]}]}`, token.Fence)
		operator := must(s.ca.IssueClient(transport.RoleOperate))
		for _, c := range []struct {
			who  transport.Pair
			body string
			want int
		}{{must(s.ca.IssueMember("ctl")), remove, 403}, {operator, place, 403}, {operator, remove, 200}} {
			if resp := s.post(c.who, "/control/assignments", c.body); resp.StatusCode != c.want { //nolint:bodyclose // post closes it
				t.Errorf("%s: got %s, want status %d", c.body, must(io.ReadAll(resp.Body)), c.want)
			}
		}
		if left := must(ctl.Assignments(ctx, "")); len(left) > 0 {
			t.Errorf("the operator left %+v", left)
		}
	})
}

// This test runs in real time, because only the SDK's own dialer sends bearer tokens.
func TestABearerTokenCanGrantAssignments(t *testing.T) {
	public, private, _ := ed25519.GenerateKey(nil)
	s := newServiceOn(t, nil, func(c *config.Config) {
		c.Access.Bearer.JWKS = filepath.Join(t.TempDir(), "keys.json")
		keys := jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: public, KeyID: "k", Algorithm: "EdDSA", Use: "sig"}}}
		if err := os.WriteFile(c.Access.Bearer.JWKS, must(json.Marshal(keys)), 0o600); err != nil {
			t.Fatal(err)
		}
	})
	signer := must(jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: jose.JSONWebKey{Key: private, KeyID: "k"}}, nil))
	bearer := must(jwt.Signed(signer).Claims(map[string]any{
		"sub": "ctl", "aud": "test", "exp": time.Now().Add(time.Hour).Unix(), "roles": []string{"mesh.member"}, "member": "ctl",
		"grants": []any{map[string]any{"id": control.ID, "assigns": []string{"shard/orders/1"}}},
	}).Serialize())
	ctl := s.connect(client.Options{MemberID: "ctl", Bearer: func(context.Context) (string, error) { return bearer, nil }})
	s.campaign(ctl, control)
	token := s.leads(ctl, control.ID)
	s.check(ctl.Assign(patient(t), token, client.Assignment{Scope: "shard/orders/1", Member: "orders"}))
	s.refused("beyond the grant", ctl.Assign(patient(t), token, client.Assignment{Scope: "shard/orders/2", Member: "orders"}), "denied", "assigns")
}

func TestThousandsOfAssignmentsFitIntoOneCall(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const shards = 5000
		s := newService(t, func(c *config.Config) { c.Shards[0].From, c.Shards[0].To = "0000", fmt.Sprint(shards-1) })
		ctl, ctx := s.process("ctl", "ctl", "a", control), patient(t)
		token := s.leads(ctl, control.ID)
		var all []client.Assignment
		var suffixes []string
		for i := range shards {
			suffixes = append(suffixes, fmt.Sprintf("%04d", i))
			all = append(all, client.Assignment{Scope: "shard/orders/" + suffixes[i], Member: "orders", Process: fmt.Sprint("worker-", i%20)})
		}
		s.check(ctl.Assign(ctx, token, all...))
		revision := func(i int) uint64 {
			return must(s.registry.ReadAudit(ctx, &controlpb.ReadAuditRequest{Scope: all[i].Scope, Limit: new(uint32(1))})).Records[0].Revision
		}
		if first := revision(0); revision(core.MaxAssignments-1) != first || revision(core.MaxAssignments) == first {
			t.Errorf("the first %d assignments are not one log entry", core.MaxAssignments)
		}
		if got := must(ctl.Assignments(ctx, "")); !slices.EqualFunc(got, all, func(a client.AssignmentStatus, b client.Assignment) bool { return a.Assignment == b }) {
			t.Errorf("the %d listed assignments differ from the %d that were made", len(got), len(all))
		}
		page := must(s.placement.ListAssignments(ctx, &controlpb.ListAssignmentsRequest{After: all[9].Scope, PageSize: 5, Unmet: true}))
		if len(page.Assignments) != 5 || page.GetNext() != all[14].Scope {
			t.Errorf("the page is %v", page)
		}
		if st := s.status(); st.UnmetAssignmentCount != shards || len(st.UnmetAssignments) != 20 {
			t.Errorf("the status counts %d unmet assignments, and lists %d", st.UnmetAssignmentCount, len(st.UnmetAssignments))
		}
		resp := s.post(must(s.ca.IssueMember("ctl")), "/control/assignments", fmt.Sprintf( //nolint:bodyclose // post closes it
			`{"coordinatorScope": "global-control", "fenceToken": %d, "scopePrefix": "shard/orders/", "placements": [{"memberId": "other", "scopes": %s}]}`,
			token.Fence, must(json.Marshal(suffixes[:core.MaxAssignments]))))
		if text := string(must(io.ReadAll(resp.Body))); !strings.Contains(text, `"changed":4096,"unmet":4096`) {
			t.Errorf("over HTTP: %s", text)
		}
	})
}

func TestProcessesThatShareACertificateAreSeenAndDrainedSingly(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s, ctx := newService(t), patient(t)
		one := s.process("orders", "", "a", billing...)
		first := s.leads(one, "billing")
		two := s.process("orders", "", "a", billing...)
		if pid := fmt.Sprint("-", os.Getpid()); !strings.Contains(first.Process, pid) || first.Process != one.Process() || two.Process() == one.Process() {
			t.Fatalf("the processes are %q and %q, and the token names %q", one.Process(), two.Process(), first.Process)
		}
		peers := must(s.mesh.ListPeers(ctx, &controlpb.ListPeersRequest{})).Peers
		if st := s.status(); len(peers) != 2 || peers[0].Status != "alive" || peers[1].Status != "alive" ||
			st.Members != 2 || st.AilingMembers != 0 || st.Processes != 3 || st.AilingProcessCount != 0 {
			t.Errorf("without gossip, the members are %v, and the status is %v", peers, st)
		}

		drain := &controlpb.CordonProcessRequest{Process: one.Process(), Drain: true, Why: "kernel update"}
		_, err := controlpb.NewLeadershipPlacementServiceClient(two).CordonProcess(ctx, drain)
		s.refused("a member's drain", err, "denied", "mesh.operate")
		_, err = s.placement.CordonProcess(ctx, &controlpb.CordonProcessRequest{MemberId: "orders"})
		s.refused("a drain without a process", err, core.CodeInvalid, "process")
		_, err = s.registry.Transfer(ctx, &controlpb.TransferRequest{Scope: "billing", ToProcess: "nobody"})
		s.refused("a transfer to an unknown process", err, core.CodeNotFound, "toProcess")
		<-time.After(time.Millisecond) // in virtual time both elections could share an instant, and the first is looked up by its time
		must(s.placement.CordonProcess(ctx, drain))
		s.leads(two, "billing")
		listed := must(s.placement.ListProcesses(ctx, &controlpb.ListProcessesRequest{MemberId: "orders", PageSize: 1}))
		rest := must(s.placement.ListProcesses(ctx, &controlpb.ListProcessesRequest{MemberId: "orders", After: listed.GetNext()}))
		if a, b := listed.Processes[0], rest.Processes[0]; !a.Draining || a.Ineligible != "cordoned" || a.Health != "alive" || a.Leads != 0 ||
			b.Cordoned || !slices.Equal(b.Scopes, []string{"billing"}) {
			t.Errorf("the processes are %v and %v", a, b)
		}
		if st := s.status(); st.AilingProcessCount != 1 || st.AilingProcesses[0].Name != one.Process() {
			t.Errorf("the status has %v", st.AilingProcesses)
		}
		s.explains(&controlpb.ExplainScopeRequest{Scope: "billing"}, `it was drained (reason given: "kernel update")`, "not vacant",
			one.Process()+" does not lead because an operator has cordoned")
		past := s.explains(&controlpb.ExplainScopeRequest{Scope: "billing", At: timestamppb.New(time.Unix(0, first.IssuedAtWall))},
			one.Process()+" led billing", "no previous leader", "no other candidate could be elected")
		if past.Leader.FenceToken != int64(first.Fence) || past.Incomplete || len(past.Candidates) > 0 {
			t.Errorf("the past is %v", past)
		}

		must(s.placement.UncordonProcess(ctx, &controlpb.UncordonProcessRequest{Process: one.Process()}))
		must(s.registry.Transfer(ctx, &controlpb.TransferRequest{Scope: "billing", ToProcess: one.Process()}))
		s.leads(one, "billing")
	})
}

func TestAMemberOverHTTPNamesItsProcess(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newService(t)
		open := func(process string) int {
			return s.post(must(s.ca.IssueMember("orders")), "/control/sessions", //nolint:bodyclose // post closes it
				fmt.Sprintf(`{"memberId": "orders", "process": %q, "ttl": "600s"}`, process)).StatusCode
		}
		if got := [...]int{open("cron-7"), open(""), open("no spaces"), open(strings.Repeat("x", 129))}; got != [...]int{200, 200, 400, 400} {
			t.Errorf("the statuses are %v", got)
		}
		all := must(s.placement.ListProcesses(patient(t), &controlpb.ListProcessesRequest{MemberId: "orders"})).Processes
		if len(all) != 2 || all[0].Name != "cron-7" || all[1].Name != fmt.Sprint("session-", all[1].Session) {
			t.Errorf("the processes are %v", all)
		}
	})
}

func TestZonesArePreferredAndDrained(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s, ctx := newService(t, func(c *config.Config) {
			c.RebalanceInterval = config.Interval(100 * time.Millisecond)
			c.Shards[0].Zones = config.Zones{Order: []string{"near", "far"}, StableFor: time.Millisecond}
		}), patient(t)
		leadsAll := func(c *client.Client) {
			t.Helper()
			poll.Until(t, c.Process()+" leads all shards", func() bool { return len(c.Held()) == 4 })
		}
		far := s.process("orders", "far", "far", orders)
		leadsAll(far)
		near := s.process("orders", "near", "near", orders)
		leadsAll(near)
		s.explains(&controlpb.ExplainScopeRequest{Scope: "shard/orders/0"}, "rebalanced", "orders/far does not lead because the scope prefers another zone")

		_, err := controlpb.NewLeadershipPlacementServiceClient(far).DrainZone(ctx, &controlpb.DrainZoneRequest{Zone: "near"})
		s.refused("a member's drain", err, "denied", "mesh.operate")
		_, err = s.placement.DrainZone(ctx, &controlpb.DrainZoneRequest{})
		s.refused("no zone", err, core.CodeInvalid, "zone")
		_, err = s.placement.DrainZone(ctx, &controlpb.DrainZoneRequest{Label: "a=b", Zone: "c"})
		s.refused("an invalid label", err, core.CodeInvalid, "label")
		must(s.placement.DrainZone(ctx, &controlpb.DrainZoneRequest{Zone: "near"}))
		leadsAll(far)
		zones := must(s.placement.ListZones(ctx, &controlpb.ListZonesRequest{})).Zones
		if len(zones) != 2 || zones[0].Drained || zones[0].Leads != 4 || zones[1].Name != "near" || !zones[1].Drained || zones[1].Processes != 1 {
			t.Errorf("the zones are %v", zones)
		}
		if st := s.status(); len(st.DrainedZones) != 1 || st.AilingProcesses[0].Ineligible != "zone-drained" {
			t.Errorf("the status is %v", st)
		}
		must(s.placement.UndrainZone(ctx, &controlpb.UndrainZoneRequest{Zone: "near"}))
		leadsAll(near)

		s.refused("no preference", far.DeclareWithZones(ctx, client.Zones{Label: "rack"}, billing...), core.CodeInvalid, "scopes[0].zones")
		s.refused("beyond the grant", far.DeclareWithZones(ctx, client.Zones{Spread: true}, client.Scope{ID: "other"}), "denied", "")
		s.check(far.DeclareWithZones(ctx, client.Zones{Spread: true}, billing...))
		declared := func() *controlpb.ZonePreference {
			return must(s.registry.ListScopes(ctx, &controlpb.ListScopesRequest{Scope: "billing"})).Scopes[0].Zones
		}
		if z := declared(); !z.GetSpread() || z.Label != "zone" || z.StableFor.AsDuration() != core.DefaultStableFor {
			t.Errorf("the declared preference is %v", z)
		}
		must(s.registry.DeclareScopes(ctx, &controlpb.DeclareScopesRequest{Scopes: []*controlpb.ScopeSpec{{Id: "billing", Zones: &controlpb.ZonePreference{}}}}))
		if z := declared(); z != nil {
			t.Errorf("the removed preference is %v", z)
		}
	})
}

func TestANodeThatLeadsWhileAMemberWaitsIsReported(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newService(t, func(c *config.Config) { c.Scopes, c.Shards[0].LedBy = []config.Scope{{ID: control.ID}}, "" })
		poll.Until(t, "the node leads everything", func() bool { return s.status().VacantScopes == 0 })
		elected := make(chan client.Token, 1)
		campaign(t, s.node, elected) // the embedding program has the node's member id, but is no idle node
		if token := receive(t, elected); token.Process != s.node.Client().Process() || token.Process == "a" {
			t.Errorf("the embedded member's token is %+v", token)
		}
		if led := s.status().LedByNode; len(led) > 0 {
			t.Errorf("nobody waits, but the status has %v", led)
		}
		s.process("ctl", "first", "a", control, billing[0])
		if led := s.status().LedByNode; len(led) != 1 || led[0].Scope != control.ID || led[0].Node != "a" || led[0].WaitingProcess != "first" {
			t.Errorf("the status has %v", led)
		}
		s.process("orders", "one", "a", orders)
		scope := must(s.registry.ListScopes(patient(t), &controlpb.ListScopesRequest{Scope: "shard/orders/1"})).Scopes[0]
		if n := s.status().LedByNodeCount; n != 5 || scope.LedByNode.GetWaitingMember() != "orders" {
			t.Errorf("the status counts %d, and a shard is %v", n, scope)
		}
		s.explains(&controlpb.ExplainScopeRequest{Scope: control.ID}, "a has led global-control", "ledBy: members", "ctl/first does not lead")
	})
}

func TestAProcessInADrainedZoneIsToldThatItIsCordoned(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s, ctx := newService(t), patient(t)
		must(s.placement.DrainZone(ctx, &controlpb.DrainZoneRequest{Zone: "near"}))
		c := s.process("orders", "one", "near", orders)
		poll.Until(t, "the process learns of its cordon", func() bool {
			w := c.Explain(ctx, "shard/orders/0")
			return w.Obstacle == client.Cordoned && strings.Contains(w.Detail, "cordoned because its zone is drained")
		})
	})
}
