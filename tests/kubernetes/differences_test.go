//go:build setup

package kubernetes_test

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
)

// difference is a request that kube-apiserver and this server may answer with different status codes. Its name begins a
// row in docs/reference/api.md.
type difference struct {
	name            string
	reference, ours int
	// The example is sent on a new connection, after a has held and released the Lease job and b has taken it. With
	// free set, b has released it too.
	example request
	free    bool
}

const (
	takeover         = "Taking a Lease that has not expired"
	anonymousRenewal = "A renewal that may come from a former holder"
	heldDelete       = "Deleting a held Lease"
)

func patchJob(kind, body string) request {
	return request{method: http.MethodPatch, path: "/job", kind: kind, body: body}
}

func create(body string) request { return request{method: http.MethodPost, body: body} }

const renewTime = `"renewTime":"2026-01-01T00:00:00.000000Z"`

var differences = []difference{
	{name: takeover, reference: 200, ours: 409, example: patchJob(mergePatch, `{"spec":{"holderIdentity":"c"}}`)},
	{name: "A release that may come from a former holder", reference: 200, ours: 403, example: patchJob(mergePatch, `{"spec":{"holderIdentity":""}}`)},
	{name: anonymousRenewal, reference: 200, ours: 409, example: patchJob(mergePatch, `{"spec":{`+renewTime+`}}`)},
	{name: anonymousRenewal, reference: 200, ours: 409, example: patchJob(mergePatch, `{"spec":{`+renewTime+`}}`), free: true},
	{name: heldDelete, reference: 200, ours: 409, example: request{method: http.MethodDelete, path: "/job"}},
	{name: "Holding a Lease for more than an hour at a time", reference: 200, ours: 422, example: patchJob(mergePatch, `{"spec":{"holderIdentity":"b","leaseDurationSeconds":3601}}`)},
	{name: "An identity of more than 255 bytes", reference: 201, ours: 422, example: create(`{"metadata":{"name":"new"},"spec":{"holderIdentity":"` + strings.Repeat("a", 256) + `"}}`)},
	{name: "A Lease of more than 64 KiB", reference: 201, ours: 413, example: create(`{"metadata":{"name":"new","annotations":{"a":"` + strings.Repeat("a", 70_000) + `"}}}`)},
	{name: "An update without `resourceVersion`", reference: 422, ours: 200, example: request{method: http.MethodPut, path: "/job", body: `{"metadata":{"name":"job"}}`}, free: true},
	{name: "A time without exactly six fractional digits", reference: 400, ours: 201, example: create(`{"metadata":{"name":"new"},"spec":{"renewTime":"2026-01-01T00:00:00Z"}}`)},
	{name: "An apply over the same manager's update", reference: 409, ours: 200, free: true,
		example: patchJob(applyPatch, `{"kind":"Lease","apiVersion":"`+apiVersion+`","metadata":{"name":"job"},"spec":{"leaseDurationSeconds":900}}`).with("fieldManager=elector")},
	{name: "Malformed input that Kubernetes answers with 500", reference: 500, ours: 400, example: create(`{"metadata":{"name":"new","resourceVersion":"1"}}`)},
	{name: "Malformed input that Kubernetes answers with 500", reference: 500, ours: 400,
		example: patchJob(applyPatch, `{"kind":"Lease","apiVersion":"`+apiVersion+`","metadata":{"name":"job"},"spec":{"other":1}}`).with("fieldManager=m")},
}

// checkDifferences checks that each listed difference exists and is documented.
func checkDifferences(t *testing.T, ours, reference *apiServer) {
	page, err := os.ReadFile("../../docs/reference/api.md")
	must(t, err)
	for i, d := range differences {
		if row := fmt.Sprintf("\n%s | %d | %d |", d.name, d.reference, d.ours); !strings.Contains(string(page), row) {
			t.Errorf("docs/reference/api.md has no row %q", row)
		}
		leases := leasesIn(fmt.Sprint("difference-", i))
		holders := []string{"a", "", "b"}
		if d.free {
			holders = append(holders, "")
		}
		for s, want := range map[*apiServer]int{ours: d.ours, reference: d.reference} {
			s.send(t, request{method: http.MethodPost, path: leases, body: `{"metadata":{"name":"job"},"spec":{"leaseTransitions":0}}`})
			for _, holder := range holders {
				body := fmt.Sprintf(`{"spec":{"holderIdentity":%q,"leaseDurationSeconds":600}}`, holder)
				if a := s.send(t, request{method: http.MethodPatch, path: leases + "/job?fieldManager=elector", kind: mergePatch, body: body}); a.code != http.StatusOK {
					t.Fatalf("%s: %v", body, a)
				}
			}
			r := d.example
			r.path = leases + r.path
			if a := s.connect(t).send(t, r); a.code != want {
				t.Errorf("%s: %s answers %v, want %d", d.name, s.url, a, want)
			}
		}
	}
}

// allowedRefusal returns the difference that lets this server answer a drawn write with 409, although kube-apiserver
// would turn the Lease before into after. required means that the write must be refused.
func allowedRefusal(r request, before, after object, everHeld int) (name string, required bool) {
	was, is := textAt(before, "spec", "holderIdentity"), textAt(after, "spec", "holderIdentity")
	switch {
	case r.method == http.MethodDelete:
	case was != "" && is != "" && is != was:
		return takeover, true
	case is != "" && at(before, "metadata", "deletionTimestamp") != nil && at(after, "metadata", "finalizers") == nil:
		return heldDelete, false
	case r.method == http.MethodPatch && !strings.Contains(r.body, "holderIdentity") && is == was && (everHeld > 1 || everHeld == 1 && was == ""):
		if strings.Contains(r.body, "renewTime") || toJSON(before["spec"]) != toJSON(after["spec"]) {
			return anonymousRenewal, false
		}
	}
	return "", false
}

func TestAgainstKubeAPIServer(t *testing.T) {
	ours, cluster := startOurs(t)
	reference := startReference(t, cluster)
	long := os.Getenv("LEADERSHIP_CHAOS") == "1"
	t.Run("listed differences", func(t *testing.T) { checkDifferences(t, ours, reference) })
	t.Run("requests", func(t *testing.T) { compareRequests(t, ours, reference, long) })
	t.Run("clients", func(t *testing.T) { runClients(t, ours) })
	if long {
		t.Run("clients of the reference", func(t *testing.T) { runClients(t, reference) })
	}
	t.Run("failovers", func(t *testing.T) { compareFailovers(t, ours, reference, cluster) })
}
