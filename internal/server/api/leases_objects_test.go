package api_test

import (
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// These tests cover what differs from Kubernetes. tests/kubernetes compares the rest with kube-apiserver.

const jobScope = "lease/apps/job"

// endSession ends the holder's session without its knowledge.
func (w *world) endSession() {
	w.t.Helper()
	var token core.Token
	w.node.View(func(g *registry.Registry, _ replica.Status) { token, _ = g.Token(jobScope) })
	w.do(&logpb.Command{Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: uint64(token.Session)}}})
}

func (w *world) do(c *logpb.Command) {
	w.t.Helper()
	w.node.View(func(g *registry.Registry, _ replica.Status) {
		c.RequestId, c.Base = fmt.Sprint("test", g.Revision()), g.Revision()
	})
	_, err := w.node.Do(w.t.Context(), c)
	must(w.t, err)
}

func (p *process) release() *lease {
	p.world.t.Helper()
	return p.write(http.MethodPut, "", p.get().Metadata.ResourceVersion, 1)
}

func TestAHeldLeaseCannotBeTakenOrDeleted(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.member("app"), w.member("app")
		expect(t, "a creates", a.write(http.MethodPost, "a", "", 600), http.StatusCreated, "a")
		if again := b.write(http.MethodPost, "b", "", 600); again.Reason != "AlreadyExists" {
			t.Errorf("a second create: %+v", again)
		}
		expect(t, "an update", b.write(http.MethodPut, "b", b.get().Metadata.ResourceVersion, 600), http.StatusConflict, "")
		for kind, body := range map[string]string{
			"merge-patch+json":           `{"spec":{"holderIdentity":"b"}}`,
			"strategic-merge-patch+json": `{"spec":{"holderIdentity":"b"}}`,
			"json-patch+json":            `[{"op":"replace","path":"/spec/holderIdentity","value":"b"}]`,
		} {
			expect(t, kind, b.call(http.MethodPatch, job, "application/"+kind, body), http.StatusConflict, "")
		}
		const applied = "{kind: Lease, apiVersion: coordination.k8s.io/v1, metadata: {name: job}, spec: {holderIdentity: b}}"
		expect(t, "apply", b.call(http.MethodPatch, job+"?fieldManager=b&force=true", "application/apply-patch+yaml", applied), http.StatusConflict, "")
		expect(t, "kubectl clears the holder", b.patch("?fieldManager=kubectl-patch", `{"spec":{"holderIdentity":null}}`), http.StatusForbidden, "")
		expect(t, "another member releases", w.member("other").release(), http.StatusForbidden, "")
		expect(t, "another member renews", w.member("other").write(http.MethodPut, "a", "", 600), http.StatusForbidden, "")
		for _, p := range []*process{b, w.member("other"), w.client(transport.RoleAdmin)} {
			expect(t, "a delete", p.call(http.MethodDelete, job, "", ""), http.StatusConflict, "")
			expect(t, "a delete of all", p.call(http.MethodDelete, leases, "", ""), http.StatusConflict, "")
			expect(t, "a label", p.patch("", `{"metadata":{"labels":{"team":"a"}}}`), http.StatusOK, "a")
		}
		expect(t, "a deletes", a.call(http.MethodDelete, job, "", ""), http.StatusOK, "(null)")
		expect(t, "after that", a.get(), http.StatusNotFound, "")
	})
}

func TestAFormerHolderCannotTouchItsSuccessor(t *testing.T) {
	for name, lose := range map[string]func(*process){
		"ended":    func(a *process) { a.world.endSession() },
		"released": func(a *process) { a.release() },
		"deleted":  func(a *process) { a.call(http.MethodDelete, job, "", "") },
	} {
		virtual.Run(t, name, func(t *testing.T) {
			w := newWorld(t)
			a, b := w.member("app"), w.member("app")
			expect(t, "a creates", a.write(http.MethodPost, "a", "", 600), http.StatusCreated, "a")
			lose(a)
			if name != "ended" { // otherwise the Lease still names a, which may take it again
				if late := a.patch("", renewal); late.Code < http.StatusBadRequest {
					t.Errorf("a renews a Lease that it gave up: %+v", late)
				}
			}
			if taken := b.write(http.MethodPut, "b", "", 600); taken.Metadata.Annotations["leadership/fence"] != "2" {
				t.Fatalf("b takes it: %+v", taken)
			}
			for _, former := range []*process{a, w.member("app")} {
				expect(t, "a release", former.release(), http.StatusForbidden, "")
				expect(t, "a release by fabric8", former.patch("", fabric8Release), http.StatusForbidden, "")
				expect(t, "a JSON patch", former.call(http.MethodPatch, job, "application/json-patch+json", `[{"op":"remove","path":"/spec/holderIdentity"}]`), http.StatusForbidden, "")
				expect(t, "a renewal", former.patch("", renewal), http.StatusConflict, "")
				conditional := fmt.Sprintf(`{"preconditions":{"resourceVersion":%q}}`, former.get().Metadata.ResourceVersion)
				expect(t, "a delete", former.call(http.MethodDelete, job, "application/json", conditional), http.StatusConflict, "")
			}
			expect(t, "b renews", b.patch("", renewal), http.StatusOK, "b")
			expect(t, "b releases on a new connection", w.member("app").patch("?fieldManager=b", `{"spec":{"holderIdentity":""}}`), http.StatusOK, "")
		})
	}
}

