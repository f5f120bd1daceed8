package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/adapters/terminal"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// peerVerbs are those of `mesh peers`.
var peerVerbs = []verb{{
	use: "list", short: "List all members with their health and leaderships",
	long: `Lists all members, combining one node's gossip view with the registry. STATE shows why a member cannot be
elected. LEADS counts its scopes, including those that it was asked to hand over and, during a drain, those
that are stuck because no other member can lead them. A member that has a live session but does not take part
in gossip has the status in-session.`,
	example: "  omnirelay mesh peers list --watch\n  omnirelay mesh peers list -o json",
	flags:   "watch", run: lists((*asker).peers),
}, {
	use: "status MEMBER", short: "Show one member's health, sessions and scopes",
	example: "  omnirelay mesh peers status node-2",
	names:   (*asker).peers, run: (*asker).peerStatus,
}, {
	use: "cordon MEMBER", short: "Exclude a member from elections",
	long: `Excludes a member from elections until you uncordon it. The member keeps the scopes that it leads; use drain
to move them away. Repeating the command changes nothing, and a drain that is in progress continues.`,
	example: "  omnirelay mesh peers cordon node-2 --why 'new disks tomorrow'",
	roles:   operateRoles, flags: "force", names: (*asker).peers, run: (*asker).cordon,
}, {
	use: "uncordon MEMBER", short: "Make a member eligible again, and end its drain",
	example: "  omnirelay mesh peers uncordon node-2",
	roles:   operateRoles, flags: "force", names: (*asker).peers, run: (*asker).uncordon,
}, {
	use: "drain MEMBER", short: "Move all scopes away from a member, and wait",
	long: `Cordons a member, asks it to hand its scopes over to other members, and waits until it leads none. The drain
stays active until you uncordon the member, even if you interrupt this command. Repeat the command to resume
waiting. --within limits the whole drain, not each scope.

A scope that no other member can lead is stuck: it stays with the member and moves as soon as another member
is eligible. If only stuck scopes remain for ` + stuckFor.String() + `, the command lists them and exits with 1. If --timeout
expires first, it exits with 2. The drain stays active in both cases.`,
	example: "  omnirelay mesh peers drain node-2 --why 'kernel update'",
	roles:   operateRoles, timeout: 5 * time.Minute, until: "the member leads nothing",
	flags: "force within no-wait", names: (*asker).peers, run: (*asker).drain,
}}

const peerHeads = "ID STATUS STATE LEADS | ROLE REGION SEEN SESSIONS CLUSTER VERSION HTTP3 ADDRESS LABELS"

func peerCells(p *controlpb.Peer) []terminal.Cell {
	status, lastSeen := p.GetStatus(), seen(p)
	if p.GetLastSeen() == nil && status == "unknown" && p.GetSessions() > 0 { // it has a session, but does not gossip
		status, lastSeen = "in-session", ""
	}
	return row(p.GetId(), state(status), peerState(p), leadsText(p), p.GetRole(), p.GetRegion(), lastSeen,
		p.GetSessions(), p.GetClusterId(), p.GetMeshVersion(), p.GetHttp3Support(), p.GetAddress(), labelsText(p.GetLabels()))
}

func (a *asker) peers(ctx context.Context) (*list, error) {
	answer, err := a.ListPeers(ctx, &controlpb.ListPeersRequest{})
	l := &list{answer: answer, heads: peerHeads, volatile: 6}
	for _, p := range answer.GetPeers() {
		l.rows = append(l.rows, peerCells(p))
	}
	return l, err
}

// seen is how long ago gossip heard from a member.
func seen(p *controlpb.Peer) string {
	if p.GetLastSeen() == nil {
		return "never"
	}
	if ago := time.Since(p.GetLastSeen().AsTime()).Truncate(time.Second); ago > 0 {
		return ago.String() + " ago"
	}
	return "now"
}

