package api_test

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// expect compares a status, and who holds the Lease.
func expect(t *testing.T, what string, l *lease, code int, holder string) {
	t.Helper()
	if l.Code != code || code < http.StatusBadRequest && l.holder() != holder {
		t.Errorf("%s: %d %s, held by %q; want %d, %q", what, l.Code, l.Message, l.holder(), code, holder)
	}
}

// One process after the other leads, each under a higher fence, and nobody beside another.
func TestALeaseGoesFromHandToHand(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.member("app"), w.member("app") // as the replicas of one Deployment: one credential
		expect(t, "before", a.get(), http.StatusNotFound, "")
		held := a.write(http.MethodPost, "a", "", 60)
		expect(t, "a creates", held, http.StatusCreated, "a")
		expect(t, "b creates", b.write(http.MethodPost, "b", "", 60), http.StatusConflict, "")
		expect(t, "b takes what is held", b.write(http.MethodPut, "b", b.get().Metadata.ResourceVersion, 60), http.StatusConflict, "")
		for range 3 {
			expect(t, "a renews", a.write(http.MethodPut, "a", held.Metadata.ResourceVersion, 60), http.StatusOK, "a")
		}
		seen := b.get()
		if age := time.Since(*seen.Spec.RenewTime); age < 0 || age > 5*time.Second || *seen.Spec.LeaseDurationSeconds != 60 || *seen.Spec.LeaseTransitions != 0 {
			t.Errorf("renewed %v ago, for %d s, in term %d", age, *seen.Spec.LeaseDurationSeconds, *seen.Spec.LeaseTransitions)
		}
		expect(t, "a releases", a.write(http.MethodPut, "", a.get().Metadata.ResourceVersion, 1), http.StatusOK, "")
		free := b.get()
		expect(t, "after that", free, http.StatusOK, "")
		expect(t, "a renewal that was under way all the time", a.write(http.MethodPut, "a", held.Metadata.ResourceVersion, 60), http.StatusConflict, "")
		next := b.write(http.MethodPut, "b", free.Metadata.ResourceVersion, 60)
		expect(t, "b takes it", next, http.StatusOK, "b")
		if first, second := held.Metadata.Annotations["leadership/fence"], next.Metadata.Annotations["leadership/fence"]; first != "1" || second != "2" {
			t.Errorf("fences %q and %q", first, second)
		}
	})
}

// client-go releases what it has lost long ago: it reads the Lease anew, and writes it back without a
// holder, by the very credential of who leads now.
func TestALateReleaseDoesNotEndTheNextLeadership(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.member("app"), w.member("app")
		expect(t, "a", a.write(http.MethodPost, "a", "", 1), http.StatusCreated, "a")
		w.until("the lease of a ends", func(g *registry.Registry, _ replica.Status) bool { _, led := g.Token("lease/apps/job"); return !led })
		expect(t, "b", b.write(http.MethodPut, "b", b.get().Metadata.ResourceVersion, 60), http.StatusOK, "b")
		expect(t, "a releases", a.write(http.MethodPut, "", a.get().Metadata.ResourceVersion, 1), http.StatusForbidden, "")
		expect(t, "b goes on", b.write(http.MethodPut, "b", "", 60), http.StatusOK, "b")
		expect(t, "another member renews", w.member("other").write(http.MethodPut, "b", "", 60), http.StatusForbidden, "")
		expect(t, "b releases", b.write(http.MethodPut, "", b.get().Metadata.ResourceVersion, 1), http.StatusOK, "")
	})
}

// client-go writes protobuf by default. These are its bytes for Lease ns/job, held by host_1 for 15 s.
func TestProtobuf(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		body, err := base64.StdEncoding.DecodeString("azhzAAofChZjb29yZGluYXRpb24uazhzLmlvL3YxEgVMZWFzZRJuCkIKA2pvYhIAGgJucyIAKgAyFjEyMDAwMDAwMDAwMDAwMDAwMDAwMTQ4AEIAYhUKEGxlYWRlcnNoaXAvZmVuY2USATcSKAoGaG9zdF8xEA8aDAil69zKBhCI6tzDAiIMCKXr3MoGEIjq3MMCKAMaACIA")
		must(t, err)
		const kind = "application/vnd.kubernetes.protobuf"
		p := w.member("other")
		expect(t, "in another namespace", p.call(http.MethodPost, leases, kind, string(body)), http.StatusBadRequest, "")
		leases := strings.Replace(leases, "apps", "ns", 1)
		expect(t, "with a version", p.call(http.MethodPost, leases, kind, string(body)), http.StatusBadRequest, "")
		body = []byte(strings.Replace(string(body), "\x32\x16", "\x22\x16", 1)) // the resourceVersion becomes the selfLink, which is ignored
		held := p.call(http.MethodPost, leases, kind, string(body))
		expect(t, "created", held, http.StatusCreated, "host_1")
		if held.Metadata.Name != "job" || *held.Spec.LeaseDurationSeconds != 15 {
			t.Errorf("%+v", held)
		}
		for _, broken := range []string{"", "k8s\x00\x12", string(body[:len(body)-10]), string(body[1:])} {
			expect(t, "cut", p.call(http.MethodPut, leases+"/job", kind, broken), http.StatusBadRequest, "")
		}
	})
}

