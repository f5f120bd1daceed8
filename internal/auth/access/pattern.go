package access

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/text/lazy"
)

// The prefixes of names.
const (
	spiffeScheme  = "spiffe://"
	subjectPrefix = "subject:"
	dnsPrefix     = "dns:"
	subPrefix     = "sub:"
	groupPrefix   = "group:"
)

// wildcard stands for one whole segment of a SPIFFE id or of a token's subject. In a segment of a subject, it may also
// stand for one whole part between slashes.
const wildcard = "*"

var (
	subject = lazy.Regexp(`^subject:[A-Za-z0-9.]+=.+$`)
	dnsName = lazy.Regexp(`^dns:[a-z0-9_.-]{1,253}$`)
	// ownPath is what follows the cluster in a pattern for its own certificates.
	ownPath = lazy.Regexp(`^/(member|client)/([A-Za-z0-9._-]+\*?|\*)$`)
	// ownForm matches the ids of this product's certificates, in any cluster.
	ownForm  = lazy.Regexp(`^spiffe://[^/]*/(node|member|client)(/|$)`)
	spiffeID = lazy.Regexp(`^spiffe://[a-z0-9._-]+(/[A-Za-z0-9._-]+)+$`)
)

// isSPIFFE reports whether id is the SPIFFE id of a workload, in its only valid spelling.
func isSPIFFE(id string) bool {
	return spiffeID().MatchString(id) && !strings.Contains(id+"/", "/./") && !strings.Contains(id+"/", "/../")
}

// isForeign reports whether a SPIFFE id or pattern cannot be mistaken for one of this product's.
func isForeign(id, cluster string) bool {
	return !ownForm().MatchString(id) && !strings.HasPrefix(id, spiffeScheme+cluster+"/")
}

// separator returns what divides the segments of the entry's Match, or "" if it has none. A valid entry for the
// cluster's own certificates has none, because its * stands for any rest.
func (e Entry) separator() string {
	switch rest, isURI := strings.CutPrefix(e.Match, spiffeScheme); {
	case strings.HasPrefix(e.Match, subPrefix):
		return ":"
	case isURI:
		_, path, _ := strings.Cut(rest, "/")
		if e.From != "" || !strings.HasPrefix(path, "member/") && !strings.HasPrefix(path, "client/") {
			return "/"
		}
	}
	return ""
}

// matches compares an identity with a valid entry, and returns the segments that its wildcards stand for.
func (e Entry) matches(id identity) (segments []string, ok bool) {
	if e.From != id.from {
		return nil, false
	}
	if group, isGroup := strings.CutPrefix(e.Match, groupPrefix); isGroup {
		return nil, slices.Contains(id.groups, group)
	}
	start, _, isPattern := strings.Cut(e.Match, wildcard)
	if !isPattern || isLiteral(e.Match) {
		return nil, id.name == e.Match || slices.Contains(id.aliases, e.Match)
	}
	if begins := strings.HasPrefix(id.name, start); !begins || e.separator() == "" {
		return nil, begins
	}
	return matchSegments(e.Match, id.name, e.separator())
}

func matchSegments(pattern, name, separator string) (segments []string, ok bool) {
	want, have := strings.Split(pattern, separator), strings.Split(name, separator)
	if len(want) != len(have) {
		return nil, false
	}
	for i := range want {
		switch {
		case want[i] == wildcard && have[i] != "":
			segments = append(segments, have[i])
		case strings.Contains(want[i], "/"):
			parts, ok := matchSegments(want[i], have[i], "/")
			if !ok {
				return nil, false
			}
			segments = append(segments, parts...)
		case want[i] != have[i]:
			return nil, false
		}
	}
	return segments, true
}

// memberFor returns the member id for the segments that matched. Only the last one may contain a dot, or a.b/c and
// a/b.c would become one member.
func (e Entry) memberFor(segments []string) (id string, ok bool) {
	prefix, derived := strings.CutSuffix(e.Member, wildcard)
	if !derived {
		return e.Member, true
	}
	id = prefix + strings.Join(segments, ".")
	return id, core.CheckMemberID("", id) == nil && !strings.Contains(strings.Join(segments[:len(segments)-1], ""), ".")
}

// reserves reports whether a member id begins like those that the entry derives.
func (e Entry) reserves(member string) bool {
	prefix, derived := strings.CutSuffix(e.Member, wildcard)
	return derived && strings.HasPrefix(member, prefix)
}

