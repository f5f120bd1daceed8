package core

import (
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/omnirelay/leadership/core/logpb"
)

// Kinds with a meaning of their own. Scopes may have any other kind.
const (
	KindGlobal = "global"
	KindShard  = "shard"
	KindCustom = "custom"

	// GlobalControl is the id of the scope that always has KindGlobal.
	GlobalControl = "global-control"

	LabelNamespace = "namespace"
	LabelShardID   = "shardId"
)

// ParseScopeID checks a scope id: 1 to MaxScopeSegments segments of letters,
// digits, '.', '_' and '-', joined by '/'.
func ParseScopeID(id string) error {
	if id == "" {
		return Invalid("scope", "empty; want an id like %s or shard/<namespace>/<shardId>", GlobalControl)
	}
	if len(id) > MaxScopeID {
		return Invalid("scope", "%d bytes long; at most %d are allowed", len(id), MaxScopeID)
	}
	segments := strings.Count(id, "/") + 1
	if segments > MaxScopeSegments {
		return Invalid("scope", "%d segments; at most %d are allowed", segments, MaxScopeSegments)
	}
	for s := range strings.SplitSeq(id, "/") {
		if err := checkName("scope", s, MaxScopeSegment); err != nil {
			return err
		}
	}
	if first, _, _ := strings.Cut(id, "/"); first == KindShard && segments != 3 {
		return Invalid("scope", "%q: a shard is written shard/<namespace>/<shardId>", id)
	}
	return nil
}

// CheckScopePattern checks a pattern of scope ids, as used by grants and event streams. A pattern is one
// id, or PREFIX/* for all ids that begin with PREFIX/.
func CheckScopePattern(pattern string) error {
	prefix, open := strings.CutSuffix(pattern, "/*")
	switch {
	case strings.Contains(prefix, "*") && len(pattern) <= MaxScopeID:
		return Invalid("scope", "invalid pattern %q; * must be the whole last segment after a prefix, as in billing/* or shard/orders/*", pattern)
	case !open:
		return ParseScopeID(pattern)
	case prefix == KindShard:
		return nil // shards of all namespaces
	}
	return ParseScopeID(prefix + "/x")
}

// MatchScope reports whether a pattern matches a scope id. See [CheckScopePattern].
func MatchScope(pattern, id string) bool {
	if prefix, open := strings.CutSuffix(pattern, "*"); open {
		return strings.HasPrefix(id, prefix)
	}
	return id == pattern
}

// checkName accepts 1 to limit letters, digits, '.', '_' and '-'.
func checkName(field, s string, limit int) error {
	if s == "" {
		return Invalid(field, "an empty name or segment; want 1 to %d letters, digits, '.', '_' or '-'", limit)
	}
	if len(s) > limit {
		return Invalid(field, "a name of %d bytes; at most %d are allowed", len(s), limit)
	}
	for i := 0; i < len(s); i++ {
		c := s[i]
		if !(c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '.' || c == '_' || c == '-') {
			return Invalid(field, "%q has a byte that is no letter, digit, '.', '_' or '-'", s)
		}
	}
	return nil
}

// CheckText checks that s is at most limit bytes of printable UTF-8. The error names field.
func CheckText(field, s string, limit int) error {
	if len(s) > limit {
		return Invalid(field, "%d bytes long; at most %d are allowed", len(s), limit)
	}
	if !utf8.ValidString(s) || strings.ContainsFunc(s, controls) {
		return Invalid(field, "want UTF-8 text without control characters")
	}
	return nil
}

// controls reports whether r controls a terminal or the direction of text. Text from one member or
// operator must not change how other text is displayed.
func controls(r rune) bool { return unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) }

// CheckLabels checks the number, keys and values of labels. The error names field.
func CheckLabels(field string, labels map[string]string) error {
	if len(labels) > MaxLabels {
		return Invalid(field, "%d labels; at most %d are allowed", len(labels), MaxLabels)
	}
	for _, k := range SortedKeys(labels) {
		if err := checkName(field, k, MaxLabelKey); err != nil {
			return err
		}
		if err := CheckText(field, labels[k], MaxLabelValue); err != nil {
			return err
		}
	}
	return nil
}

