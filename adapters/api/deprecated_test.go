package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/base/poll"
	"github.com/omnirelay/leadership/internal/base/virtual"
	"github.com/omnirelay/leadership/internal/legacy/views"
	"github.com/omnirelay/leadership/internal/service"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// oldResign encodes a ResignRequest with the field numbers of 0.1.
func oldResign(id string, session uint64, scope string, fence uint64) (b []byte) {
	b = protowire.AppendString(protowire.AppendTag(b, 1, protowire.BytesType), id)
	b = protowire.AppendVarint(protowire.AppendTag(b, 4, protowire.VarintType), session)
	b = protowire.AppendString(protowire.AppendTag(b, 5, protowire.BytesType), scope)
	return protowire.AppendVarint(protowire.AppendTag(b, 6, protowire.VarintType), fence)
}

// encoded returns a message that encodes to exactly these bytes.
func encoded(data []byte) proto.Message {
	m := &emptypb.Empty{}
	m.ProtoReflect().SetUnknown(data)
	return m
}

func onAttach(resign []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, 6, protowire.BytesType), resign)
}

func TestResignationsOfEveryReleaseAreDecoded(t *testing.T) {
	current := &controlpb.ResignRequest{Session: 3, GivenUp: []*controlpb.Claim{{Scope: "job", FenceToken: 7}}, Rests: []string{"job"}, Ready: []string{"a"}}
	data, err := proto.Marshal(current)
	if err != nil {
		t.Fatal(err)
	}
	cases := map[string]*controlpb.ResignRequest{string(data): current}
	for _, scope := range []string{"job", "h1", "shard/orders/7"} { // "h1" is also a valid encoding of a Claim
		cases[string(oldResign("r", 3, scope, 300))] = &controlpb.ResignRequest{RequestId: "r", Session: 3, Scope: scope, FenceToken: 300} //nolint:staticcheck // under test
	}
	for data, want := range cases {
		unary, streamed := &controlpb.ResignRequest{}, &controlpb.AttachRequest{}
		if err := service.NewCodec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(data)}, unary); err != nil || !proto.Equal(unary, want) {
			t.Errorf("got %v (%v), want %v", unary, err, want)
		}
		split := onAttach([]byte(data))
		if err := service.NewCodec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(split[:5]), mem.SliceBuffer(split[5:])}, streamed); err != nil || !proto.Equal(streamed.GetResign(), want) {
			t.Errorf("on a stream: got %v (%v), want %v", streamed, err, want)
		}
	}
}

func scopesOf(v *controlpb.SessionView) []string {
	return idsOf(v.GetGrants(), func(g *controlpb.Grant) string { return g.GetToken().GetScope() })
}

// A member of 0.1 gets every scope in every view, sorted, and a view after its resignation.
func TestOldMemberGetsCompleteViews(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		c := w.nodes[0].member("all")
		session := c.open("all", "m")
		r := c.attach()
		var last *controlpb.SessionView
		var number uint64
		keepalive := func() {
			number++
			k := &controlpb.KeepAliveRequest{Session: session, Number: number, Cursor: last.GetRevision(), ViewPosition: last.GetRevision()}
			if err := r.stream.Send(&controlpb.AttachRequest{Kind: &controlpb.AttachRequest_KeepAlive{KeepAlive: k}}); err != nil {
				t.Fatal(err)
			}
		}
		// expect reads up to the first view whose scopes differ from those of the last one.
		expect := func(want ...string) {
			t.Helper()
			last = r.next(func(m *controlpb.AttachResponse) bool {
				return m.GetView() != nil && !slices.Equal(scopesOf(m.GetView()), scopesOf(last))
			}).GetView()
			if !slices.Equal(scopesOf(last), want) || last.After != 0 || last.More {
				t.Fatalf("got view %v, want a complete one of %v", last, want)
			}
			keepalive()
		}
		stand := func(scope string) {
			if err := r.stream.Send(standing(scope, session, scope, 1)); err != nil {
				t.Fatal(err)
			}
		}
		keepalive()
		expect("m")
		stand("z")
		expect("m", "z")
		stand("a")
		expect("a", "m", "z")

		if _, err := c.Withdraw(w.ctx(), &controlpb.WithdrawRequest{Session: session, Selector: &controlpb.Selector{Id: "m"}}); err != nil {
			t.Fatal(err)
		}
		if err := r.stream.SendMsg(encoded(onAttach(oldResign("resign", session, "m", uint64(last.Grants[1].Token.FenceToken))))); err != nil {
			t.Fatal(err)
		}
		expect("a", "z")

		answer, err := c.KeepAlive(w.ctx(), &controlpb.KeepAliveRequest{Session: session, Number: 100, Cursor: last.Revision, ViewPosition: last.Revision - 1})
		if err != nil || !slices.Equal(scopesOf(answer.GetView()), []string{"a", "z"}) {
			t.Errorf("KeepAlive with a revision returned %v (%v), want a complete view", answer, err)
		}
	})
}