func (e Entry) checkMatch(cluster string) error {
	partial := func(segment string) bool { return segment != wildcard && strings.Contains(segment, wildcard) }
	path, inCluster := strings.CutPrefix(e.Match, spiffeScheme+cluster)
	isURI := isSPIFFE(spiffeScheme+strings.ReplaceAll(strings.TrimPrefix(e.Match, spiffeScheme), "/*", "/x")) && strings.HasPrefix(e.Match, spiffeScheme)
	switch {
	case e.Match == "":
		return fmt.Errorf("match: is missing; write %s%s/member/NAME, or subject:CN=NAME", spiffeScheme, cluster)
	case e.From == "" && inCluster && ownPath().MatchString(path), subject().MatchString(e.Match), dnsName().MatchString(e.Match):
		return nil
	case strings.HasPrefix(e.Match, subjectPrefix):
		return fmt.Errorf("match: %q matches nothing; write the subject as `omnirelay cert show FILE` prints it, such as subject:CN=reports,O=Acme", clip(e.Match))
	case strings.HasPrefix(e.Match, dnsPrefix):
		return fmt.Errorf("match: %q is not a DNS name; write one whole name in lower case, without *", clip(e.Match))
	case e.From == "" && e.namesToken():
		return errors.New("from: is missing; name the entry of access.issuers that signs these tokens")
	case e.From == "" && (e.separator() == "" || !isForeign(e.Match, cluster)):
		return fmt.Errorf("match: %q matches nothing in this cluster; write %s%s/member/NAME or .../client/ROLE, either with * at the end, or subject:CN=NAME, or correct clusterId", clip(e.Match), spiffeScheme, cluster)
	case strings.HasPrefix(e.Match, groupPrefix) && strings.Contains(e.Match, wildcard):
		return errors.New("match: a group cannot be a pattern; write one entry for each group")
	case e.separator() != "" && slices.ContainsFunc(strings.Split(strings.ReplaceAll(e.Match, e.separator(), "/"), "/"), partial):
		return fmt.Errorf("match: %q has * inside a segment; write one entry for each name", clip(e.Match))
	case !isURI && !e.namesToken(), e.Match == subPrefix, e.Match == groupPrefix, len(e.Match) > maxName:
		return fmt.Errorf("match: %q matches nothing; write spiffe://DOMAIN/PATH, subject:CN=NAME, dns:NAME, sub:SUBJECT or group:GROUP, in at most %d bytes", clip(e.Match), maxName)
	}
	return nil
}

func (e Entry) namesToken() bool {
	return strings.HasPrefix(e.Match, subPrefix) || strings.HasPrefix(e.Match, groupPrefix)
}

// checkMember refuses an entry that would make one member of several identities.
func (e Entry) checkMember() error {
	prefix, derived := strings.CutSuffix(e.Member, "."+wildcard)
	switch isPattern := e.separator() != "" && strings.Contains(e.Match, wildcard); {
	case e.Member == "":
		return nil
	case strings.HasPrefix(e.Match, groupPrefix):
		return errors.New("member: everyone in the group would become one member; match sub:SUBJECT instead")
	case isPattern && !derived:
		return errors.New(`member: every name that matches would become one member; write "PREFIX.*" to give each its own, or list the names`)
	case !isPattern && derived:
		return errors.New("member: ends with *, but match has no * segment to fill it; write the whole member id")
	}
	return plain(core.CheckMemberID("member", prefix))
}

// CheckAmong validates what depends on the issuers and on the other entries. All of those must have passed Check.
func (e Entry) CheckAmong(entries []Entry, issuers []Issuer) error {
	switch at := slices.IndexFunc(issuers, func(i Issuer) bool { return i.Name == e.From }); {
	case e.From == "":
	case at < 0:
		return fmt.Errorf("from: %q is unknown; use the name of an entry in access.issuers", clip(e.From))
	case e.namesToken() != (issuers[at].CA == ""):
		return fmt.Errorf("match: the issuer %s has no such names; use spiffe://, subject: or dns: for certificates, and sub: or group: for tokens", e.From)
	}
	for i, other := range entries {
		if other.reserves(e.Member) && !other.agreesWith(e) {
			return fmt.Errorf("member: %q could also be the id that grants[%d] gives to another identity; use a different prefix", e.Member, i)
		}
	}
	return nil
}

// agreesWith reports whether another entry gives its identities the member ids that e derives for them.
func (e Entry) agreesWith(other Entry) bool {
	if strings.HasSuffix(other.Member, wildcard) {
		return e.From == other.From && e.Match == other.Match && e.Member == other.Member
	}
	segments, matches := e.matches(identity{from: other.From, name: other.Match})
	if !matches {
		return false
	}
	member, ok := e.memberFor(segments)
	return ok && member == other.Member
}
