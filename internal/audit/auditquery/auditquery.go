// Package auditquery defines queries on the audit trail, wherever the trail is stored.
package auditquery

import (
	"context"
	"slices"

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
	// Scope, Member and CorrelationID must equal the record's field, unless they are empty.
	Scope, Member, CorrelationID string
	// RunResults, unless empty, selects the records that end a run of a job with one of these results.
	RunResults []string
	// Descending searches from the newest record to the oldest.
	Descending bool
	// Limit is the maximum number of records, at least 1.
	Limit int
}

// Matches reports whether q selects r.
func (q *Query) Matches(r *core.Record) bool {
	return q.After < r.Seq && r.Seq < q.Before && q.SinceNs <= r.WallNs && r.WallNs < q.UntilNs &&
		(q.Scope == "" || q.Scope == r.Scope) &&
		(q.Member == "" || q.Member == r.MemberId) &&
		(q.CorrelationID == "" || q.CorrelationID == r.CorrelationId) &&
		(len(q.RunResults) == 0 || slices.Contains(q.RunResults, core.DetailsOf(r).Run.Result))
}

// Page is the result of one search.
type Page struct {
	// Records are in the order of the search: newest first if the query is descending.
	Records []*core.Record
	// StoppedAt is 0 if the search reached the end of its range. Otherwise it is the last sequence number that was
	// examined; pass it as After, or as Before if the query is descending, to continue.
	StoppedAt uint64
}