// leading returns a registry in which session 1 leads n scopes with these labels.
func leading(t *testing.T, n int, labels map[string]string) *registry.Registry {
	t.Helper()
	g := crowd(t, 1)
	for from := 10; from < n; from += 80 {
		d := &logpb.DeclareScopes{}
		for i := from; i < min(from+80, n); i++ {
			d.Scopes = append(d.Scopes, &logpb.ScopeSpec{Id: fmt.Sprint("more/", i), Kind: "kind0", Labels: labels})
		}
		applyTo(t, g, &logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}})
	}
	return g
}

func largestLabels() map[string]string {
	labels := map[string]string{}
	for i := range core.MaxLabels {
		labels[fmt.Sprint("k", i)] = strings.Repeat("v", core.MaxLabelValue)
	}
	return labels
}

// signalled returns what a stream sends when the replica has this view for session 1.
func signalled(c *views.Stream, v *core.View) *core.View {
	if sent := c.Replace([]core.ReplicaMessage{{View: v}}); len(sent) > 0 {
		return sent[0].View
	}
	return nil
}

func TestOnlyProofSelectsIncrementalViews(t *testing.T) {
	g := leading(t, 100, nil)
	session, _ := g.Session(1)
	claims := []*controlpb.Claim{{Scope: "job", FenceToken: 1}}
	for name, tc := range map[string]struct {
		k           *controlpb.KeepAliveRequest
		incremental bool
	}{
		"first keepalive":          {&controlpb.KeepAliveRequest{Claims: claims}, false},
		"oldest possible revision": {&controlpb.KeepAliveRequest{ViewPosition: session.OpenedAt}, false},
		"current revision":         {&controlpb.KeepAliveRequest{ViewPosition: g.Revision()}, false},
		"revision of another node": {&controlpb.KeepAliveRequest{ViewPosition: g.Revision() + 5, Cursor: g.Revision() + 5}, false},
		"declared":                 {&controlpb.KeepAliveRequest{IncrementalViews: true}, true},
		"SDK of 0.2":               {&controlpb.KeepAliveRequest{Seen: claims}, true},
		"below every revision":     {&controlpb.KeepAliveRequest{ViewPosition: session.OpenedAt - 1}, true},
		"above every revision":     {&controlpb.KeepAliveRequest{ViewPosition: g.Revision() + 1}, true},
	} {
		c, delta := views.NewStream(still{g: g}), &core.View{Session: 1, Live: true, After: 1}
		tc.k.Session = 1
		c.Position(tc.k)
		if sent := signalled(c, delta); (sent == delta) != tc.incremental || !tc.incremental && len(sent.Grants) != 100 {
			t.Errorf("%s: sent %d grants, want incremental = %v", name, len(sent.Grants), tc.incremental)
		}
	}
}

