package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// noSession explains a session that is not open although the client is attached.
func (c *Client) noSession() string {
	if c.o.Cluster == core.DirectCluster {
		return "this process has no session yet; the store has not accepted its request"
	}
	return "the cluster has not opened a session yet; its nodes may lack a majority"
}

const (
	noAnswer      = "no node has answered yet"
	storeUnusable = "the store cannot be used now"
	scopeCordoned = "an operator has cordoned the scope"
	noLeaderYet   = "no leader has been elected yet"
)

// Obstacle is the reason why this process does not lead a scope.
type Obstacle string

// These are the values of [Obstacle].
const (
	Led         Obstacle = "led"          // another process leads, possibly with the same member id
	Unreachable Obstacle = "unreachable"  // no node answers, or every node refuses this process
	NoRegistrar Obstacle = "no-registrar" // the nodes have no leader of their own, usually for lack of a majority
	Limited     Obstacle = "limited"      // a limit of the cluster is reached
	Cordoned    Obstacle = "cordoned"     // an operator has excluded this process, its member or its zone from elections, or cordoned the scope
	Undeclared  Obstacle = "undeclared"   // the scope was retired, or is being retired
	Vacant      Obstacle = "vacant"       // an election is due, or this process has just released the scope
	NoneFree    Obstacle = "none-free"    // every scope of the selected kind or labels has another leader, or none exists
)

// Waiting says why this process does not lead a scope.
type Waiting struct {
	Scope    string // the scope's id, or the kind, namespace and labels that select scopes
	Obstacle Obstacle
	Detail   string    // an explanation for people, which may change while Obstacle does not
	Leader   string    // for [Led], the leader's member id
	Since    time.Time // for [Led], when the leader was elected
}

// String returns the text of a log line.
func (w Waiting) String() string { return "waiting to lead " + w.Scope + ": " + w.Detail }

// same reports whether there is nothing new to tell.
func (w Waiting) same(o Waiting) bool {
	return w.Obstacle == o.Obstacle && w.Leader == o.Leader && w.Since.Equal(o.Since)
}

// needsPolling reports whether the obstacle can change without a signal on the client's wanting channel. Thousands of
// members that queue for a handshake must not spend the CPU time that those handshakes need.
func (w Waiting) needsPolling() bool { return w.Detail != noAnswer }

// Waiting returns one entry for each [Scope] of a running [Client.Run] that matches nothing that this process
// leads. The list is refreshed about once a second.
func (c *Client) Waiting() (all []Waiting) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all = slices.Clone(c.waiting)
	for _, scope := range core.SortedKeysWhere(c.jobs.calls, func(j *jobCall) bool { return j.withoutCandidacy() && j.reported.Load() }) {
		all = append(all, *c.jobs.calls[scope].obstacle.Load())
	}
	return all
}

func (c *Client) tellWaiting(w Waiting) {
	c.telling.Lock()
	defer c.telling.Unlock()
	c.o.OnWaiting(w)
}

// Explain asks the cluster why this process does not lead the scope with the given id. Unlike [Client.Waiting], it
// returns a current answer, and reports [Led] only if a majority of the nodes confirms it before ctx ends.
func (c *Client) Explain(ctx context.Context, scope string) Waiting {
	sel := &logpb.Selector{Id: scope}
	if w, ok := c.explainJob(ctx, scope); ok {
		return w
	}
	w, l := c.obstacleHere(sel)
	if l == nil {
		return w
	}
	return c.obstacleThere(ctx, l, &controlpb.ListScopesRequest{Scope: scope, Linearizable: true})
}