// Refusals are those that every caller gets here, in the form of Kubernetes.
func TestCallersAreAdmittedAsEverywhere(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		expect(t, "nobody", w.process().get(), http.StatusUnauthorized, "")
		expect(t, "a reader writes", w.client(transport.RoleRead).write(http.MethodPost, "a", "", 15), http.StatusForbidden, "")
		other := strings.Replace(leases, "apps", "billing", 1)
		body := `{"metadata":{"name":"job"},"spec":{"holderIdentity":"a"}}`
		expect(t, "no grant for the namespace", w.member("app").call(http.MethodPost, other, "application/json", body), http.StatusForbidden, "")
		expect(t, "a grant by kind", w.member("other").call(http.MethodPost, other, "application/json", body), http.StatusCreated, "a")
	})
}

// An elector cannot be asked for anything. What an operator moves is not renewed.
func TestAHandOverEndsTheRenewals(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.member("app")
		expect(t, "a", a.write(http.MethodPost, "a", "", 60), http.StatusCreated, "a")
		w.client(transport.RoleAdmin).open(http.MethodPost, "/control/scopes/retire", "application/json", `{"scopes":["lease/apps/job"]}`).Body.Close()
		expect(t, "a renews", a.write(http.MethodPut, "a", "", 60), http.StatusConflict, "")
		expect(t, "a releases", a.write(http.MethodPut, "", "", 60), http.StatusOK, "")
		expect(t, "it is retired", a.get(), http.StatusNotFound, "")
	})
}

// kubectl lists tables, and watches from where its list ended.
func TestListAndWatch(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, reader := w.member("app"), w.client(transport.RoleRead)
		expect(t, "a", a.write(http.MethodPost, "a", "", 60), http.StatusCreated, "a")
		const everywhere = "/apis/coordination.k8s.io/v1/leases"
		var table struct {
			Metadata struct{ ResourceVersion string }
			Rows     []struct{ Cells []string }
		}
		answer := reader.open(http.MethodGet, everywhere+"?limit=500", "", "", "Accept", "application/json;as=Table;v=v1;g=meta.k8s.io,application/json")
		must(t, json.NewDecoder(answer.Body).Decode(&table))
		answer.Body.Close()
		if len(table.Rows) != 1 || strings.Join(table.Rows[0].Cells[:3], " ") != "job a 1" {
			t.Fatalf("%+v", table)
		}
		expect(t, "a releases", a.write(http.MethodPut, "", "", 60), http.StatusOK, "")
		fromList := reader.watch(everywhere + "?watch=true&resourceVersion=" + table.Metadata.ResourceVersion)
		fromNothing := reader.watch(leases + "?watch=true&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true&fieldSelector=metadata.name%3Djob")
		for _, c := range []struct {
			stream     *bufio.Scanner
			kind, held string
		}{{fromList, "MODIFIED", ""}, {fromNothing, "ADDED", ""}, {fromNothing, "BOOKMARK", "(null)"}} {
			if kind, l := next(t, c.stream); kind != c.kind || l.holder() != c.held {
				t.Errorf("%s, held by %q; want %+v", kind, l.holder(), c)
			}
		}
		expect(t, "b", a.write(http.MethodPut, "b", "", 60), http.StatusOK, "b")
		for _, stream := range []*bufio.Scanner{fromList, fromNothing} {
			if kind, l := next(t, stream); kind != "MODIFIED" || l.holder() != "b" || l.Metadata.Annotations["leadership/fence"] != "2" {
				t.Errorf("%s: %+v", kind, l)
			}
		}
	})
}

func (p *process) watch(path string) *bufio.Scanner {
	t := p.world.t
	t.Helper()
	answer := p.open(http.MethodGet, path, "", "")
	t.Cleanup(func() { answer.Body.Close() })
	if answer.StatusCode != http.StatusOK {
		data, _ := io.ReadAll(answer.Body)
		t.Fatalf("%s: %s %s", path, answer.Status, data)
	}
	return bufio.NewScanner(answer.Body)
}

func next(t *testing.T, stream *bufio.Scanner) (kind string, l *lease) {
	t.Helper()
	if !stream.Scan() {
		t.Fatalf("the stream ended: %v", stream.Err())
	}
	var e struct {
		Type   string
		Object lease
	}
	must(t, json.Unmarshal(stream.Bytes(), &e))
	return e.Type, &e.Object
}

// HEAD is admitted as a read, so it must be one, whatever it brings.
func TestHeadOnlyReads(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		a := newWorld(t).member("app")
		expect(t, "a creates", a.write(http.MethodPost, "a", "", 60), http.StatusCreated, "a")
		for _, sent := range [][3]string{{job, "", ""}, {leases, "", ""}, {job, "application/json", `{"spec":{}}`}} {
			answer := a.open(http.MethodHead, sent[0], sent[1], sent[2])
			must(t, answer.Body.Close())
			if answer.StatusCode != http.StatusOK {
				t.Errorf("%q: %d", sent, answer.StatusCode)
			}
		}
		expect(t, "after that", a.get(), http.StatusOK, "a")
	})
}

func TestADryRunTakesNoLease(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		a := newWorld(t).member("app")
		const sent = `{"metadata":{"name":"job"},"spec":{"holderIdentity":"a"}}`
		expect(t, "a tries", a.call(http.MethodPost, leases+"?dryRun=All", "application/json", sent), http.StatusCreated, "a")
		expect(t, "after that", a.get(), http.StatusNotFound, "")
	})
}
