package leases

import (
	"bytes"
	"encoding/json"
	"mime"
	"net/http"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/leaseapi"
)

// claim is the body of a write.
type claim struct {
	kind, apiVersion              string
	namespace, name, version, uid string
	metadata                      metadata

	patch             bool // omitted fields stay unchanged
	holder            string
	hasHolder         bool  // holderIdentity is present, even if empty or null
	seconds           int32 // 0: not set
	acquired, renewed time.Time
	coordinated       bool // strategy or preferredHolder is set
}

// decode reads and checks the body of a write. client-go sends protobuf by default.
func decode(r *http.Request, body []byte) (c *claim, err error) {
	if r.URL.Query().Get("dryRun") != "" {
		return nil, core.Invalid("dryRun", "dry runs are not supported; remove the parameter")
	}
	contentType := r.Header.Get("Content-Type")
	switch kind, _, _ := mime.ParseMediaType(contentType); kind { // a malformed type is refused like an unknown one
	case "application/vnd.kubernetes.protobuf":
		c, err = fromProto(body)
	case "application/json", "application/merge-patch+json":
		c, err = fromJSON(body)
	default:
		err = core.Invalid("Content-Type", "%.60q is not supported; use application/json, application/merge-patch+json or application/vnd.kubernetes.protobuf", contentType)
	}
	if err != nil {
		return nil, err
	}
	c.patch = r.Method == http.MethodPatch
	return c, c.check(r.PathValue("namespace"), r.PathValue("name"))
}

// check refuses what no answer could make true. name is empty for a create.
func (c *claim) check(namespace, name string) error {
	for _, f := range []struct{ field, sent, want string }{
		{"kind", c.kind, "Lease"}, {"apiVersion", c.apiVersion, apiVersion}, {"metadata.namespace", c.namespace, namespace}, {"metadata.name", c.name, name},
	} {
		if f.sent != "" && f.want != "" && f.sent != f.want {
			return core.Invalid(f.field, "%.80q does not match the URL; use %.80q", f.sent, f.want)
		}
	}
	switch {
	case c.uid != "":
		return core.Invalid("metadata.uid", "Leases have no UID on this server; remove the field")
	case c.seconds < 0:
		return core.Invalid("spec.leaseDurationSeconds", "%d is negative; use at least 1", c.seconds)
	case c.coordinated:
		return core.Invalid("spec", "coordinated leader election is not supported; remove strategy and preferredHolder")
	}
	return nil
}

func fromProto(body []byte) (*claim, error) {
	sent, err := leaseapi.LeaseFromProtobuf(body)
	if err == nil {
		body, err = json.Marshal(sent)
	}
	if err != nil {
		return nil, core.Invalid("body", "not a valid Lease in the Kubernetes protobuf encoding")
	}
	return fromJSON(body)
}

func fromJSON(body []byte) (*claim, error) {
	var sent struct {
		Kind, APIVersion string
		Metadata         struct {
			Namespace, Name, ResourceVersion, UID string
			// Decoded here only to check their types.
			Labels, Annotations map[string]*string
			OwnerReferences     []object
			Finalizers          []string
		}
		Spec *json.RawMessage
	}
	var untyped struct{ Metadata metadata }
	for _, into := range []any{&sent, &untyped} {
		if err := json.Unmarshal(body, into); err != nil {
			return nil, core.Invalid("body", "not a valid Lease: %.200s", err.Error())
		}
	}
	if sent.Spec == nil {
		return nil, core.Invalid("spec", "missing; every write to a Lease must include a spec")
	}
	c := &claim{kind: sent.Kind, apiVersion: sent.APIVersion, metadata: untyped.Metadata,
		namespace: sent.Metadata.Namespace, name: sent.Metadata.Name, version: sent.Metadata.ResourceVersion, uid: sent.Metadata.UID}
	if err := c.specFromJSON(*sent.Spec); err != nil {
		return nil, core.Invalid("spec", "not a valid LeaseSpec: %.200s", err.Error())
	}
	return c, nil
}

func (c *claim) specFromJSON(data []byte) error {
	var spec struct {
		HolderIdentity                         json.RawMessage // distinguishes null from absent
		LeaseDurationSeconds, LeaseTransitions int32
		AcquireTime, RenewTime                 time.Time
		Strategy, PreferredHolder              string
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields() // a misspelled duration must not become the default one
	if err := decoder.Decode(&spec); err != nil {
		return err
	}
	c.seconds, c.acquired, c.renewed = spec.LeaseDurationSeconds, spec.AcquireTime, spec.RenewTime
	c.coordinated = spec.Strategy != "" || spec.PreferredHolder != ""
	if c.hasHolder = spec.HolderIdentity != nil; c.hasHolder {
		return json.Unmarshal(spec.HolderIdentity, &c.holder)
	}
	return nil
}
