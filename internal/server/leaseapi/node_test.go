package leaseapi

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
)

// testNode applies commands to a registry at once.
type testNode struct {
	t       *testing.T
	mu      sync.Mutex
	g       *registry.Registry
	changed chan struct{}
}

func newTestNode(t *testing.T) *testNode {
	n := &testNode{t: t, g: registry.New(0), changed: make(chan struct{})}
	n.apply(&logpb.Command{Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "test", Voters: []uint64{1}}}})
	n.apply(&logpb.Command{Kind: &logpb.Command_ActivateVersion{ActivateVersion: &logpb.ActivateVersion{Version: registry.ProtocolVersion}}})
	return n
}

func (n *testNode) apply(c *logpb.Command) *core.Result {
	n.mu.Lock()
	defer n.mu.Unlock()
	c.RequestId = fmt.Sprint(n.g.Revision())
	payload, err := proto.Marshal(&logpb.Entry{WallNs: time.Now().UnixNano(), Commands: []*logpb.Command{c}})
	if err != nil {
		n.t.Fatal(err)
	}
	out, err := n.g.Apply(n.g.Revision()+1, 1, payload)
	if err != nil {
		n.t.Fatal(err)
	}
	close(n.changed)
	n.changed = make(chan struct{})
	return out.Results[0]
}

func (n *testNode) View(f func(*registry.Registry, replica.Status)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f(n.g, replica.Status{Ready: true})
}

func (n *testNode) Changed() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.changed
}

func (n *testNode) ReadBarrier(context.Context) error { return nil }

func (n *testNode) WriteLease(_ context.Context, w *logpb.WriteLease) (*core.Result, error) {
	c := &logpb.Command{RequestId: "r", Kind: &logpb.Command_WriteLease{WriteLease: w}}
	if err := registry.ValidateCommand(c); err != nil {
		return nil, err
	}
	r := n.apply(c)
	if r.Code != "" {
		return nil, &core.Error{Code: core.Code(r.Code), Field: r.Field, Message: r.Message}
	}
	return r, nil
}

func (n *testNode) decide(kind logpb.KeeperDecision_Kind, age time.Duration) {
	decision := &logpb.KeeperDecision{Term: 1, Kind: kind, AgeNs: int64(age)}
	n.View(func(g *registry.Registry, _ replica.Status) {
		holder := g.Sessions()[0]
		decision.Number, decision.Session, decision.Renewals = g.Revision(), uint64(holder.ID), holder.Renewals
	})
	n.apply(&logpb.Command{Kind: &logpb.Command_Keeper{Keeper: decision}})
}

// request returns a request for the Lease apps/job from a connection of member m.
func request(ctx context.Context, connection, method, query, kind string) *http.Request {
	caller := access.Caller{Name: "m", Member: "m", Role: access.RoleMember, Grants: []access.Grant{{ID: access.EveryScope}}}
	r := httptest.NewRequestWithContext(access.WithCaller(ctx, caller), method, "/", nil)
	r.RemoteAddr, r.Pattern, r.URL.RawQuery = connection, oneLease, query
	r.SetPathValue("namespace", "apps")
	r.SetPathValue("name", "job")
	r.Header.Set("Content-Type", kind)
	return r
}

const heldByA = `{"kind":"Lease","apiVersion":"coordination.k8s.io/v1","metadata":{"name":"job","finalizers":["a/b"]},"spec":{"holderIdentity":"a"}}`

// holderAfter sends a request that must succeed, and returns the holder in its answer.
func holderAfter(t *testing.T, s *Server, connection, method, body string) string {
	t.Helper()
	response, err := s.Answer(request(t.Context(), connection, method, "", typeJSON), []byte(body))
	if err != nil {
		t.Fatal(err)
	}
	return response.Body.(*lease).Spec.holder()
}

func TestAWatchSendsBookmarksAndTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(newTestNode(t))
		r := request(t.Context(), "watcher", http.MethodGet, "watch=1&allowWatchBookmarks=true&timeoutSeconds=60&labelSelector=other&resourceVersion=1", "")
		r.Pattern = namespaceLeases
		watch, err := s.Watch(r)
		if err != nil {
			t.Fatal(err)
		}
		holderAfter(t, s, "holder", http.MethodPut, heldByA)
		var sent strings.Builder
		began := time.Now()
		err = watch.Run(t.Context(), 7*time.Second, func(lines []byte) error { _, err := sent.Write(lines); return err })
		if err != nil || time.Since(began) != time.Minute {
			t.Errorf("the watch ended after %v of virtual time: %v", time.Since(began), err)
		}
		const bookmark = `{"type":"BOOKMARK","object":{"kind":"Lease","apiVersion":"coordination.k8s.io/v1","metadata":{"resourceVersion":"2"},"spec":{}}}` + "\n"
		if want := strings.Repeat(bookmark, 8); sent.String() != want {
			t.Errorf("sent:\n%s", sent.String())
		}
	})
}

// No request may panic, store an object that cannot be read, or end the leadership of another process.
func FuzzRequest(f *testing.F) {
	kinds := []string{typeJSON, typeYAML, typeProtobuf, typeJSONPatch, typeMergePatch, typeStrategicPatch, typeApplyPatch}
	methods := []string{http.MethodPut, http.MethodPatch, http.MethodDelete}
	for _, body := range []string{heldByA, "k8s\x00\x12\x04\x12\x02\x0a\x00", "a: &a [*a]", `{"spec":null,"metadata":{"ownerReferences":[{"$patch":"delete"},7]}}`,
		`[{"op":"test","path":""},{"op":"move","from":"/spec","path":"/metadata/labels"}]`, `{"metadata":{"$setElementOrder/finalizers":[{}],"$retainKeys":[{}]}}`} {
		for i := range len(kinds) * len(methods) {
			f.Add(uint8(i), "fieldManager=b&labelSelector=a+in+(b),!c", body)
		}
	}
	f.Fuzz(func(t *testing.T, form uint8, query, body string) {
		node := newTestNode(t)
		s := New(node)
		holderAfter(t, s, "holder", http.MethodPut, heldByA)
		r := request(t.Context(), "other", methods[int(form)%len(methods)], query, kinds[int(form)%len(kinds)])
		_, _ = s.Answer(r, []byte(body))
		_, _ = s.list(r)
		if r.URL.Query().Get("fieldManager") == "b" && r.Method != http.MethodDelete && holderAfter(t, s, "reader", http.MethodGet, "") != "a" {
			t.Error("the holder has changed")
		}
	})
}
