package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// patch sends a merge patch, in which NOW stands for the present time.
func (p *process) patch(query, body string) *lease {
	p.world.t.Helper()
	now := `"` + time.Now().UTC().Format("2006-01-02T15:04:05.000000Z") + `"`
	return p.call(http.MethodPatch, job+query, "application/merge-patch+json", strings.ReplaceAll(body, "NOW", now))
}

func (p *process) create(body string) *lease {
	p.world.t.Helper()
	return p.call(http.MethodPost, leases, "application/json", body)
}

const (
	// renewal is what kube-leader-election sends.
	renewal = `{"spec":{"renewTime":NOW,"leaseDurationSeconds":60}}`
	// fabric8Release has no holderIdentity, because fabric8 leaves null fields out.
	fabric8Release = `{"spec":{"acquireTime":NOW,"renewTime":NOW,"leaseDurationSeconds":1,"leaseTransitions":1}}`
)

func TestAPatchLeavesOmittedFieldsUnchanged(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.member("app"), w.member("app")
		expect(t, "a creates", a.write(http.MethodPost, "a", "", 60), http.StatusCreated, "a")
		for _, body := range []string{renewal, `{"spec":{"renewTime":NOW}}`, `{"spec":{}}`, `{"spec":{"holderIdentity":"a"}}`, `{"spec":{"leaseDurationSeconds":60}}`} {
			held := a.patch("", body)
			expect(t, body, held, http.StatusOK, "a")
			if held.Code == http.StatusOK && *held.Spec.LeaseDurationSeconds != 60 {
				t.Errorf("%s: the duration is %d", body, *held.Spec.LeaseDurationSeconds)
			}
			expect(t, "b takes it after "+body, b.write(http.MethodPut, "b", "", 60), http.StatusConflict, "")
		}
		expect(t, "a renews on a new connection", w.member("app").patch("?fieldManager=a", renewal), http.StatusOK, "a")
		expect(t, "another member names a", w.member("other").patch("?fieldManager=a", renewal), http.StatusForbidden, "")
	})
}

func TestEveryFormOfRelease(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.member("app"), w.member("app")
		expect(t, "created", a.create(`{"metadata":{"name":"job"},"spec":{}}`), http.StatusCreated, "(null)")
		for body, shown := range map[string]string{
			fabric8Release: "", `{"spec":{"leaseDurationSeconds":1}}`: "", `{"spec":{"holderIdentity":null}}`: "(null)", `{"spec":{"holderIdentity":"","renewTime":NOW}}`: "",
		} {
			expect(t, "a takes it", a.write(http.MethodPut, "a", "", 60), http.StatusOK, "a")
			expect(t, "b sends "+body, b.patch("?fieldManager=b", body), http.StatusForbidden, "")
			expect(t, "a sends "+body, a.patch("", body), http.StatusOK, shown)
			expect(t, "a sends it again", a.patch("", body), http.StatusOK, shown)
		}
	})
}

// A renewal of a Lease of one second looks much like fabric8's release.
func TestARenewalOfOneSecondIsNoRelease(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, short := w.member("app"), strings.Replace(renewal, "60", "1", 1)
		a.write(http.MethodPost, "a", "", 1)
		expect(t, "the renewal", a.patch("", short), http.StatusOK, "a")
		w.until("the lease ends", func(g *registry.Registry, _ replica.Status) bool { _, led := g.Token("lease/apps/job"); return !led })
		if late := a.patch("", short); late.holder() != "a" || late.Metadata.Annotations["leadership/fence"] != "2" {
			t.Errorf("a late renewal must take the Lease again: %+v", late)
		}
	})
}

func TestAPatchWithoutAHolderNeverRenewsASuccessor(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		for _, shared := range []bool{false, true} {
			w := newWorld(t)
			a, b := w.member("app"), w.member("app")
			if shared {
				b = a // as behind a proxy that shares connections
			}
			expect(t, "a creates", a.write(http.MethodPost, "a", "", 60), http.StatusCreated, "a")
			expect(t, "a loses it", a.write(http.MethodPut, "", "", 1), http.StatusOK, "")
			expect(t, "a renews a free Lease", a.patch("?fieldManager=a", renewal), http.StatusConflict, "")
			held := b.write(http.MethodPut, "b", "", 60)
			expect(t, "b takes it", held, http.StatusOK, "b")
			expect(t, "a renews", a.patch("", renewal), http.StatusConflict, "")
			expect(t, "a renews by name", a.patch("?fieldManager=a", renewal), http.StatusConflict, "")
			versioned := fmt.Sprintf(`{"metadata":{"resourceVersion":%q},"spec":{"renewTime":NOW}}`, held.Metadata.ResourceVersion)
			expect(t, "a renews what it has just read", a.patch("", versioned), http.StatusConflict, "")
			expect(t, "a releases", a.patch("", fabric8Release), http.StatusForbidden, "")
			expect(t, "b renews", b.patch("?fieldManager=b", renewal), http.StatusOK, "b")
		}
	})
}

