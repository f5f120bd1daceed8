package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/internal/text/lazy"
)

// widePattern matches the patterns whose * stands where issuers name the tenant, or before it.
var widePattern = lazy.Regexp(`^(sub:([^:/]+[:/])?|sub:system:serviceaccount:|(sub:)?spiffe://[^/]+/(ns/)?|sub:spiffe://)\*`)

// Warnings returns what a valid entry allows beyond what it seems to. Each text has the form "what; remedy".
func (e Entry) Warnings(cluster string, entries []Entry) (all []error) {
	if e.separator() != "" && widePattern().MatchString(e.Match) {
		all = append(all, fmt.Errorf("match: %q admits every owner, namespace or user of its issuer, which at a public issuer is anybody; "+
			"name yours before the first *, as in sub:repo:OWNER/*:ref:refs/heads/main or sub:system:serviceaccount:NAMESPACE:*", clip(e.Match)))
	}
	if e.Member == "" || strings.HasSuffix(e.Member, wildcard) {
		return all
	}
	own := identity{name: spiffeScheme + cluster + "/member/" + e.Member}
	if at := slices.IndexFunc(entries, func(other Entry) bool { _, ok := other.matches(own); return ok }); at >= 0 {
		all = append(all, fmt.Errorf("member: %s is also the member of the certificate member/%[1]s, which grants[%d] matches, so each can end the other's sessions; "+
			"choose another id, unless they are one service", e.Member, at))
	}
	return all
}

// warnOfMerge logs once that a member's own certificate shares its id with another identity. Such a certificate needs no
// entry, so the configuration alone does not show it.
func (r *rules) warnOfMerge(member string) {
	if at := slices.IndexFunc(r.Entries, func(e Entry) bool { return e.Member == member }); at >= 0 {
		if _, logged := r.merged.LoadOrStore(member, true); !logged {
			r.Logger.Warn("a certificate of the cluster and another identity are the same member, so each can end the other's sessions",
				"member", member, "other", r.Entries[at].Match, "todo", "give that entry of access.grants another member, unless they are one service")
		}
	}
}
