package leaseapi

import (
	"encoding/json"
	"maps"
	"slices"
	"time"
)

// object is a decoded JSON object.
type object = map[string]any

// lease is a coordination.k8s.io/v1 Lease.
type lease struct {
	Kind       string     `json:"kind,omitempty"`
	APIVersion string     `json:"apiVersion,omitempty"`
	Metadata   objectMeta `json:"metadata"`
	Spec       leaseSpec  `json:"spec"`
}

type objectMeta struct {
	Name                       string            `json:"name,omitempty"`
	GenerateName               string            `json:"generateName,omitempty"`
	Namespace                  string            `json:"namespace,omitempty"`
	UID                        string            `json:"uid,omitempty"`
	ResourceVersion            string            `json:"resourceVersion,omitempty"`
	CreationTimestamp          time.Time         `json:"creationTimestamp,omitzero"`
	DeletionTimestamp          time.Time         `json:"deletionTimestamp,omitzero"`
	DeletionGracePeriodSeconds *int64            `json:"deletionGracePeriodSeconds,omitempty"`
	Labels                     map[string]string `json:"labels,omitempty"`
	Annotations                map[string]string `json:"annotations,omitempty"`
	OwnerReferences            []ownerReference  `json:"ownerReferences,omitempty"`
	Finalizers                 []string          `json:"finalizers,omitempty"`
	ManagedFields              []managedFields   `json:"managedFields,omitempty"`
}

type ownerReference struct {
	APIVersion         string `json:"apiVersion"`
	Kind               string `json:"kind"`
	Name               string `json:"name"`
	UID                string `json:"uid"`
	Controller         *bool  `json:"controller,omitempty"`
	BlockOwnerDeletion *bool  `json:"blockOwnerDeletion,omitempty"`
}

type leaseSpec struct {
	HolderIdentity       *string   `json:"holderIdentity,omitempty"`
	LeaseDurationSeconds *int32    `json:"leaseDurationSeconds,omitempty"`
	AcquireTime          microTime `json:"acquireTime,omitzero"`
	RenewTime            microTime `json:"renewTime,omitzero"`
	LeaseTransitions     *int32    `json:"leaseTransitions,omitempty"`
}

func (s *leaseSpec) holder() string { return orZero(s.HolderIdentity) }

func (s *leaseSpec) seconds() int32 { return orZero(s.LeaseDurationSeconds) }

func orZero[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

// microTime is a time in UTC with exactly six fractional digits, or empty. Some clients read no other form.
type microTime string

func micro(t time.Time) microTime {
	if t.IsZero() {
		return ""
	}
	return microTime(t.UTC().Format("2006-01-02T15:04:05.000000Z07:00"))
}

func (m *microTime) UnmarshalJSON(data []byte) error {
	var t time.Time
	if err := t.UnmarshalJSON(data); err != nil {
		return err
	}
	if _, err := t.UTC().MarshalJSON(); err != nil { // the time zone may move it out of the years 0 to 9999
		return err
	}
	*m = micro(t)
	return nil
}

// timestamp returns the current time with the precision of metadata.
func timestamp() time.Time { return time.Now().UTC().Truncate(time.Second) }

// finalized reports whether the Lease was marked for deletion and has no finalizer left.
func (l *lease) finalized() bool {
	return !l.Metadata.DeletionTimestamp.IsZero() && len(l.Metadata.Finalizers) == 0
}

// clone returns a copy whose labels and annotations may be modified.
func (l *lease) clone() *lease {
	c := *l
	c.Metadata.Labels, c.Metadata.Annotations = maps.Clone(l.Metadata.Labels), maps.Clone(l.Metadata.Annotations)
	return &c
}

// encode returns the JSON of a value of this package, which cannot fail.
func encode(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return data
}

// object returns the Lease as decoded JSON.
func (l *lease) object() (o object) {
	if err := json.Unmarshal(encode(l), &o); err != nil {
		panic(err) // it was just encoded
	}
	return o
}

// knownFields lists the fields of a Lease by the path of their parent. Those that [lease] lacks are accepted and
// dropped, as kube-apiserver does it while coordinated leader election is disabled.
var knownFields = map[string][]string{
	"": {"kind", "apiVersion", "metadata", "spec"},
	"metadata.": {"name", "generateName", "namespace", "selfLink", "uid", "resourceVersion", "generation", "creationTimestamp",
		"deletionTimestamp", "deletionGracePeriodSeconds", "labels", "annotations", "ownerReferences", "finalizers", "managedFields"},
	"spec.": {"holderIdentity", "leaseDurationSeconds", "acquireTime", "renewTime", "leaseTransitions", "strategy", "preferredHolder"},
}

// toLease converts decoded JSON. It removes the unknown fields from o and returns their paths. Field names are
// case-sensitive. Only the server writes managedFields, so they are dropped.
func toLease(o object) (l *lease, unknown []string, err error) {
	for parent, fields := range map[string]object{"": o, "metadata.": child(o, "metadata"), "spec.": child(o, "spec")} {
		for name := range fields {
			if !slices.Contains(knownFields[parent], name) {
				unknown = append(unknown, parent+name)
				delete(fields, name)
			}
		}
	}
	slices.Sort(unknown)
	delete(child(o, "metadata"), "managedFields")
	data, err := json.Marshal(o)
	if err != nil {
		return nil, nil, err
	}
	l = &lease{}
	return l, unknown, json.Unmarshal(data, l)
}

// child returns the object in a field, or nil if there is none.
func child(o object, name string) object {
	c, _ := o[name].(object)
	return c
}
