package explain

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
)

// maxTrailPages is how often one explanation continues a search of the audit trail that has stopped without a result.
const maxTrailPages = 256

// scopePast is what the audit trail says about a scope at one time. A turning point is a record that begins or ends a
// leadership, or that declares or removes the scope.
type scopePast struct {
	latest  *core.Record // the last turning point up to that time; nil if none was found
	before  *core.Record // if latest is an election, the turning point before it
	nextEnd *core.Record // if records are missing, the end of a leadership that is the first turning point after that time
	later   bool         // if latest is nil, whether the scope has a turning point after that time
	missing string       // a sentence that says which needed records the trail lacks; empty if it lacks none
}

// election returns the record that elected the leader of that time, or nil.
func (p *scopePast) election() *core.Record {
	if core.EventKind(p.latest.GetKind()) != core.EventElected {
		return nil
	}
	return p.latest
}

func isTurningPoint(r *core.Record) bool {
	kind := core.EventKind(r.Kind)
	return kind == core.EventElected || kind.EndsLeadership() || kind == core.EventScopeDeclared || kind == core.EventScopeRetired
}

// scopeTrail reads the past of one scope.
type scopeTrail struct {
	node    Node
	scope   string
	untilNs int64  // the first time that is later than the explained one
	lastSeq uint64 // the newest record that the rest of the explanation reflects
	fence   uint64 // of the leadership that lasts at lastSeq; 0 if there is none

	pages  int               // searched so far
	extent auditquery.Extent // as of the latest search
}

func (t *scopeTrail) read(ctx context.Context) (p scopePast, err error) {
	back := auditquery.Query{Scope: t.scope, Before: t.lastSeq + 1, SinceNs: math.MinInt64, UntilNs: t.untilNs, LastFence: t.fence, Descending: true}
	if p.latest, err = t.first(ctx, back, isTurningPoint); err != nil {
		return p, err
	}
	oldest := p.latest
	if p.election() != nil {
		back.Before = p.latest.Seq
		if oldest, err = t.first(ctx, back, isLeaderless); err != nil {
			return p, err
		}
		p.before = oldest
	}
	if p.missing, err = t.missingSince(ctx, oldest); err != nil || p.latest != nil && p.missing == "" {
		return p, err
	}
	if p.missing != "" && p.before != nil && p.before.Term+1 != p.latest.Term {
		p.before = nil // it belongs to an earlier leadership
	}
	if t.untilNs == math.MaxInt64 { // nothing follows the present
		return p, nil
	}
	ahead := auditquery.Query{Scope: t.scope, Before: t.lastSeq + 1, SinceNs: t.untilNs, UntilNs: math.MaxInt64}
	next, err := t.first(ctx, ahead, isTurningPoint)
	if p.later = next != nil; core.EventKind(next.GetKind()).EndsLeadership() {
		p.nextEnd = next
	}
	return p, err
}

// isLeaderless reports whether a record leaves its scope without a leader.
func isLeaderless(r *core.Record) bool {
	return isTurningPoint(r) && core.EventKind(r.Kind) != core.EventElected
}

// first returns the first wanted record that q finds; a nil function wants all. It returns nil if there is none, or if the
// search takes too long. It asks for one record, so that the search reads no further.
func (t *scopeTrail) first(ctx context.Context, q auditquery.Query, wanted func(*core.Record) bool) (*core.Record, error) {
	for q.Wanted, q.Limit = wanted, 1; t.pages < maxTrailPages; t.pages++ {
		page, extent, err := t.node.SearchAudit(ctx, q)
		if err != nil {
			return nil, err
		}
		t.extent = extent
		switch {
		case len(page.Records) > 0:
			return page.Records[0], nil
		case page.StoppedAt == 0:
			return nil, nil
		case q.Descending:
			q.Before = page.StoppedAt
		default:
			q.After = page.StoppedAt
		}
	}
	return nil, nil
}

// missingSince says which records the trail lacks between oldest and the explained time. If oldest is nil, it looks back
// to the start of the cluster.
func (t *scopeTrail) missingSince(ctx context.Context, oldest *core.Record) (string, error) {
	begins := timeText(t.extent.FirstWallNs)
	switch {
	case oldest != nil:
	case t.pages >= maxTrailPages:
		return "The search of the audit trail stopped at its limit, so earlier facts are not shown.", nil
	case t.extent.First > 1 && t.untilNs <= t.extent.FirstWallNs:
		return fmt.Sprintf("This node's audit trail no longer reaches that time: its oldest record is from %s.", begins), nil
	case t.extent.First > 1:
		return fmt.Sprintf("This node's audit trail begins at %s, so earlier facts are no longer known.", begins), nil
	}
	i := slices.IndexFunc(t.extent.Gaps, func(g auditquery.Gap) bool { return g.Last > oldest.GetSeq() })
	if i < 0 {
		return "", nil
	}
	// The times of missing records are unknown. The gap is harmless only if a record before it is already too late.
	gap := t.extent.Gaps[i]
	q := auditquery.Query{Before: gap.First, SinceNs: math.MinInt64, UntilNs: math.MaxInt64, Descending: true}
	last, err := t.first(ctx, q, nil)
	if err != nil || last != nil && last.WallNs >= t.untilNs {
		return "", err
	}
	return fmt.Sprintf("Audit records %d to %d are missing on this node, so this answer may be incomplete; ask another node.", gap.First, gap.Last), nil
}