// CheckMemberID checks a member id: 1 to MaxMemberID letters, digits, '.', '_' and '-'.
func CheckMemberID(field, id string) error { return checkName(field, id, MaxMemberID) }

// CompleteSpec checks spec and fills in the kind and labels that its id implies.
func CompleteSpec(spec *logpb.ScopeSpec) error {
	if err := ParseScopeID(spec.Id); err != nil {
		return err
	}
	segments := strings.Split(spec.Id, "/")
	implied := KindCustom
	switch {
	case spec.Id == GlobalControl:
		implied = KindGlobal
	case segments[0] == KindShard:
		implied = KindShard
	}
	if spec.Kind == "" {
		spec.Kind = implied
	}
	if implied != KindCustom && spec.Kind != implied {
		// Access can be granted by kind, so these scopes must not be declared under another one.
		return Invalid("kind", "%.64q for scope %q, which is of kind %s", spec.Kind, spec.Id, implied)
	}
	if implied == KindShard {
		labels := make(map[string]string, len(spec.Labels)+2)
		maps.Copy(labels, spec.Labels)
		labels[LabelNamespace], labels[LabelShardID] = segments[1], segments[2]
		spec.Labels = labels
	}
	if err := checkName("kind", spec.Kind, MaxScopeSegment); err != nil {
		return err
	}
	if err := CheckLabels("labels", spec.Labels); err != nil {
		return err
	}
	if spec.Failover < logpb.ScopeSpec_FAILOVER_UNSPECIFIED || spec.Failover > logpb.ScopeSpec_FAILOVER_FAST {
		return Invalid("failover", "unknown mode %d; want LEASE or FAST", spec.Failover)
	}
	if err := CheckPlacement(spec.Placement); err != nil {
		return err
	}
	if spec.PreferredMember != "" {
		return CheckMemberID("preferredMember", spec.PreferredMember)
	}
	return nil
}

// ValidateSelector checks the sizes and names in a selector.
func ValidateSelector(sel *logpb.Selector) error {
	if sel.GetId() != "" {
		if err := ParseScopeID(sel.GetId()); err != nil {
			return err
		}
	}
	if sel.GetKind() != "" {
		if err := checkName("selector.kind", sel.GetKind(), MaxScopeSegment); err != nil {
			return err
		}
	}
	if sel.GetNamespace() != "" {
		if err := checkName("selector.namespace", sel.GetNamespace(), MaxScopeSegment); err != nil {
			return err
		}
	}
	return CheckLabels("selector.labels", sel.GetLabels())
}

// SameSelector reports whether two selectors have the same conditions.
func SameSelector(a, b *logpb.Selector) bool {
	return a.GetId() == b.GetId() && a.GetKind() == b.GetKind() && a.GetNamespace() == b.GetNamespace() &&
		maps.Equal(a.GetLabels(), b.GetLabels())
}

// SortedKeys returns the keys of m in ascending order.
func SortedKeys[K interface{ ~string | ~uint64 }, V any](m map[K]V) []K {
	return SortedKeysWhere(m, nil)
}

// SortedKeysWhere returns the sorted keys of the values that wanted accepts, or all keys if wanted is nil.
// The core packages iterate over maps only through it, so that every replica produces the same order.
func SortedKeysWhere[K interface{ ~string | ~uint64 }, V any](m map[K]V, wanted func(V) bool) []K {
	if len(m) == 0 {
		return nil
	}
	var keys []K
	if wanted == nil {
		keys = make([]K, 0, len(m))
	}
	for k, v := range m {
		if wanted == nil || wanted(v) {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	return keys
}

// Emptied returns an empty map. It reuses m unless m is large, because iterating over a map stays slow
// once the map has grown.
func Emptied[K comparable, V any](m map[K]V) map[K]V {
	if len(m) > 64 {
		return map[K]V{}
	}
	clear(m)
	return m
}
