package leaseapi

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/omnirelay/leadership/internal/text/lazy"
)

// selector is the part of a list or watch request that says which Leases it wants.
type selector struct {
	namespace      string // from the path; empty means all
	labels, fields []requirement
}

// requirement is one term of a selector. Its operator is in, notin, exists, absent, < or >.
type requirement struct {
	key, operator string
	values        []string
}

var (
	// labelTerm matches "!key", "key", "key OP value" or "key in (values)", and the comma after it.
	labelTerm = lazy.Regexp(`^\s*(?:!\s*([^\s,=!<>()]+)|([^\s,=!<>()]+)(?:\s*(==|!=|=|<|>)\s*([^\s,=!<>()]*)|\s+(in|notin)\s*\(([^()]*)\))?)\s*(,|$)`)
	fieldTerm = lazy.Regexp(`^(metadata\.name|metadata\.namespace)(==|!=|=)([^=]*)$`)
	operators = map[string]string{"": "exists", "=": "in", "==": "in", "!=": "notin", "<": "<", ">": ">", "in": "in", "notin": "notin"}
)

func parseSelector(r *http.Request) (s selector, err error) {
	q := r.URL.Query()
	s.namespace = r.PathValue("namespace")
	if s.labels, err = parseLabelSelector(q.Get("labelSelector")); err != nil {
		return s, err
	}
	if name := r.PathValue("name"); name != "" {
		s.fields = append(s.fields, requirement{"metadata.name", "in", []string{name}})
	}
	for term := range strings.SplitSeq(q.Get("fieldSelector"), ",") {
		if m := fieldTerm().FindStringSubmatch(term); m != nil {
			s.fields = append(s.fields, requirement{m[1], operators[m[2]], m[3:]})
		} else if term != "" {
			return s, badRequest("invalid fieldSelector %.80q; compare metadata.name or metadata.namespace with =, == or !=", term)
		}
	}
	return s, nil
}

func parseLabelSelector(text string) (all []requirement, err error) {
	for rest, more := text, strings.TrimSpace(text) != ""; more; {
		m := labelTerm().FindStringSubmatch(rest)
		if m == nil {
			return nil, badRequest("invalid labelSelector %.80q; write terms such as a=b, a!=b, a in (b,c), a or !a, joined by commas", text)
		}
		r := requirement{key: m[1] + m[2], operator: operators[m[3]+m[5]]}
		for value := range strings.SplitSeq(m[4]+m[6], ",") {
			r.values = append(r.values, strings.TrimSpace(value))
		}
		if m[1] != "" {
			r.operator = "absent"
		}
		if !r.valid() {
			return nil, badRequest("invalid key or value in labelSelector term %.80q", m[0])
		}
		all, rest, more = append(all, r), rest[len(m[0]):], m[7] == ","
	}
	return all, nil
}

func (r requirement) valid() bool {
	if _, err := strconv.ParseInt(r.values[0], 10, 64); err != nil && (r.operator == "<" || r.operator == ">") {
		return false
	}
	return isQualifiedName(r.key) && !slices.ContainsFunc(r.values, func(v string) bool { return !isLabelValue(v) })
}

func (r requirement) matches(set map[string]string) bool {
	value, found := set[r.key]
	switch r.operator {
	case "exists", "absent":
		return found == (r.operator == "exists")
	case "in", "notin":
		return (found && slices.Contains(r.values, value)) == (r.operator == "in")
	}
	have, err := strconv.ParseInt(value, 10, 64)
	bound, _ := strconv.ParseInt(r.values[0], 10, 64) // checked by valid
	return err == nil && (r.operator == "<" && have < bound || r.operator == ">" && have > bound)
}

// name returns the only name that the selector accepts, or "" if it accepts several.
func (s selector) name() string {
	for _, r := range s.fields {
		if r.key == "metadata.name" && r.operator == "in" {
			return r.values[0]
		}
	}
	return ""
}

// covers reports whether the Lease of a scope can match. It saves decoding the others.
func (s selector) covers(scope string) bool {
	namespace, _ := splitScope(scope)
	return (s.namespace == "" || s.namespace == namespace) && (s.name() == "" || scope == scopeOf(namespace, s.name()))
}

func (s selector) matches(l *lease) bool {
	fields := map[string]string{"metadata.name": l.Metadata.Name, "metadata.namespace": l.Metadata.Namespace}
	return !slices.ContainsFunc(s.labels, func(r requirement) bool { return !r.matches(l.Metadata.Labels) }) &&
		!slices.ContainsFunc(s.fields, func(r requirement) bool { return !r.matches(fields) })
}