// explain finds out what this process waits for, and tells it when it changes.
func (c *Client) explain() {
	tick := time.NewTicker(explainEvery)
	defer tick.Stop()
	type answer struct {
		Waiting
		until time.Time // it is not asked for again before
	}
	led := map[string]answer{}
	for {
		select {
		case <-c.ctx.Done():
			return
		case <-tick.C:
		}
		var now []Waiting
		unled, still := c.unled(), map[string]answer{}
		ctx, cancel := context.WithTimeout(c.ctx, explainEvery)
		for _, sel := range unled {
			w, l := c.obstacleHere(sel)
			if l != nil {
				last := led[w.Scope]
				if !time.Now().Before(last.until) {
					last = answer{c.obstacleThere(ctx, l, &controlpb.ListScopesRequest{Scope: w.Scope}), time.Now().Add(max(2*c.ttl(), time.Duration(len(unled))*askEach))}
				}
				if w = last.Waiting; w.Obstacle == Led {
					still[w.Scope] = last
				}
			}
			now = append(now, w)
		}
		led = still
		cancel()
		c.mu.Lock()
		before := c.waiting
		c.waiting = now
		c.mu.Unlock()
		for _, w := range now {
			if c.ctx.Err() == nil && !slices.ContainsFunc(before, func(b Waiting) bool { return b.Scope == w.Scope && b.same(w) }) {
				c.tellWaiting(w)
			}
		}
		if !slices.ContainsFunc(now, Waiting.needsPolling) {
			tick.Stop()
			select {
			case <-c.ctx.Done():
			case <-c.wanting:
				tick.Reset(explainEvery)
			}
		}
	}
}

// unled is what this process stands for and leads nothing of.
func (c *Client) unled() []*logpb.Selector {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closing {
		return nil
	}
	var wanted []*logpb.Selector
	for _, r := range c.runs {
		wanted = append(wanted, r.selectors...)
	}
	now := c.clock.Now()
	return slices.DeleteFunc(wanted, func(sel *logpb.Selector) bool {
		if sel.GetId() != "" {
			t, holds := c.member.Holds(sel.GetId(), now)
			return holds && covers(sel, t)
		}
		return c.member.LeadsAny(now, func(t Token) bool { return covers(sel, t) })
	})
}

// nameOf is what a selector picks, for people.
func nameOf(sel *logpb.Selector) string {
	if sel.GetId() != "" {
		return sel.GetId()
	}
	var all []string
	for _, part := range []struct{ name, value string }{{"kind", sel.GetKind()}, {"namespace", sel.GetNamespace()}} {
		if part.value != "" {
			all = append(all, part.name+"="+part.value)
		}
	}
	for _, label := range slices.Sorted(maps.Keys(sel.GetLabels())) {
		all = append(all, label+"="+sel.GetLabels()[label])
	}
	return strings.Join(all, ",")
}

// obstacleHere says what is in the way as far as this process knows. A link means that it
// does not, and that the node there can say who leads the scope.
func (c *Client) obstacleHere(sel *logpb.Selector) (Waiting, *link) {
	c.mu.Lock()
	l, session, trouble := c.link, c.member.Session(), c.trouble
	c.mu.Unlock()
	scope := nameOf(sel)
	switch {
	case isLimit(trouble):
		return Waiting{Scope: scope, Obstacle: Limited, Detail: status.Convert(trouble).Message()}, nil
	case l == nil && c.o.Cluster == core.DirectCluster:
		return Waiting{Scope: scope, Obstacle: Unreachable, Detail: storeUnusable}, nil
	case l == nil && trouble != nil:
		return Waiting{Scope: scope, Obstacle: Unreachable, Detail: "no node serves this process: " + status.Convert(trouble).Message()}, nil
	case l == nil:
		return Waiting{Scope: scope, Obstacle: Unreachable, Detail: noAnswer}, nil
	case session == 0 && sel.GetId() == "":
		return Waiting{Scope: scope, Obstacle: NoRegistrar, Detail: c.noSession()}, nil
	case sel.GetId() == "":
		return Waiting{Scope: scope, Obstacle: NoneFree, Detail: "all matching scopes have other leaders, or none is declared"}, nil
	}
	return Waiting{Scope: scope}, l
}

