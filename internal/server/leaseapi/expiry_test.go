package leaseapi

import (
	"bytes"
	"context"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

const (
	heldFor60 = `{"metadata":{"name":"job"},"spec":{"holderIdentity":"a","leaseDurationSeconds":60,"renewTime":"2000-01-01T00:00:00.000000Z"}}`
	laterTime = `"renewTime":"2000-01-01T00:01:00.000000Z"`
	renewal   = `{"spec":{` + laterTime + `}}`
)

func readLease(t *testing.T, s *Server) *lease {
	t.Helper()
	response, err := s.Answer(request(t.Context(), "reader", http.MethodGet, "", ""), nil)
	if err != nil {
		t.Fatal(err)
	}
	return response.Body.(*lease)
}

func (n *testNode) expire() { n.decide(logpb.KeeperDecision_KIND_EXPIRE, 0) }

func (n *testNode) fence() (fence uint64) {
	n.View(func(g *registry.Registry, _ replica.Status) { fence = g.Lease("lease/apps/job").GetFence() })
	return fence
}

func TestAnExpiryLeavesTheLeaseAsItWasWritten(t *testing.T) {
	node := newTestNode(t)
	s := New(node)
	holderAfter(t, s, "holder", http.MethodPut, heldFor60)
	before := readLease(t, s)
	node.expire()
	if after := readLease(t, s); !bytes.Equal(encode(before), encode(after)) {
		t.Errorf("the expiry turned\n%s into\n%s", encode(before), encode(after))
	}
}

// The Lease was held by z under fence 1, and then by a under fence 2 until it expired. Both are of one member.
// A former holder cannot renew its successor's Lease.
func TestWritesToAnExpiredLease(t *testing.T) {
	for name, c := range map[string]struct {
		connection, query, patch string
		refused                  bool
		holder, shownFence       string
		heldFence                uint64
	}{
		"a rival":            {"new", "", `{"spec":{"holderIdentity":"b"}}`, false, "b", "3", 3},
		"the holder by name": {"new", "", `{"spec":{"holderIdentity":"a",` + laterTime + `}}`, false, "a", "3", 3},
		"its connection":     {"a", "", renewal, false, "a", "3", 3},
		"its field manager":  {"new", "fieldManager=a", renewal, false, "a", "3", 3},
		"a conditional one":  {"new", "", `{"metadata":{"resourceVersion":"VERSION"},"spec":{` + laterTime + `}}`, false, "a", "3", 3},
		"its predecessor":    {"z", "", renewal, true, "a", "2", 0},
		"a longer duration":  {"new", "", `{"spec":{"leaseDurationSeconds":600}}`, true, "a", "2", 0},
		"a label":            {"a", "", `{"metadata":{"labels":{"team":"a"}}}`, false, "a", "2", 0},
		"a rival's release":  {"new", "", `{"spec":{"holderIdentity":null}}`, false, "", "", 0},
		"fabric8's release":  {"a", "", `{"spec":{"leaseDurationSeconds":1}}`, false, "", "", 0},
	} {
		node := newTestNode(t)
		s := New(node)
		for _, holder := range []string{"z", "a"} {
			holderAfter(t, s, holder, http.MethodPut, strings.Replace(heldFor60, `"a"`, `"`+holder+`"`, 1))
			node.expire()
		}
		body := strings.Replace(c.patch, "VERSION", readLease(t, s).Metadata.ResourceVersion, 1)
		response, err := s.Answer(request(t.Context(), c.connection, http.MethodPatch, c.query, typeMergePatch), []byte(body))
		l := readLease(t, s)
		if (err != nil) != c.refused || l.Spec.holder() != c.holder || l.Metadata.Annotations[FenceAnnotation] != c.shownFence ||
			node.fence() != c.heldFence {
			t.Errorf("%s: %v; the registry has fence %d for %s", name, err, node.fence(), encode(l))
		}
		if err == nil && !bytes.Equal(encode(response.Body), encode(l)) {
			t.Errorf("%s: the answer is %s, but the Lease is %s", name, encode(response.Body), encode(l))
		}
	}
}

func TestAnUpdateRemovesTheLastFinalizerOfAnExpiredLease(t *testing.T) {
	node := newTestNode(t)
	s := New(node)
	holderAfter(t, s, "holder", http.MethodPut, heldByA)
	node.expire()
	holderAfter(t, s, "controller", http.MethodDelete, "")
	holderAfter(t, s, "controller", http.MethodPut, strings.Replace(heldByA, `"a/b"`, "", 1))
	if c, err := s.look("apps", "job"); err != nil || c.lease != nil {
		t.Errorf("the Lease is %+v: %v", c, err)
	}
}

func TestAWriteJustBeforeTheExpiryWaitsForIt(t *testing.T) {
	for name, c := range map[string]struct {
		silent, expiresAfter, waits time.Duration
		succeeds                    bool
	}{
		"about to expire":  {48 * time.Second, time.Second, time.Second, true},
		"expires too late": {48 * time.Second, 12 * time.Second, maxExpiryWait, false},
		"not silent long":  {24 * time.Second, 36 * time.Second, 0, false},
	} {
		for _, holder := range []string{`"b"`, "null"} { // kube-lease-manager releases an expired Lease before it takes it
			synctest.Test(t, func(t *testing.T) {
				node := newTestNode(t)
				s := New(node)
				holderAfter(t, s, "holder", http.MethodPut, heldFor60)
				node.decide(logpb.KeeperDecision_KIND_NOTE, c.silent)
				defer time.AfterFunc(c.expiresAfter, node.expire).Stop()
				began := time.Now()
				body := `{"metadata":{"resourceVersion":"` + readLease(t, s).Metadata.ResourceVersion + `"},"spec":{"holderIdentity":` + holder + `}}`
				_, err := s.Answer(request(t.Context(), "rival", http.MethodPatch, "fieldManager=b", typeMergePatch), []byte(body))
				if took := time.Since(began); (err == nil) != c.succeeds || took != c.waits {
					t.Errorf("%s, holder %s: answered after %v of virtual time: %v", name, holder, took, err)
				}
			})
		}
	}
}

// expiringNode expires the holder just before it applies a renewal.
type expiringNode struct{ *testNode }

func (n expiringNode) WriteLease(ctx context.Context, w *logpb.WriteLease) (*core.Result, error) {
	if w.Action == logpb.WriteLease_ACTION_RENEW {
		n.expire()
	}
	return n.testNode.WriteLease(ctx, w)
}

func TestARenewalBehindTheExpiryTakesTheLeaseAgain(t *testing.T) {
	node := expiringNode{newTestNode(t)}
	s := New(node)
	holderAfter(t, s, "holder", http.MethodPut, heldFor60)
	_, err := s.Answer(request(t.Context(), "holder", http.MethodPatch, "", typeMergePatch), []byte(renewal))
	if err != nil || node.fence() != 2 {
		t.Errorf("the fence is %d: %v", node.fence(), err)
	}
}

func TestARenewalIsShown(t *testing.T) {
	s := New(newTestNode(t))
	holderAfter(t, s, "holder", http.MethodPut, heldFor60)
	_, err := s.Answer(request(t.Context(), "holder", http.MethodPatch, "fieldManager=a", typeMergePatch), []byte(renewal))
	if shown := encode(readLease(t, s)); err != nil || !bytes.Contains(shown, []byte(laterTime)) {
		t.Errorf("the renewal is answered with %v, and the Lease is %s", err, shown)
	}
}

func TestALeaseThatNobodyWroteHasAUsableDuration(t *testing.T) {
	node := newTestNode(t)
	selector := &logpb.Selector{Id: "lease/apps/job", Kind: scopeKind}
	node.apply(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
		MemberId: "sdk", Weight: 1, TtlNs: int64(2 * time.Second), Stands: []*logpb.Stand{{Selector: selector, Declare: true}}}}})
	if held := readLease(t, New(node)); held.Spec.holder() != "sdk" {
		t.Fatalf("the Lease is %s", encode(held))
	}
	node.expire()
	spec := readLease(t, New(node)).Spec
	if spec.holder() != "" || spec.seconds() != defaultSeconds || spec.RenewTime > micro(time.Now().Add(-defaultSeconds*time.Second)) {
		t.Errorf("the free Lease is %s", encode(spec))
	}
}
