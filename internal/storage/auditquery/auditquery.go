// Package auditquery defines queries on the audit trail, wherever the trail is stored.
package auditquery

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
)

// Source is a stored audit trail. Its methods may be called concurrently.
type Source interface {
	// Extent reports which records are stored. It is called for every query, so it must be cheap.
	Extent(ctx context.Context) (Extent, error)
	// Search returns the stored records that match q. It skips missing records. It may stop at any point to bound its
	// work, but must examine at least one sequence number.
	Search(ctx context.Context, q Query) (Page, error)
}

// Extent says which records a trail holds.
type Extent struct {
	// First and Last are the sequence numbers of the oldest and the newest record, or 0 if there are no records.
	First, Last uint64
	// FirstWallNs is the time of the oldest record, in Unix nanoseconds.
	FirstWallNs int64
	// Gaps lists the records between First and Last that are missing, in ascending order.
	Gaps []Gap
}

// Gap is a range of missing records. It includes both ends.
type Gap struct{ First, Last uint64 }

// Query selects the records that meet all of its conditions.
type Query struct {
	// After and Before are exclusive bounds on the sequence number. Both always apply.
	After, Before uint64
	// SinceNs (inclusive) and UntilNs (exclusive) bound the time of a record, in Unix nanoseconds. Both always apply.
	// Times need not increase with sequence numbers.
	SinceNs, UntilNs int64
	// Scope, unless empty, is an id or a pattern; see [core.MatchScope].
	Scope string
	// Member and CorrelationID must equal the record's field, unless they are empty.
	Member, CorrelationID string
	// Process, unless empty, selects the records of one process of Member. It also selects each record that
	// [HasOnlySession], unless OwnsSession is false for that session.
	Process     string
	OwnsSession map[uint64]bool
	// NamedSession, unless 0, selects the records of that session that say which process it belongs to.
	NamedSession uint64
	// RunResults, unless empty, selects the records that end a run of a job with one of these results.
	RunResults []string
	// Wanted, unless nil, is a further condition. No index helps with it.
	Wanted func(*core.Record) bool
	// LastFence, unless 0, promises that every matching record was written before any higher fencing token was issued.
	// A search without an index can then skip the later records.
	LastFence uint64
	// Descending searches from the newest record to the oldest.
	Descending bool
	// Limit is the maximum number of records, at least 1.
	Limit int
}

// ParseMember reads MEMBER or MEMBER/PROCESS. Neither name can contain a slash. An empty text gives two empty names.
func ParseMember(field, text string) (member, process string, err error) {
	member, process, both := strings.Cut(text, "/")
	if both && process == "" {
		return "", "", core.Invalid(field, "%.140q names no process; want MEMBER or MEMBER/PROCESS", text)
	}
	if text != "" {
		err = cmp.Or(core.CheckMemberID(field, member), core.CheckProcess(field, process))
	}
	return member, process, err
}

// Matches reports whether q selects r.
func (q *Query) Matches(r *core.Record) bool {
	return q.After < r.Seq && r.Seq < q.Before && q.SinceNs <= r.WallNs && r.WallNs < q.UntilNs &&
		(q.Scope == "" || core.MatchScope(q.Scope, r.Scope)) &&
		(q.Member == "" || q.Member == r.MemberId) &&
		(q.CorrelationID == "" || q.CorrelationID == r.CorrelationId) &&
		(q.NamedSession == 0 || q.NamedSession == r.Session && !HasOnlySession(r)) &&
		(q.Process == "" || q.matchesProcess(r)) &&
		(len(q.RunResults) == 0 || slices.Contains(q.RunResults, core.DetailsOf(r).Run.Result)) &&
		(q.Wanted == nil || q.Wanted(r))
}

func (q *Query) matchesProcess(r *core.Record) bool {
	if HasOnlySession(r) {
		owns, known := q.OwnsSession[r.Session]
		return owns || !known
	}
	return core.ProcessOf(r) == q.Process
}

// HasOnlySession reports whether a record is about one process but cannot hold its name, as that of an eviction.
func HasOnlySession(r *core.Record) bool {
	return r.Session != 0 && (r.Subject == core.AtOnce || core.EventKind(r.Kind) == core.EventSplitBrain)
}

// Page is the result of one search.
type Page struct {
	// Records are in the order of the search: newest first if the query is descending.
	Records []*core.Record
	// StoppedAt is 0 if the search reached the end of its range. Otherwise it is the last sequence number that was
	// examined; pass it as After, or as Before if the query is descending, to continue.
	StoppedAt uint64
}
