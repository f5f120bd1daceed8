package leaseapi

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

const (
	// FenceAnnotation is the annotation that has the fencing token of a Lease's holder.
	FenceAnnotation = "leadership/fence"

	scopePrefix, scopeKind = "lease/", "lease"
)

// scopeOf returns the scope of a Lease. A name that is too long for a scope id is shortened and given a hash. The
// underscore keeps the result apart from all valid names.
func scopeOf(namespace, name string) string {
	if len(name) > core.MaxScopeSegment {
		sum := sha256.Sum256([]byte(name))
		name = fmt.Sprintf("%s_%x", name[:30], sum[:16])
	}
	return scopePrefix + namespace + "/" + name
}

func splitScope(scope string) (namespace, name string) {
	namespace, name, _ = strings.Cut(strings.TrimPrefix(scope, scopePrefix), "/")
	return namespace, name
}

// current is a Lease in this node's copy of the registry.
type current struct {
	scope   string
	state   *logpb.Lease // nil if the Lease does not exist
	status  registry.ScopeStatus
	session registry.SessionStatus // of the holder
	// lease is the object without resourceVersion and fence, or nil. If lapsed is set, the holder that was written
	// last has lost the Lease without releasing it.
	lease  *lease
	lapsed bool
}

func (c *current) held() bool { return c.state.GetHolder() != nil }

// selector describes the scope for checking grants. An administrator may have declared it with another kind.
func (c *current) selector() *logpb.Selector {
	return &logpb.Selector{Id: c.scope, Kind: cmp.Or(c.status.Spec.GetKind(), scopeKind)}
}

// look reads a Lease by its name.
func (s *Server) look(namespace, name string) (*current, error) {
	c := &current{scope: scopeOf(namespace, name)}
	if err := s.read(func(g *registry.Registry) { c.state = g.Lease(c.scope); c.readScope(g) }); err != nil {
		return nil, err
	}
	if c.state == nil {
		return c, nil
	}
	if err := c.decode(); err != nil {
		return nil, err
	}
	if c.lease.Metadata.Name != name { // the request has the shortened form of a long name
		return nil, notFound(name)
	}
	return c, nil
}

// show returns the object that clients see for a present or past state of a Lease.
func (s *Server) show(scope string, state *logpb.Lease) (*lease, error) {
	c := &current{scope: scope, state: state}
	if len(state.Object) == 0 || state.Holder != nil && !state.Elector {
		if err := s.read(c.readScope); err != nil {
			return nil, err
		}
	}
	if err := c.decode(); err != nil {
		return nil, err
	}
	return c.shown(), nil
}

func (c *current) readScope(g *registry.Registry) {
	c.status, _ = g.Scope(c.scope)
	c.session, _ = g.Session(c.status.Leader.Session)
}

// decode sets c.lease from the stored object and the leadership, which takes precedence.
func (c *current) decode() error {
	written, since := len(c.state.Object) > 0, time.Unix(0, c.state.SinceWallNs)
	if c.lease = (&lease{}); !written {
		c.lease = c.unwritten(since)
	} else if err := json.Unmarshal(c.state.Object, c.lease); err != nil {
		return fmt.Errorf("decode the Lease of scope %q: %w", c.scope, err)
	}
	spec := &c.lease.Spec
	switch {
	case c.held() && (!written || !c.state.Elector || spec.holder() != c.state.Holder.Identity):
		// This holder renews its session without writing the Lease, so the Lease was renewed just now.
		*spec = leaseSpec{HolderIdentity: &c.state.Holder.Identity, LeaseDurationSeconds: new(max(1, int32(c.state.TtlNs/int64(time.Second)))),
			AcquireTime: micro(since), RenewTime: micro(time.Now()), LeaseTransitions: new(int32(c.status.Term))}
	case !c.held() && spec.holder() != "":
		spec.HolderIdentity, c.lapsed = new(""), true
	}
	return nil
}

// unwritten returns the Lease of a scope that was declared through another API, or before protocol 4. In the latter
// case, labels store its metadata and duration.
func (c *current) unwritten(since time.Time) *lease {
	l, labels := &lease{Kind: "Lease", APIVersion: apiVersion}, c.status.Spec.GetLabels()
	seconds, _ := strconv.ParseInt(labels["leaseDurationSeconds"], 10, 32) // 0 if there is none
	if c.held() {
		labels = c.session.Labels
	}
	if json.Unmarshal(MetadataInLabels(labels), &l.Metadata) != nil {
		l.Metadata = objectMeta{}
	}
	l.Metadata.Namespace, l.Metadata.Name = splitScope(c.scope)
	l.Metadata.UID, l.Metadata.CreationTimestamp = uidFrom(c.scope), since.UTC().Truncate(time.Second)
	if c.status.Term > 0 {
		seconds = 1
	}
	l.Spec = leaseSpec{HolderIdentity: new(""), LeaseDurationSeconds: new(max(1, int32(seconds))), AcquireTime: micro(since), RenewTime: micro(since),
		LeaseTransitions: new(int32(c.status.Term))}
	return l
}

// MetadataLabel, followed by 0, 1, 2 and so on, names the labels that store the metadata of a Lease before protocol 4,
// as base64 of its JSON.
const MetadataLabel = "metadata."

// MetadataInLabels returns the JSON that the labels named by [MetadataLabel] store, or nil.
func MetadataInLabels(labels map[string]string) []byte {
	var text strings.Builder
	for i := 0; labels[MetadataLabel+strconv.Itoa(i)] != ""; i++ {
		text.WriteString(labels[MetadataLabel+strconv.Itoa(i)])
	}
	data, err := base64.RawStdEncoding.DecodeString(text.String())
	if err != nil {
		return nil // another kind of member uses these label names
	}
	return data
}

// uidFrom derives a UUID from a text.
func uidFrom(text string) string {
	b := sha256.Sum256([]byte(text))
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:16])
}

// shown returns the object that clients see. A lapsed Lease has a duration of 1 s, as after a release by client-go,
// because some electors wait that long even if there is no holder.
func (c *current) shown() *lease {
	l := withServerFields(c.lease, c.state.Version, c.state.Fence)
	if c.lapsed {
		l.Spec.LeaseDurationSeconds = new(int32(1))
	}
	return l
}

// withServerFields returns a copy of a Lease with its resourceVersion and fence. Each is empty if it is 0.
func withServerFields(l *lease, version, fence uint64) *lease {
	l = l.clone()
	if l.Metadata.Annotations == nil {
		l.Metadata.Annotations = map[string]string{}
	}
	l.Metadata.ResourceVersion, l.Metadata.Annotations[FenceAnnotation] = formatNumber(version), formatNumber(fence)
	return l
}

func formatNumber(n uint64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatUint(n, 10)
}
