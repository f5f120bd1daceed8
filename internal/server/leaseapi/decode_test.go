package leaseapi

import (
	"errors"
	"net/http"
	"reflect"
	"strings"
	"testing"
)

// kubectl and client-go send apply patches in JSON.
func TestYAMLBodiesMayBeJSON(t *testing.T) {
	for _, body := range []string{
		heldByA, heldFor60,
		"{\n\t\"spec\": {\n\t\t\"holderIdentity\": null,\n\t\t\"leaseTransitions\": 2147483647\n\t}\n}\r\n",
		`{"metadata":{"annotations":{"<<":"\u003ca\u0026b\u003e \"é\" 😀\n\\","yes":"no","1":"0x10"}}}`,
		`{"metadata":{"annotations":{"long":"` + strings.Repeat("a b", 10_000) + `"}}}`,
	} {
		want, err := fromJSON([]byte(body))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := fromYAML([]byte(body)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%.200s: got %.200s, %v", body, encode(got), err)
		}
	}
}

func TestApplyPatches(t *testing.T) {
	const inYAML = "kind: Lease\napiVersion: coordination.k8s.io/v1\nmetadata: {name: job}\nspec:\n  holderIdentity: a\n  renewTime: 2000-01-01T00:00:00.000000Z\n"
	apply := func(body string) (*Response, error) {
		return New(newTestNode(t)).Answer(request(t.Context(), "holder", http.MethodPatch, "fieldManager=kubectl", typeApplyPatch), []byte(body))
	}
	for _, body := range []string{heldByA, inYAML} {
		if r, err := apply(body); err != nil || r.Code != http.StatusCreated || r.Body.(*lease).Spec.holder() != "a" {
			t.Errorf("%s: got %+v, %v", body, r, err)
		}
	}
	for body, cause := range map[string]string{"null": "want an object", `{"spec":{},"spec":{}}`: "already defined", `{"spec":`: "did not find", `{"a":"\/"}`: "unknown escape"} {
		_, err := apply(body)
		if status, is := errors.AsType[*Status](err); !is || status.Code != http.StatusBadRequest || !strings.Contains(status.Message, cause) {
			t.Errorf("%s: got %v, want 400 and %q", body, err, cause)
		}
	}
}
