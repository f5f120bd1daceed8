package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// maxAuditLimit is the largest --limit.
const maxAuditLimit = 100_000

var auditVerb = verb{
	use: "audit", short: "Show the audit trail: what changed, who asked for it, and why",
	long: `Shows audit records, newest last. Every change of leadership, members and nodes is recorded, with the caller
and the reason. The command shows the newest records that match all filters, or the oldest ones with --after.
It also says where the node's trail begins and where it has gaps. --scope takes an id, or a pattern such as
'shard/orders/*'.

--verify recomputes the hash of every record that the node keeps, or of those that --after, --before and
--limit select. Other filters only choose which records are shown, because the chain includes all records.
The exit code is 1 if a record was altered or is missing. With --follow, verification starts at the newest
records unless --after is given.

` + timeHelp,
	example: `  omnirelay mesh leaders audit --scope global-control --limit 20
  omnirelay mesh leaders audit --member worker-3 --since 2h
  omnirelay mesh leaders audit --scope 'shard/orders/*' --member orders/pod-7
  omnirelay mesh leaders audit --follow
  omnirelay mesh leaders audit --verify`,
	flags: "scope", ownFlags: (*asker).defineAuditFlags, names: members, run: (*asker).audit,
}

// auditOptions are the flags of the command audit.
type auditOptions struct {
	member, correlationID, since, until string
	results                             []string // of jobs runs
	from, to                            *moment  // since and until, once they are read
	after                               int64
	before                              uint64
	limit                               uint32
	verify, follow, skipMissing         bool
	given                               func(flag string) bool
}

func (a *asker) defineAuditFlags(cmd *cobra.Command) {
	f, o := cmd.Flags(), &a.trail
	o.given = f.Changed
	f.StringVar(&o.member, "member", "", "show only records about this member, or about one process, written MEMBER/PROCESS")
	f.StringVar(&o.correlationID, "correlation-id", "", "show only records with this correlation id")
	f.StringVar(&o.since, "since", "", "show only records from this time on, such as 08:40, 2026-09-21 or 90m")
	f.StringVar(&o.until, "until", "", "show only records before this time, written like --since")
	f.Int64Var(&o.after, "after", -1, "start after this sequence number; 0 starts at the oldest record that is kept, and a negative number shows the newest records")
	f.Uint64Var(&o.before, "before", 0, "end before this sequence number")
	f.Uint32Var(&o.limit, "limit", 100, "most records to show, 1 to 100000")
	f.BoolVar(&o.skipMissing, "skip-missing", false, "with --after or --follow, continue past records that are no longer kept instead of failing")
	f.BoolVar(&o.verify, "verify", false, "verify the hash chain")
	f.BoolVarP(&o.follow, "follow", "f", false, "keep printing new records until interrupted")
	cmd.MarkFlagsMutuallyExclusive("before", "follow")
}

// request returns the request that the flags describe, without a limit.
func (o *auditOptions) request(scope string, now time.Time) (*controlpb.ReadAuditRequest, error) {
	if o.limit < 1 || o.limit > maxAuditLimit {
		return nil, fmt.Errorf("--limit %d: must be 1 to %d", o.limit, maxAuditLimit)
	}
	if _, _, err := auditquery.ParseMember("--member", o.member); err != nil {
		return nil, err
	}
	if err := core.CheckScopePattern(scope); err != nil && scope != "" {
		return nil, err
	}
	r := &controlpb.ReadAuditRequest{Scope: scope, MemberId: o.member, CorrelationId: o.correlationID, SkipMissing: o.skipMissing || o.after == 0}
	if o.after >= 0 {
		r.After = new(uint64(o.after))
	}
	if o.given("before") {
		r.Before = new(o.before)
	}
	if err := o.readTimes(now); err != nil {
		return nil, err
	}
	r.Since, r.Until = o.from.timestamp(), o.to.timestamp()
	return r, nil
}

func (o *auditOptions) readTimes(now time.Time) (err error) {
	if o.from, err = parseTime("since", o.since, now); err != nil {
		return err
	}
	if o.to, err = parseTime("until", o.until, now); err != nil || o.from == nil || o.to == nil {
		return err
	}
	if !o.from.at.Before(o.to.at) && !o.to.laterToday.IsZero() { // the range has begun, and ends later today
		o.to.at, o.to.laterToday = o.to.laterToday, time.Time{}
	}
	if !o.from.at.Before(o.to.at) {
		return fmt.Errorf("--until %s (%s) is not later than --since %s (%s), so no record can match; a date means the start of that day",
			o.until, stamp(o.to.at), o.since, stamp(o.from.at))
	}
	return nil
}

// audit shows records of the audit trail.
func (a *asker) audit(ctx context.Context) error {
	filter, err := a.trail.request(a.scope, time.Now())
	if err != nil {
		return err
	}
	a.noteTimes(a.trail.from, a.trail.to)
	r, err := newAuditReader(ctx, a, filter, &a.trail)
	if a.trail.follow {
		if err == nil {
			err = a.followAudit(ctx, r)
		}
		return unlessInterrupted(ctx, err)
	}
	if err != nil {
		return err
	}
	answer, err := r.read(ctx)
	if err != nil {
		return err
	}
	if err := a.showList(a.auditList(answer)); err != nil {
		return err
	}
	if name := a.trail.member; len(answer.GetRecords()) == 0 && name != "" && !strings.Contains(name, "/") {
		a.note("if %s is a process, search for MEMBER/%[1]s", name)
	}
	a.noteTrail(answer)
	if r.verifier == nil {
		return nil
	}
	if err := r.verifier.gapsError(); err != nil {
		return err
	}
	a.note("%s", r.verifier.summary())
	return nil
}