func TestTheOnlyHolderOfAMemberReleasesOnANewConnection(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		expect(t, "created", w.member("app").create(`{"metadata":{"name":"job"}}`), http.StatusCreated, "(null)")
		for _, member := range []string{"app", "other", "app"} {
			expect(t, "taken", w.member(member).write(http.MethodPut, member+"-0", "", 600), http.StatusOK, member+"-0")
			expect(t, "renewed", w.member(member).patch("", renewal), http.StatusOK, member+"-0")
			expect(t, "released", w.member(member).release(), http.StatusOK, "")
		}
		expect(t, "taken", w.member("app").write(http.MethodPut, "app-0", "", 600), http.StatusOK, "app-0")
		expect(t, "released by fabric8", w.member("app").patch("", fabric8Release), http.StatusOK, "")
	})
}

func TestAnExpiredLeaseIsShownAsItWasWritten(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.member("app"), w.member("app")
		created := a.write(http.MethodPost, "a", "", 2)
		events := b.watch(leases + "?watch=true&resourceVersion=" + created.Metadata.ResourceVersion)
		w.until("the lease ends", func(g *registry.Registry, _ replica.Status) bool { _, led := g.Token(jobScope); return !led })
		if expired := b.get(); !reflect.DeepEqual(expired.Metadata, created.Metadata) || !reflect.DeepEqual(expired.Spec, created.Spec) {
			t.Errorf("the expiry turned %+v into %+v", created, expired)
		}
		expect(t, "b takes it", b.write(http.MethodPut, "b", created.Metadata.ResourceVersion, 600), http.StatusOK, "b")
		if kind, first := next(t, events); kind != "MODIFIED" || first.holder() != "b" {
			t.Errorf("the first event is %s: %+v", kind, first)
		}
	})
}

func TestRenewalsDoNotDependOnTheHoldersClock(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.member("app")
		expect(t, "a creates", a.write(http.MethodPost, "a", "", 600), http.StatusCreated, "a")
		var renewals sync.WaitGroup
		for _, year := range []int{9000, 2000, 2000, 1960, 2000, 2001} {
			renewals.Go(func() {
				body := fmt.Sprintf(`{"spec":{"holderIdentity":"a","renewTime":"%d-01-01T00:00:00.000000Z"}}`, year)
				expect(t, body, a.patch("", body), http.StatusOK, "a")
			})
		}
		renewals.Wait()
	})
}

func TestTheSessionLastsAsLongAsTheLongestDuration(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.member("app")
		expect(t, "a creates", a.write(http.MethodPost, "a", "", 300), http.StatusCreated, "a")
		for _, c := range []struct {
			seconds int
			ttl     time.Duration
			fence   string
		}{{200, 300 * time.Second, "1"}, {600, 600 * time.Second, "2"}} {
			held := a.write(http.MethodPut, "a", "", c.seconds)
			expect(t, "a changes the duration", held, http.StatusOK, "a")
			w.node.View(func(g *registry.Registry, _ replica.Status) {
				token, _ := g.Token(jobScope)
				if s, _ := g.Session(token.Session); s.TTL != c.ttl || g.LiveSessions("app") != 1 || held.Metadata.Annotations["leadership/fence"] != c.fence {
					t.Errorf("%d s: the TTL is %v, and the Lease is %+v", c.seconds, s.TTL, held)
				}
			})
		}
		expect(t, "more than an hour", a.write(http.MethodPut, "a", "", 3601), http.StatusUnprocessableEntity, "")
	})
}