// obstacleThere asks a node who leads a scope.
func (c *Client) obstacleThere(ctx context.Context, l *link, request *controlpb.ListScopesRequest) Waiting {
	scope := request.GetScope()
	c.mu.Lock()
	session := c.member.Session()
	c.mu.Unlock()
	registry := controlpb.NewLeadershipRegistryServiceClient(l.conn)
	answer, err := registry.ListScopes(ctx, request)
	switch {
	case status.Code(err) == codes.NotFound && session != 0:
		return Waiting{Scope: scope, Obstacle: Undeclared, Detail: "the scope is not declared; declare it, or restart the campaign to create it"}
	case status.Code(err) == codes.Unavailable || err == nil && session == 0:
		detail := c.noSession()
		if err != nil {
			detail = status.Convert(err).Message()
		}
		return Waiting{Scope: scope, Obstacle: NoRegistrar, Detail: detail}
	case err != nil && c.o.Cluster == core.DirectCluster:
		return Waiting{Scope: scope, Obstacle: Unreachable, Detail: "the store did not report the leader in time"}
	case err != nil || len(answer.GetScopes()) != 1:
		return Waiting{Scope: scope, Obstacle: Unreachable, Detail: fmt.Sprintf("the node at %s did not report the leader: %s", l.address, status.Convert(err).Message())}
	}
	return c.nameObstacle(ctx, l, answer.GetScopes()[0], session)
}

// nameObstacle says what is in the way by what the registry knows of the scope.
func (c *Client) nameObstacle(ctx context.Context, l *link, s *controlpb.Scope, self core.SessionID) Waiting {
	if s.GetRetiring() {
		return Waiting{Scope: s.GetId(), Obstacle: Undeclared, Detail: "it is being retired"}
	}
	if s.GetCordon() != nil {
		return Waiting{Scope: s.GetId(), Obstacle: Cordoned, Detail: scopeCordoned}
	}
	leader := s.GetLeader()
	w := Waiting{Scope: s.GetId(), Obstacle: Led, Leader: leader.GetLeaderId(), Since: leader.GetIssuedAt().AsTime()}
	since := " has led it since " + w.Since.Local().Format(time.DateTime+" MST")
	if w.Detail = w.Leader + since; leader != nil && w.Leader != c.MemberID() {
		return w
	}
	registry := controlpb.NewLeadershipRegistryServiceClient(l.conn)
	own, _ := registry.ListSessions(ctx, &controlpb.ListSessionsRequest{MemberId: c.MemberID()}) // without it less is told
	if leader != nil {
		w.Detail = "another process of " + w.Detail
		if leader.GetProcess() != "" {
			w.Detail = fmt.Sprintf("%s, as process %s,%s", w.Leader, leader.GetProcess(), since)
		}
		for _, session := range own.GetSessions() {
			if session.GetId() == uint64(self) && slices.Contains(session.GetLeads(), w.Scope) {
				return Waiting{Scope: w.Scope, Obstacle: Vacant, Detail: "this process is just taking over or releasing it"}
			}
			if labels := session.GetLabels(); slices.Contains(session.GetLeads(), w.Scope) && labels[labelPID] != "" {
				w.Detail = fmt.Sprintf("%s, as process %s on %s,%s", w.Leader, labels[labelPID], labels[labelHost], since)
			}
		}
		return w
	}
	if slices.Contains(own.GetCordoned(), c.MemberID()) {
		return Waiting{Scope: s.GetId(), Obstacle: Cordoned, Detail: c.MemberID() + " is cordoned, so it cannot be elected"}
	}
	if cordon := c.ownCordon(ctx, l, self); cordon != "" {
		return Waiting{Scope: s.GetId(), Obstacle: Cordoned, Detail: cordon + ", so it cannot be elected"}
	}
	return Waiting{Scope: s.GetId(), Obstacle: Vacant, Detail: noLeaderYet}
}

// ownCordon describes the cordon of this process or of its zone. It returns an empty string if there is none, or if the
// node does not say, as one of an older release cannot.
func (c *Client) ownCordon(ctx context.Context, l *link, self core.SessionID) string {
	request := &controlpb.ListProcessesRequest{MemberId: c.MemberID(), Process: c.o.Process}
	own, _ := controlpb.NewLeadershipPlacementServiceClient(l.conn).ListProcesses(ctx, request)
	for _, p := range own.GetProcesses() {
		switch {
		case p.GetSession() != uint64(self):
		case p.GetIneligible() == "zone-drained":
			return "this process is cordoned because its zone is drained"
		case p.GetCordoned():
			return "this process is cordoned"
		}
	}
	return ""
}

// isLimit reports whether a node refuses this process for how many there are.
func isLimit(err error) bool {
	var refused *core.Error
	return errors.As(err, &refused) && refused.Code == core.CodeLimit || status.Code(err) == codes.ResourceExhausted
}