// followAudit prints the requested records and then every new one.
func (a *asker) followAudit(ctx context.Context, r *auditReader) error {
	table := a.newTable(auditHeads).AtLeast(len("SEQ"))
	show := func(records []*controlpb.AuditRecord) error {
		l := a.auditList(&controlpb.ReadAuditResponse{Records: records})
		switch {
		case len(records) == 0:
			return nil
		case a.forPrograms():
			return a.print(l.answer)
		}
		for _, cells := range l.rows {
			table.Add(cells...)
		}
		return a.table(table)
	}
	verified := func() error {
		if r.verifier == nil {
			return nil
		}
		return r.verifier.gapsError()
	}
	answer, err := r.read(ctx)
	if err != nil {
		return err
	}
	a.noteTrail(&controlpb.ReadAuditResponse{Trail: answer.GetTrail()})
	if err := cmp.Or(show(answer.GetRecords()), verified()); err != nil {
		return err
	}
	r.turnForward()
	return a.again(ctx, pollEvery, pollEvery, func(context.Context) error { // a backlog may take longer than one attempt has
		for {
			records, more, err := r.next(ctx, auditBatch)
			if err == nil {
				records, err = r.check(records)
			}
			if err := cmp.Or(err, show(records), verified()); err != nil || !more {
				return cmp.Or(err, errPending)
			}
		}
	}, a.note)
}

const auditHeads = "SEQ TIME KIND ABOUT MEMBER FENCE REASON ACTOR COORDINATOR WHY | TERM CORRELATION SESSION REVISION HASH"

func (p *printer) auditList(answer *controlpb.ReadAuditResponse) *list {
	l := &list{answer: answer, heads: auditHeads}
	for _, r := range answer.GetRecords() {
		l.add(r.GetSeq(), r.GetOccurredAt(), state(r.GetKind()), auditSubject(r),
			health.Name(r.GetMemberId(), r.GetProcess()), r.GetFenceToken(),
			p.auditReason(r), r.GetActor(), coordinatorText(r), r.GetWhy(),
			r.GetTerm(), r.GetCorrelationId(), r.GetSession(), r.GetRevision(), fmt.Sprintf("%.12s", r.GetHash()))
	}
	return l
}

// auditReason tells failed work from an orderly stop, and an eviction from a handover, although their records have the same reasons.
func (p *printer) auditReason(r *controlpb.AuditRecord) string {
	if r.GetKind() == core.EventSteppedDown.String() && core.ParseDetails(core.EventSteppedDown, r.GetSubject()).WorkFailed {
		return r.GetReason() + " (work failed)"
	}
	if r.GetKind() == core.EventDrainRequested.String() && r.GetSubject() == core.AtOnce {
		return r.GetReason() + " (evicted)"
	}
	return p.reason(r.GetKind(), r.GetReason())
}

// noteTrail says what the node keeps and how to continue. Programs find both in the answer.
func (a *asker) noteTrail(answer *controlpb.ReadAuditResponse) {
	trail := answer.GetTrail()
	if a.forPrograms() || trail.GetLastSeq() == 0 {
		return
	}
	keeper := "this node"
	if a.direct != nil {
		keeper = "the store"
	}
	a.note("%s keeps records %d to %d, from %s", keeper, trail.GetFirstSeq(), trail.GetLastSeq(), clock(trail.GetFirstOccurredAt().AsTime()))
	if trail.GetMissing() > 0 {
		var gaps []string
		for _, g := range trail.GetGaps() {
			gaps = append(gaps, fmt.Sprintf("%d to %d", g.GetFirstSeq(), g.GetLastSeq()))
		}
		a.note("%d of them are missing: %s", trail.GetMissing(), some(gaps))
	}
	if answer.NextBefore != nil {
		a.note("older records may match; continue with --before %d", answer.GetNextBefore())
	} else if answer.NextAfter != nil {
		a.note("newer records may match; continue with --after %d", answer.GetNextAfter())
	}
}

// auditSubject names what a record is about: a scope, the keys of its job, or a node.
func auditSubject(r *controlpb.AuditRecord) string {
	if run := r.GetRun(); run != nil {
		return r.GetScope() + ": " + run.GetKey() + " " + run.GetResult()
	}
	if r.GetKind() == core.EventJobChanged.String() {
		return r.GetScope() + ": " + r.GetSubject()
	}
	if details := core.ParseDetails(core.EventMemberCordoned, r.GetSubject()); details != (core.Details{}) {
		return cmp.Or(r.GetScope(), details.Label) // the other details have columns of their own
	}
	return cmp.Or(r.GetScope(), r.GetSubject())
}

// coordinatorText names the leadership under which an assignment was made. It is empty for other records.
func coordinatorText(r *controlpb.AuditRecord) string {
	if r.GetCoordinatorScope() == "" {
		return ""
	}
	return fmt.Sprintf("%s@%d", r.GetCoordinatorScope(), r.GetCoordinatorFence())
}