func TestAReadMakesAMemberATargetOfTransfers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.member("app"), w.member("other")
		expect(t, "a creates", a.write(http.MethodPost, "a", "", 600), http.StatusCreated, "a")
		expect(t, "b reads", b.get(), http.StatusOK, "a")
		w.do(&logpb.Command{Kind: &logpb.Command_Transfer{Transfer: &logpb.Transfer{Scope: jobScope, ToMember: "other"}}})
		expect(t, "a renews", a.write(http.MethodPut, "a", "", 600), http.StatusConflict, "")
		expect(t, "a releases", a.release(), http.StatusOK, "")
		expect(t, "a takes it back", a.write(http.MethodPut, "a", "", 600), http.StatusConflict, "")
		expect(t, "b takes it", b.write(http.MethodPut, "b", "", 600), http.StatusOK, "b")
	})
}

// The session is the one that a node opens before protocol 4.
func TestAHolderFromBeforeProtocol4KeepsItsLease(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		labels := map[string]string{"holderIdentity": "a", "metadata.0": "eyJsYWJlbHMiOnsidGVhbSI6ImEifX0"}
		w.do(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: "app", Labels: labels, TtlNs: int64(600 * time.Second),
			Stands: []*logpb.Stand{{Selector: &logpb.Selector{Id: jobScope, Kind: "lease"}, Declare: true}}}}})
		a := w.member("app")
		expect(t, "its old resourceVersion", a.write(http.MethodPut, "a", "1200000000000000000002", 600), http.StatusConflict, "")
		seen := a.get()
		if seen.holder() != "a" || seen.Metadata.Labels["team"] != "a" {
			t.Errorf("%+v", seen)
		}
		if held := a.write(http.MethodPut, "a", seen.Metadata.ResourceVersion, 600); held.Metadata.Annotations["leadership/fence"] != "1" {
			t.Errorf("%+v", held)
		}
		if kind, status := next(t, a.watch(leases+"?watch=true&resourceVersion=1200000000000000000002")); kind != "ERROR" || status.Code != http.StatusGone {
			t.Errorf("%s: %+v", kind, status)
		}
	})
}

func TestWritesNeedAGrant(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		billing := strings.Replace(leases, "apps", "billing", 1)
		const free, held = `{"metadata":{"name":"job"}}`, `{"metadata":{"name":"job"},"spec":{"holderIdentity":"a"}}`
		expect(t, "an administrator holds", w.client(transport.RoleAdmin).call(http.MethodPost, billing, "application/json", held), http.StatusForbidden, "")
		for _, method := range []string{http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete} {
			path, kind := billing+"/job", "application/json"
			switch method {
			case http.MethodPost:
				path = billing
			case http.MethodPatch:
				kind = "application/merge-patch+json"
				expect(t, "an administrator creates", w.client(transport.RoleAdmin).call(http.MethodPost, billing, "application/json", free), http.StatusCreated, "(null)")
			}
			for _, p := range []*process{w.member("app"), w.client(transport.RoleRead)} {
				for _, body := range []string{free, held} {
					expect(t, method+" "+body, p.call(method, path, kind, body), http.StatusForbidden, "")
				}
			}
		}
	})
}

func TestLongNamesStayApart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := newWorld(t).member("app")
		for _, last := range []string{"x", "y"} {
			name := strings.Repeat("a", 252) + last
			expect(t, "created", a.create(fmt.Sprintf(`{"metadata":{"name":%q},"spec":{"holderIdentity":%q,"leaseDurationSeconds":600}}`, name, last)), http.StatusCreated, last)
			if found := a.call(http.MethodGet, leases+"/"+name, "", ""); found.Metadata.Name != name || found.holder() != last {
				t.Errorf("%+v", found)
			}
		}
	})
}

func TestSmallBodiesCannotGrowWithoutBound(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := newWorld(t).member("app")
		expect(t, "created", a.create(`{"metadata":{"name":"job"}}`), http.StatusCreated, "(null)")
		var copies []string
		aliases := "a0: &a0 [x, x]\n"
		for i := range 60 {
			copies = append(copies, fmt.Sprintf(`{"op":"copy","from":"/metadata","path":"/metadata/x%d"}`, i))
			aliases += fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
		}
		expect(t, "copies", a.call(http.MethodPatch, job, "application/json-patch+json", "["+strings.Join(copies, ",")+"]"), http.StatusRequestEntityTooLarge, "")
		expect(t, "aliases", a.call(http.MethodPatch, job+"?fieldManager=a", "application/apply-patch+yaml", aliases), http.StatusBadRequest, "")
		large := func(key string) string {
			return fmt.Sprintf(`{"metadata":{"annotations":{%q:%q}}}`, key, strings.Repeat("a", 40_000))
		}
		expect(t, "one annotation", a.patch("", large("a")), http.StatusOK, "(null)")
		expect(t, "two annotations", a.patch("", large("b")), http.StatusUnprocessableEntity, "")
	})
}