// A view above 4 MiB goes whole to a member of 0.1, and in parts to a later member.
func TestViewsAboveTheDefaultMessageLimit(t *testing.T) {
	t.Parallel()
	const scopes = 1100
	g := leading(t, scopes, largestLabels())
	signal := &core.View{Session: 1, Live: true}
	probed := func() (*views.Stream, *core.View) {
		c := views.NewStream(still{g: g})
		c.Position(&controlpb.KeepAliveRequest{Session: 1})
		first := signalled(c, signal)
		if !first.More || !views.FitsGRPC(first) {
			t.Fatalf("an unknown member was sent %d grants at once", len(first.Grants))
		}
		return c, first
	}
	c, first := probed()
	c.Position(&controlpb.KeepAliveRequest{Session: 1, ViewPosition: first.Revision})
	if v := signalled(c, signal); len(v.Grants) != scopes {
		t.Errorf("a member that answered with the revision was sent %d grants, want %d", len(v.Grants), scopes)
	}
	c, first = probed()
	if at := c.Position(&controlpb.KeepAliveRequest{Session: 1, ViewPosition: first.Position}); at != first.Position || signalled(c, signal) != signal {
		t.Errorf("a member that answered with position %d continues at %d, or not incrementally", first.Position, at)
	}
	c = views.NewStream(still{g: g})
	c.Position(&controlpb.KeepAliveRequest{Session: 1, Claims: []*controlpb.Claim{{Scope: "more/1000", FenceToken: 1}}})
	if v := signalled(c, signal); len(v.Grants) != scopes {
		t.Errorf("an old member that attached again was sent %d grants, want %d", len(v.Grants), scopes)
	}
}

// JSON members of 0.1 renew with viewRevision, and resign with scope and fenceToken.
func TestOldJSONBodies(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		c := w.nodes[0].member("all")
		session := c.open("all", "job")
		ctx := access.WithCaller(w.ctx(), access.Caller{Name: "all", Member: "all", Grants: []access.Grant{{ID: access.EveryScope, MaxPriority: 1}}})
		var number uint64
		renew := func(revision uint64) *controlpb.SessionView {
			number++
			k := &controlpb.KeepAliveRequest{}
			if err := decode(fmt.Appendf(nil, `{"session": %d, "number": %d, "viewRevision": %d}`, session, number, revision), k); err != nil {
				t.Fatal(err)
			}
			answer, err := w.nodes[0].service.KeepAlive(ctx, k)
			if err != nil {
				t.Fatal(err)
			}
			return answer.GetView()
		}
		var first *controlpb.SessionView
		poll.Until(w.t, "it leads", func() bool { first = renew(0); return len(first.GetGrants()) == 1 })
		resign := &controlpb.ResignRequest{}
		if err := decode(fmt.Appendf(nil, `{"session": %d, "scope": "job", "fenceToken": %d}`, session, first.Grants[0].Token.FenceToken), resign); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Withdraw(w.ctx(), &controlpb.WithdrawRequest{Session: session, Selector: &controlpb.Selector{Id: "job"}}); err != nil {
			t.Fatal(err)
		}
		if _, err := w.nodes[0].service.Resign(ctx, resign); err != nil {
			t.Fatal(err)
		}
		after := renew(first.Revision)
		if after == nil || len(after.Grants) != 0 {
			t.Fatalf("after the resignation the view is %v, want an empty one", after)
		}
		if again := renew(after.Revision); again != nil && again.Revision == after.Revision {
			t.Errorf("the view of revision %d was sent again", after.Revision)
		}
	})
}

func TestGrpcTimeoutHeaderSetsADeadline(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.service.answer(func(ctx context.Context, _ proto.Message) (proto.Message, error) {
			if deadline, set := ctx.Deadline(); !set || time.Until(deadline) > 20*time.Millisecond {
				return &controlpb.TransferResponse{}, nil
			}
			<-ctx.Done()
			return nil, ctx.Err()
		})
		st.problem(http.StatusServiceUnavailable, "/control/transfer", `{}`, timeoutHeader, "20m")
		for _, invalid := range []string{"soon", "5", "S", "-1S"} {
			if p, _ := st.problem(http.StatusBadRequest, "/control/transfer", `{}`, timeoutHeader, invalid); p.Field != timeoutHeader {
				t.Errorf("%q: the error is in field %q", invalid, p.Field)
			}
		}
		if resp, text := st.post("/control/transfer", `{}`, timeoutHeader, "99999999H"); resp.StatusCode != http.StatusOK {
			t.Errorf("a very long timeout: %d %s", resp.StatusCode, text)
		}
	})
}
