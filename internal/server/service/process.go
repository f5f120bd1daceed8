package service

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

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
	answer := &controlpb.ListProcessesResponse{}
	scopes := s.matching(r.GetScope())
	ids, err := s.selectSessions(r, scopes, answer)
	if err != nil {
		return nil, err
	}
	id := func(p *controlpb.Process) string { return fmt.Sprint(p.Session) }
	answer.Processes, answer.Next, err = list(ctx, r, answer, id, func(p part) ([]*controlpb.Process, *string, error) {
		after, err := sessionCursor(p.after)
		from, _ := slices.BinarySearch(ids, after+1)
		page, next := pageOf(ids[from:], p.size)
		return s.processes(page, scopes), next, err
	})
	if err != nil {
		return nil, err
	}
	return answer, nil
}

// selectSessions returns the sorted ids of the sessions that r asks for, and sets the revision in answer.
func (s *Server) selectSessions(r *controlpb.ListProcessesRequest, scopes []string, answer *controlpb.ListProcessesResponse) (ids []core.SessionID, err error) {
	var sessions []registry.SessionStatus
	err = s.Read(func(g *registry.Registry, _ replica.Status) {
		if answer.Revision = g.Revision(); r.GetScope() == "" {
			sessions = g.Sessions()
		} else {
			sessions = g.Campaigning(scopes)
		}
	})
	for _, session := range sessions {
		if (r.GetMemberId() == "" || r.GetMemberId() == session.MemberID) && (r.GetProcess() == "" || r.GetProcess() == session.Process) {
			ids = append(ids, session.ID)
		}
	}
	return ids, err
}

// matching returns the ids of the declared scopes that match a pattern. An id matches itself, declared or not.
func (s *Server) matching(pattern string) []string {
	prefix, open := strings.CutSuffix(pattern, "*")
	if !open {
		return []string{pattern}
	}
	var all *registry.Listing
	s.o.Source.View(func(g *registry.Registry, _ replica.Status) { all = g.List() })
	return slices.DeleteFunc(all.IDs(prefix, core.MaxScopes, false), func(id string) bool { return !strings.HasPrefix(id, prefix) })
}

// processes describes the sessions with these ids, and skips those that have ended. It reads the registry once for
// each, because a process that leads many scopes takes long to describe.
func (s *Server) processes(ids []core.SessionID, scopes []string) (all []*controlpb.Process) {
	for _, id := range ids {
		s.o.Source.View(func(g *registry.Registry, _ replica.Status) {
			if session, live := g.Session(id); live {
				p := s.processProto(g, session)
				p.Scopes = g.LedBy(id, maxLeads)
				addAdmission(p, g, scopes)
				all = append(all, p)
			}
		})
	}
	return all
}

// processProto describes a process, without the ids of its scopes. HandingOver and Stuck are totals over all
// sessions with its name, so callers must not add them up across those sessions.
func (s *Server) processProto(g *registry.Registry, session registry.SessionStatus) *controlpb.Process {
	p := &controlpb.Process{
		Name: session.Process, MemberId: session.MemberID, Session: uint64(session.ID), Health: sessionHealth(session).String(),
		Address: session.Address, Labels: shownLabels(session), Weight: session.Weight, Cordoned: session.Cordoned, Draining: session.Draining,
		Ineligible: explain.Ineligible(session), Leads: uint32(session.Led), Node: s.isNodesOwn(g, session),
	}
	if session.Led > 0 {
		group := g.Group(&logpb.Cordon{MemberId: session.MemberID, Process: session.Process})
		p.HandingOver, p.Stuck = uint32(group.HandingOver), uint32(group.Stuck)
	}
	return p
}

func shownLabels(session registry.SessionStatus) map[string]string {
	labels := maps.Clone(session.Labels)
	delete(labels, registry.ExitDigestLabel) // it tells an operator nothing
	delete(labels, registry.LabelRelease)
	return labels
}

// isNodesOwn reports whether a session belongs to a node's own member. A program that embeds a node may have the same
// member id, but its process has another name.
func (s *Server) isNodesOwn(g *registry.Registry, session registry.SessionStatus) bool {
	if session.Process != session.MemberID && session.Process != core.ProcessName("", session.ID) {
		return false
	}
	return slices.Contains(s.o.Reserved, session.MemberID) || g.NodeNamed(session.MemberID) != nil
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
