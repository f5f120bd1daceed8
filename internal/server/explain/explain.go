// Package explain says who leads a scope and why ([Scope]), and what keeps a session from leading one ([Wait]). It reads the
// present from the registry and the past from the audit trail, and words the sentences that the CLI and the page show.
package explain

import (
	"context"
	"errors"
	"math"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// maxCandidates is how many other candidates an explanation lists.
const maxCandidates = 100

// Node is the node that explains a scope.
type Node interface {
	// Read calls f with the node's copy of the registry, or refuses because that may be stale.
	Read(f func(*registry.Registry, replica.Status)) error
	// Details and Cordon are called within Read. Cordon returns nil if the scope is not cordoned.
	Details(g *registry.Registry, scope registry.ScopeStatus) Details
	Cordon(g *registry.Registry, scope string) *controlpb.ScopeCordon
	// SearchAudit returns one page of the whole audit trail.
	SearchAudit(ctx context.Context, q auditquery.Query) (auditquery.Page, auditquery.Extent, error)
	// ExpiresAt returns when a session ends unless it is renewed, in Unix nanoseconds.
	ExpiresAt(session core.SessionID) int64
}

// Details are the facts about a declared scope that its status lacks.
type Details struct {
	Assignment registry.AssignmentStatus
	Successor  string          // the process that the pending handover is for
	LedByNode  bool            // a node leads the scope while an application campaigns for it
	Failing    registry.Outage // zero unless its leaders fail
}

// Question asks about one scope at one time.
type Question struct {
	Scope   string
	AtNs    int64 // in Unix nanoseconds
	Present bool  // the caller gave no time, and AtNs is now
	Direct  bool  // the registry is in direct mode
}

// ErrUnknownScope means that neither the registry nor the audit trail knows the scope.
var ErrUnknownScope = errors.New("unknown scope")

// explanation holds the facts about one scope at one time.
type explanation struct {
	scope   string
	atNs    int64
	present bool
	direct  bool        // the registry is in direct mode
	leader  *core.Token // nil if there was none, or if it is not known
	past    scopePast

	previousRequest *core.Record // see [explanation.previous]
	sequel          sequel

	// The remaining fields describe the present, whatever atNs is.
	status  registry.ScopeStatus // its Spec is nil if the scope is not declared
	details Details
	cordon  *controlpb.ScopeCordon
	contest registry.Explanation
	lastRun *logpb.Run // nil unless the scope is a job's
}

// Scope says who leads a scope, or led it at an earlier time, and why. It returns [ErrUnknownScope], or an error of the node.
func Scope(ctx context.Context, node Node, q Question) (*controlpb.ExplainScopeResponse, error) {
	e := &explanation{scope: q.Scope, atNs: q.AtNs, present: q.Present, direct: q.Direct}
	trail := scopeTrail{node: node, scope: e.scope, untilNs: e.atNs + 1}
	if e.present {
		trail.untilNs = math.MaxInt64 // the registrar's clock may be ahead
	}
	var rank func() registry.Explanation
	err := node.Read(func(g *registry.Registry, _ replica.Status) {
		trail.lastSeq, _ = g.History().Head()
		rank = e.readPresent(g, node)
	})
	if err != nil {
		return nil, err
	}
	if rank != nil {
		e.contest = rank()
	}
	if e.status.Led {
		trail.fence = e.status.Leader.Fence
	}
	if e.past, err = trail.read(ctx); err != nil {
		return nil, err
	}
	if e.status.Spec == nil && e.cordon == nil && e.lastRun == nil && e.past.latest == nil && (e.present || e.past.missing == "" && !e.past.later) {
		return nil, ErrUnknownScope
	}
	e.findLeader()
	if err := e.readEndings(ctx, &trail); err != nil {
		return nil, err
	}
	if e.present && e.leader != nil {
		e.leader.ExpiresAtWall = node.ExpiresAt(e.leader.Session)
	}
	return e.proto(), nil
}

// readPresent returns the function that ranks the candidates, or nil if they are not asked for.
func (e *explanation) readPresent(g *registry.Registry, node Node) (rank func() registry.Explanation) {
	job, _ := g.Job(e.scope)
	e.lastRun, e.cordon = job.LastRun, node.Cordon(g, e.scope)
	status, declared := g.Scope(e.scope)
	if !declared {
		return nil
	}
	e.status = status
	if e.present {
		one := []registry.ScopeStatus{status}
		g.ExplainVacanciesAt(one, e.atNs)
		e.status, e.details = one[0], node.Details(g, one[0])
		rank, _ = g.Explainer(e.scope, e.atNs)
	}
	return rank
}

// findLeader decides who led. If the election's record is no longer kept, a later record or the registry may still say.
func (e *explanation) findLeader() {
	switch {
	case e.status.Led && (e.present || e.status.Leader.IssuedAtWall <= e.atNs):
		e.leader = &e.status.Leader
	case e.present:
	case e.past.nextEnd != nil && e.past.nextEnd.IssuedWallNs <= e.atNs:
		e.leader = tokenIn(e.past.nextEnd)
	case e.past.election() != nil:
		e.leader = tokenIn(e.past.latest)
	}
	// A gap can hide the records that belong to this state, and show older ones.
	if elected := e.past.election(); e.leader != nil && elected.GetFence() != e.leader.Fence || e.leader == nil && elected != nil {
		e.past.latest, e.past.before = nil, nil
	}
}

func tokenIn(r *core.Record) *core.Token {
	return &core.Token{
		Scope: r.Scope, ScopeKind: r.ScopeKind, LeaderID: r.MemberId, Process: core.ProcessOf(r), Address: r.Address,
		Session: core.SessionID(r.Session), Term: r.Term, Fence: r.Fence, IssuedAtWall: r.IssuedWallNs, Labels: r.Labels,
	}
}

// vacancy returns the record with which the latest vacancy began, and how long that vacancy lasted until the election
// or until the explained time. The record is nil if it is not known.
func (e *explanation) vacancy() (began *core.Record, lasted time.Duration) {
	began, endNs := e.past.latest, e.atNs
	if elected := e.past.election(); elected != nil {
		began, endNs = e.past.before, elected.WallNs
	}
	return began, time.Duration(max(0, endNs-began.GetWallNs())) // the clocks of two registrars may disagree
}

// copiedTrails says, by the actor of its records, what happened to a trail that continues from a copy. These records
// carry the time of the copy's last record, because every node must write the same bytes.
var copiedTrails = map[string]string{
	"leaderd restore": "restored from a backup",
	"leaderd import":  "imported from older data",
}

// copied says how the trail was copied if that ended the previous leadership, at a time that is therefore unknown.
// Otherwise it returns an empty string.
func (e *explanation) copied() string {
	if r, _ := e.vacancy(); r.GetReason() == core.ReasonMoved {
		return copiedTrails[r.Actor]
	}
	return ""
}

// leaderUnknown reports whether the trail cannot say who led at the explained time.
func (e *explanation) leaderUnknown() bool {
	return !e.present && e.leader == nil && (e.copied() != "" || e.past.latest == nil && e.past.missing != "")
}

// others returns the present candidates other than the leader.
func (e *explanation) others() []registry.Candidate {
	all := e.contest.Candidates
	if len(all) > 0 && all[0].Leader {
		return all[1:]
	}
	return all
}

func (e *explanation) proto() *controlpb.ExplainScopeResponse {
	others := e.others()
	p := &controlpb.ExplainScopeResponse{
		Sentences: e.sentences(), CandidateCount: uint32(len(others)), Incomplete: e.past.missing != "" || e.leaderUnknown(),
	}
	if !e.present {
		p.At = timestamppb.New(time.Unix(0, e.atNs))
	}
	e.addEndings(p)
	if e.leader != nil {
		token := wire.TokenOf(*e.leader)
		p.Leader = token.Proto()
	}
	if elected := e.past.election(); elected != nil {
		p.WonBy = string(core.DetailsOf(elected).Basis)
	}
	if began, lasted := e.vacancy(); began != nil && e.copied() == "" {
		p.VacantFor = durationpb.New(lasted)
	}
	for _, c := range others[:min(len(others), maxCandidates)] {
		reason, detail := e.whyNot(c)
		p.Candidates = append(p.Candidates, &controlpb.Candidate{Process: c.Process, MemberId: c.MemberID, Reason: reason, Detail: detail})
	}
	return p
}