// peerState is what keeps a member from being elected.
func peerState(p *controlpb.Peer) warning {
	var all []string
	switch {
	case p.GetDraining() && p.GetLeads() == 0:
		all = append(all, "drained")
	case p.GetDraining():
		all = append(all, "draining")
	case p.GetCordoned():
		all = append(all, "cordoned")
	}
	if p.GetIneligible() != "" {
		all = append(all, "ineligible: "+p.GetIneligible())
	}
	return warning(strings.Join(all, ", "))
}

func leadsText(p *controlpb.Peer) string {
	switch {
	case p.GetDraining() && p.GetHandingOver()+p.GetStuck() > 0:
		return fmt.Sprintf("%d (%d handing over, %d stuck)", p.GetLeads(), p.GetHandingOver(), p.GetStuck())
	case p.GetHandingOver() > 0:
		return fmt.Sprintf("%d (%d handing over)", p.GetLeads(), p.GetHandingOver())
	}
	return fmt.Sprint(p.GetLeads())
}

// peer asks for one member.
func (a *asker) peer(ctx context.Context, member string) (*controlpb.ListPeersResponse, *controlpb.Peer, error) {
	if member == "" { // all would be read, and the first taken for it
		return nil, nil, errors.New("MEMBER is empty; give a member id")
	}
	answer, err := a.ListPeers(ctx, &controlpb.ListPeersRequest{MemberId: member})
	if err != nil {
		return nil, nil, err
	}
	return answer, answer.GetPeers()[0], nil
}

// unfit says why a member cannot be elected for anything; empty: nothing says so.
func (a *asker) unfit(p *controlpb.Peer) string {
	switch {
	case p.GetCordoned():
		return "it is cordoned; " + a.hint("mesh", "peers", "uncordon", p.GetId()) + " makes it eligible again"
	case p.GetIneligible() != "":
		return "gossip reports it as " + p.GetIneligible()
	case p != nil && p.GetSessions() == 0:
		return "it has no live session; start it or check its log"
	}
	return ""
}

// whyNot says why a member was not accepted as the leader of a scope.
func (a *asker) whyNot(ctx context.Context, member string) string {
	_, p, err := a.peer(ctx, member)
	if err != nil {
		return err.Error()
	}
	return member + ": " + cmp.Or(a.unfit(p), "it has a session, but may not be a candidate for the scope; "+a.hint("mesh", "peers", "status", member)+" lists its candidacies")
}

// peerStatus shows one member, a line for each fact.
func (a *asker) peerStatus(ctx context.Context) error {
	answer, p, err := a.peer(ctx, a.name)
	if err != nil || a.forPrograms() {
		return a.resultOr(err, answer, "")
	}
	sessions, err := a.ListSessions(ctx, &controlpb.ListSessionsRequest{MemberId: a.name})
	if err != nil {
		return err
	}
	t, heads := terminal.NewTable("MEMBER", terminal.Clean(p.GetId())), strings.Fields(strings.Replace(peerHeads, "|", "", 1))
	for i, cell := range peerCells(p)[1:] {
		t.Add(terminal.Cell{Text: strings.ToLower(heads[i+1])}, cell)
	}
	add := func(name, text string) { t.Add(row(name, text)...) }
	for _, s := range sessions.GetSessions() {
		silent := ""
		if s.GetSilent() {
			silent = ", UNRESPONSIVE"
		}
		add("session", fmt.Sprintf("%d, TTL %v%s", s.GetId(), time.Duration(s.GetTtlMs())*time.Millisecond, silent))
		for _, wish := range s.GetStands() {
			add("  campaigns for", wishText(wish))
		}
		leads := slices.Sorted(slices.Values(s.GetLeads()))
		if !a.wide() && len(leads) > 10 {
			leads = []string{some(leads)}
		}
		for _, scope := range leads {
			add("  leads", scope)
		}
	}
	return a.table(t)
}

func wishText(w *controlpb.Wish) string {
	var parts []string
	s := w.GetSelector()
	for _, part := range [][2]string{{"kind", s.GetKind()}, {"namespace", s.GetNamespace()}, {"id", s.GetId()}, {"labels", labelsText(s.GetLabels())}} {
		if part[1] != "" {
			parts = append(parts, part[0]+" "+part[1])
		}
	}
	if len(parts) == 0 {
		parts = append(parts, "all scopes")
	}
	if w.GetPriority() != 0 {
		parts = append(parts, fmt.Sprintf("priority %d", w.GetPriority()))
	}
	return strings.Join(parts, ", ")
}

