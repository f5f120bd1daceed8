package service

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sort"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/server/explain"
	"github.com/omnirelay/leadership/internal/system/bulk"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// ListProcesses returns the processes that have a live session.
func (s *Server) ListProcesses(ctx context.Context, r *controlpb.ListProcessesRequest) (*controlpb.ListProcessesResponse, error) {
	if r.GetMemberId() != "" {
		if err := core.CheckMemberID("memberId", r.GetMemberId()); err != nil {
			return nil, err
		}
	}
	if err := core.CheckProcess("process", r.GetProcess()); err != nil {
		return nil, err
	}
	if err := s.preparePatternRead(ctx, r.GetScope(), r.GetLinearizable()); err != nil {
		return nil, err
	}
	if err := bulk.Acquire(ctx, bulk.Lists); err != nil { // one scope can have many candidates too
		return nil, err
	}
	all, err := s.readRoll()
	if err != nil {
		return nil, err
	}
	answer := &controlpb.ListProcessesResponse{Revision: all.revision}
	sessions, scopes := all.selectSessions(r)
	id := func(p *controlpb.Process) string { return fmt.Sprint(p.Session) }
	answer.Processes, answer.Next, err = list(ctx, r, answer, id, func(p part) (_ []*controlpb.Process, next *string, _ error) {
		after, err := sessionCursor(p.after)
		page := sessions[sort.Search(len(sessions), func(i int) bool { return sessions[i].ID > after }):]
		if len(page) > p.size {
			page, next = page[:p.size], new(fmt.Sprint(page[p.size-1].ID))
		}
		processes := all.processes(page)
		all.addScopes(processes)
		s.addAdmission(processes, scopes)
		return processes, next, err
	})
	if err != nil {
		return nil, err
	}
	return answer, nil
}

// selectSessions returns the sessions that a request asks for, and the declared scopes that it names. Both are sorted by id.
func (r *roll) selectSessions(request *controlpb.ListProcessesRequest) (sessions []registry.SessionStatus, scopes []string) {
	pattern, member, process := request.GetScope(), request.GetMemberId(), request.GetProcess()
	var campaigns map[core.SessionID]bool
	if pattern != "" {
		scopes, campaigns = r.census.Campaigning(pattern)
	}
	return slices.DeleteFunc(slices.Clone(r.sessions), func(session registry.SessionStatus) bool {
		return pattern != "" && !campaigns[session.ID] || member != "" && member != session.MemberID || process != "" && process != session.Process
	}), scopes
}

// processes describes sessions, without the ids of their scopes. HandingOver and Stuck are totals over all sessions with one
// name, so callers must not add them up across those sessions.
func (r *roll) processes(sessions []registry.SessionStatus) (all []*controlpb.Process) {
	var leading []registry.Holder
	for _, session := range sessions {
		if session.Led > 0 {
			leading = append(leading, registry.Holder{MemberID: session.MemberID, Process: session.Process})
		}
	}
	counts := r.census.Holders(leading)
	for _, session := range sessions {
		p := &controlpb.Process{
			Name: session.Process, MemberId: session.MemberID, Session: uint64(session.ID), Health: sessionHealth(session).String(),
			Address: session.Address, Labels: shownLabels(session), Weight: session.Weight, Cordoned: session.Cordoned, Draining: session.Draining,
			Ineligible: explain.Ineligible(session), Leads: uint32(session.Led), Node: r.nodes[session.ID],
		}
		if session.Led > 0 {
			own := counts[registry.Holder{MemberID: session.MemberID, Process: session.Process}]
			p.HandingOver, p.Stuck = uint32(own.HandingOver), uint32(own.Stuck)
		}
		all = append(all, p)
	}
	return all
}

// addScopes adds the ids of the first scopes that each process leads.
func (r *roll) addScopes(processes []*controlpb.Process) {
	ids := make([]core.SessionID, len(processes))
	for i, p := range processes {
		ids[i] = core.SessionID(p.Session)
	}
	for i, led := range r.census.LedBy(ids, maxLeads) {
		processes[i].Scopes = led
	}
}

func shownLabels(session registry.SessionStatus) map[string]string {
	labels := maps.Clone(session.Labels)
	delete(labels, registry.ExitDigestLabel) // it tells an operator nothing
	delete(labels, registry.LabelRelease)
	return labels
}

// CordonProcess keeps one process from being elected. For operators.
func (s *Server) CordonProcess(ctx context.Context, r *controlpb.CordonProcessRequest) (*controlpb.CordonProcessResponse, error) {
	result, err := ofOperator(ctx, s, access.Caller.MayOperate, withMember(ctx, s, wire.CordonProcessCommand), r)
	return &controlpb.CordonProcessResponse{Revision: result.GetRevision()}, err
}

// UncordonProcess lifts the cordon of one process. For operators.
func (s *Server) UncordonProcess(ctx context.Context, r *controlpb.UncordonProcessRequest) (*controlpb.UncordonProcessResponse, error) {
	result, err := ofOperator(ctx, s, access.Caller.MayOperate, withMember(ctx, s, wire.UncordonProcessCommand), r)
	return &controlpb.UncordonProcessResponse{Revision: result.GetRevision()}, err
}

// withMember extends convert, so that it adds the member to a cordon or a transfer that names only a process.
func withMember[R any](ctx context.Context, s *Server, convert func(R) (*logpb.Command, error)) func(R) (*logpb.Command, error) {
	return func(r R) (*logpb.Command, error) {
		c, err := convert(r)
		if err != nil {
			return nil, err
		}
		if t := c.GetTransfer(); t.GetToProcess() != "" && t.ToMember == "" {
			t.ToMember, err = s.ownerOf(ctx, "toProcess", t.ToProcess)
		}
		if cordon := c.GetCordon(); cordon.GetProcess() != "" && cordon.MemberId == "" {
			cordon.MemberId, err = s.ownerOf(ctx, "process", cordon.Process)
		}
		return c, err
	}
}

// ownerOf returns the only member that has a live or cordoned process of that name.
func (s *Server) ownerOf(ctx context.Context, field, process string) (string, error) {
	if err := s.prepareRead(ctx, "", true); err != nil {
		return "", err
	}
	var owners processOwners
	s.o.Source.View(func(g *registry.Registry, _ replica.Status) {
		owners = liveOwners(g)
		for _, c := range g.GroupCordons() {
			owners.add(c.Process, c.MemberId)
		}
	})
	return owners.of(field, process)
}

// processOwners lists, for each process name, the members that have such a process.
type processOwners map[string][]string

func liveOwners(g *registry.Registry) processOwners {
	owners := processOwners{}
	for _, session := range g.Sessions() {
		owners.add(session.Process, session.MemberID)
	}
	return owners
}

// add keeps at most two members for a name, which is enough to show that it is ambiguous.
func (o processOwners) add(process, member string) {
	if len(o[process]) < 2 && !slices.Contains(o[process], member) {
		o[process] = append(o[process], member)
	}
}

// of returns the only member that has a process of that name.
func (o processOwners) of(field, process string) (string, error) {
	switch members := o[process]; len(members) {
	case 0:
		return "", &core.Error{Code: core.CodeNotFound, Field: field,
			Message: fmt.Sprintf("no live process is named %s; check the name, or name its member too", process)}
	case 1:
		return members[0], nil
	default:
		return "", &core.Error{Code: core.CodeConflict, Field: field,
			Message: fmt.Sprintf("members %s and %s both have a process named %s; name the member too", members[0], members[1], process)}
	}
}