func TestWritesThatCannotBeMadeTrueAreRefused(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.member("app")
		expect(t, "an invalid name", a.create(`{"metadata":{"name":"job/x"},"spec":{"holderIdentity":"a"}}`), http.StatusUnprocessableEntity, "")
		first := a.write(http.MethodPost, "a", "", 60)
		expect(t, "a releases", a.write(http.MethodPut, "", "", 1), http.StatusOK, "")
		expect(t, "a stale release", a.write(http.MethodPut, "", first.Metadata.ResourceVersion, 1), http.StatusConflict, "")
		expect(t, "a reader writes", w.client(transport.RoleRead).write(http.MethodPut, "", "", 1), http.StatusForbidden, "")
		expect(t, "a takes it again", a.write(http.MethodPut, "a", "", 60), http.StatusOK, "a")
		expect(t, "a stale renewal", a.write(http.MethodPut, "a", first.Metadata.ResourceVersion, 60), http.StatusConflict, "")
		for code, bodies := range map[int][]string{
			http.StatusBadRequest: {
				`{"kind":"ConfigMap","spec":{}}`, `{"apiVersion":"v1","spec":{}}`, `{"metadata":{"name":"other"},"spec":{}}`, `{"metadata":{"namespace":"other"},"spec":{}}`,
			},
			http.StatusConflict: {`{"metadata":{"resourceVersion":"x"},"spec":{"holderIdentity":"a"}}`},
			http.StatusUnprocessableEntity: {
				`{"metadata":{"uid":"1"},"spec":{}}`, `{"metadata":{"labels":{"a":1}},"spec":{}}`, `{"spec":{"leaseDurationSeconds":-1}}`, `{"spec":{"holderIdentity":7}}`,
			},
		} {
			for _, body := range bodies {
				expect(t, body, a.patch("", body), code, "")
			}
		}
		expect(t, "after all that", a.get(), http.StatusOK, "a")
	})
}

func TestALeaseCreatedWithoutAHolderExists(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.member("app")
		const body = `{"metadata":{"name":"job","labels":{"team":"a"}},"spec":{"leaseDurationSeconds":137}}`
		expect(t, "a reader creates", w.client(transport.RoleRead).create(body), http.StatusForbidden, "")
		expect(t, "a creates", a.create(body), http.StatusCreated, "(null)")
		expect(t, "a creates again", a.create(body), http.StatusConflict, "")
		for _, l := range []*lease{a.get(), a.patch("", `{"spec":{"holderIdentity":"a"}}`)} {
			if l.Code != http.StatusOK || *l.Spec.LeaseDurationSeconds != 137 || l.Metadata.Labels["team"] != "a" {
				t.Errorf("%+v", l)
			}
		}
	})
}

// field encodes one length-delimited protobuf field.
func field(n protowire.Number, parts ...string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, n, protowire.BytesType), strings.Join(parts, "")))
}

func TestMetadataIsStored(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		a := newWorld(t).member("app")
		note := strings.Repeat("é", 1200)
		body := `{"metadata":{"name":"job","labels":{"team":"a"},"annotations":{"note":"` + note + `","leadership/fence":"99"},"finalizers":["f"],
		"ownerReferences":[{"apiVersion":"v1","kind":"Pod","name":"p","uid":"u","controller":true}]},"spec":{"holderIdentity":"a","leaseDurationSeconds":60}}`
		expect(t, "a creates", a.create(body), http.StatusCreated, "a")
		meta := field(1, field(1, "job"), field(11, field(1, "team"), field(2, "a")), field(12, field(1, "note"), field(2, note)),
			field(13, field(1, "Pod"), field(3, "p"), field(4, "u"), field(5, "v1"), "\x30\x01"), field(14, "f"))
		expect(t, "the same in protobuf", a.call(http.MethodPut, job, "application/vnd.kubernetes.protobuf", "k8s\x00"+field(2, meta, field(2, field(1, "a")))), http.StatusOK, "a")
		expect(t, "a renewal", a.patch("", renewal), http.StatusOK, "a")
		m := a.get().Metadata
		if m.Labels["team"] != "a" || m.Annotations["note"] != note || m.Annotations["leadership/fence"] != "1" || len(m.OwnerReferences) != 1 || len(m.Finalizers) != 1 {
			t.Errorf("%+v", m)
		}
	})
}

func TestALeaseIsNotRenewedWithoutItsGrant(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.member("app")
		expect(t, "a creates", a.write(http.MethodPost, "a", "", 60), http.StatusCreated, "a")
		must(t, w.access.Set(access.Options{Cluster: "demo"}))
		expect(t, "a renews", a.write(http.MethodPut, "a", "", 60), http.StatusForbidden, "")
		expect(t, "a releases", a.write(http.MethodPut, "", "", 1), http.StatusOK, "")
	})
}