// known asks for the member on the command line, whose name may be mistyped.
func (a *asker) known(ctx context.Context) (*controlpb.Peer, error) {
	_, p, err := a.peer(ctx, a.name)
	switch {
	case !isRefusal(err, core.CodeNotFound):
		return p, err
	case a.force:
		return nil, nil
	}
	return nil, fmt.Errorf("%w; pass --force to continue anyway", err)
}

func (a *asker) cordon(ctx context.Context) error {
	if _, err := a.known(ctx); err != nil {
		return err
	}
	answer, err := a.Cordon(ctx, &controlpb.CordonRequest{RequestId: a.requestID, MemberId: a.name, Why: a.why})
	return a.resultOr(err, answer, "%s is cordoned: it keeps its scopes but is not elected again", a.name)
}

func (a *asker) uncordon(ctx context.Context) error {
	if _, err := a.known(ctx); err != nil {
		return err
	}
	answer, err := a.Uncordon(ctx, &controlpb.UncordonRequest{RequestId: a.requestID, MemberId: a.name, Why: a.why})
	return a.resultOr(err, answer, "%s is eligible again; %s gives it its share of the scopes", a.name, a.hint("mesh", "leaders", "rebalance"))
}

func (a *asker) drain(ctx context.Context) error {
	before, err := a.known(ctx)
	if err != nil {
		return err
	}
	asked, err := a.Cordon(ctx, &controlpb.CordonRequest{RequestId: a.requestID, MemberId: a.name, Drain: true, Why: a.why, Within: a.deadline})
	if err != nil || a.noWait {
		return a.resultOr(err, asked, "%s is being drained; %s shows the progress", a.name, a.hint("mesh", "peers", "status", a.name))
	}
	a.undo = a.hint("mesh", "peers", "uncordon", a.name)
	most := before.GetLeads()
	return a.await(ctx, func(ctx context.Context) error {
		answer, p, err := a.peer(ctx, a.name)
		if isRefusal(err, core.CodeNotFound) { // it left, and nothing is remembered of it
			return a.result(asked, "%s is gone, and leads nothing", a.name)
		}
		if err != nil || answer.GetRevision() < asked.GetRevision() {
			return cmp.Or(err, errPending) // a node that has not seen the drain yet
		}
		most = max(most, p.GetLeads())
		return a.drained(ctx, answer, p, most)
	})
}

// drained says how far the drain of a member is that led most scopes.
func (a *asker) drained(ctx context.Context, answer proto.Message, p *controlpb.Peer, most uint32) error {
	left, stuck := p.GetLeads(), p.GetStuck()
	switch {
	case most == 0:
		return a.result(answer, "%s leads nothing; it stays cordoned until %s", a.name, a.undo)
	case left == 0:
		return a.result(answer, "%s is drained: %s moved in %v; it stays cordoned until %s", a.name, plural(most, "scope"), a.took(), a.undo)
	case !p.GetDraining():
		return fmt.Errorf("another caller ended the drain of %s, which still leads %s; repeat this command to drain it again", a.name, plural(left, "scope"))
	}
	a.progress.Tell("draining %s: %d of %s moved, %d handing over, %d stuck", a.name, most-left, plural(most, "scope"), p.GetHandingOver(), stuck)
	if stuck < left {
		return errPending
	}
	sessions, err := a.ListSessions(ctx, &controlpb.ListSessionsRequest{MemberId: a.name})
	if err != nil {
		return err
	}
	var names []string
	for _, s := range sessions.GetSessions() {
		names = append(names, s.GetLeads()...)
	}
	return fmt.Errorf("%w: no other member can lead %s, so %s remains the leader; start another candidate and the drain will continue, or end the drain with %s",
		errStuck, some(names), a.name, a.undo)
}
