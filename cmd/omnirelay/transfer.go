package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/terminal"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func (a *asker) transfer(ctx context.Context) error {
	switch {
	case a.cancel && a.to != "":
		return errors.New("--to and --cancel: want one of them")
	case a.cancel:
		answer, err := a.CancelTransfer(ctx, &controlpb.CancelTransferRequest{RequestId: a.requestID, Scope: a.scope, Why: a.why})
		return a.resultOr(err, answer, "the request to hand %s over is withdrawn", a.scope)
	case a.to == "":
		return errors.New("--to is missing: it names the member that is to lead the scope; --cancel withdraws a request that stands")
	}
	return a.move(ctx)
}

// current reads a scope, or all, with everything that was acknowledged before.
func (a *asker) current(ctx context.Context, scope string) (*controlpb.ListScopesResponse, error) {
	return a.ListScopes(ctx, &controlpb.ListScopesRequest{Scope: scope, Linearizable: true})
}

// evict takes a scope from its leader, or from a member all that it leads.
func (a *asker) evict(ctx context.Context) error {
	a.deadline = durationpb.New(0)
	if a.member == "" {
		return a.move(ctx)
	}
	answer, err := a.current(ctx, "")
	if err != nil {
		return err
	}
	asked := map[string]int64{} // fences by scope
	for _, s := range answer.GetScopes() {
		if l := s.GetLeader(); l.GetLeaderId() == a.member {
			if _, err := a.Transfer(ctx, &controlpb.TransferRequest{RequestId: fmt.Sprint(a.requestID, ".", len(asked)), Base: answer.GetRevision(),
				Scope: s.GetId(), FenceToken: uint64(l.GetFenceToken()), Why: a.why, Within: a.deadline}); err != nil && !isRefusal(err, core.CodeConflict) {
				return err // in conflict are scopes that moved meanwhile
			}
			asked[s.GetId()] = l.GetFenceToken()
		}
	}
	if len(asked) == 0 {
		return a.result(answer, "%s leads nothing", a.member)
	}
	if a.noWait {
		return a.result(answer, "%s is told to let go of %s", a.member, plural(len(asked), "scope"))
	}
	return a.await(ctx, func(ctx context.Context) error {
		now, err := a.ListScopes(ctx, &controlpb.ListScopesRequest{})
		left := slices.DeleteFunc(now.GetScopes(), func(s *controlpb.Scope) bool {
			return s.GetLeader() == nil || asked[s.GetId()] != s.GetLeader().GetFenceToken()
		})
		if err != nil {
			return err
		}
		if len(left) > 0 {
			return a.pending("%s still leads %s", a.member, plural(len(left), "scope"))
		}
		return a.result(now, "%s let go of %s, or was replaced, after %v", a.member, plural(len(asked), "scope"), a.took())
	})
}

// move asks the leader under the fence that was seen, so that nobody else is asked when the scope moves
// meanwhile.
func (a *asker) move(ctx context.Context) error {
	if a.scope == "" { // all would be read, and the first taken for it
		return errors.New("--scope or --member is empty; want a name")
	}
	answer, err := a.current(ctx, a.scope)
	if err != nil {
		return err
	}
	leader := answer.GetScopes()[0].GetLeader()
	switch {
	case leader == nil:
		return fmt.Errorf("nobody leads %s, so there is nobody to ask; it goes to the first member that stands for it", a.scope)
	case leader.GetLeaderId() == a.to:
		return a.result(answer, "%s leads %s already, in term %d under fence %d", a.to, a.scope, leader.GetTerm(), leader.GetFenceToken())
	}
	a.undo = a.hint("mesh", "leaders", "transfer", "--cancel", "--scope", a.scope)
	asked, err := a.Transfer(ctx, &controlpb.TransferRequest{RequestId: a.requestID, Base: answer.GetRevision(),
		Scope: a.scope, ToMember: a.to, FenceToken: uint64(leader.GetFenceToken()), Why: a.why, Within: a.deadline})
	if isRefusal(err, core.CodeConflict) && a.to != "" {
		return fmt.Errorf("%w; %s", err, a.whyNot(ctx, a.to))
	}
	if err != nil || a.noWait {
		return a.resultOr(err, asked, "%s is asked to hand %s over", leader.GetLeaderId(), a.scope)
	}
	return a.await(ctx, func(ctx context.Context) error { return a.moved(ctx, leader) })
}

// moved looks whether leader has handed over, and says what came of it.
func (a *asker) moved(ctx context.Context, leader *controlpb.LeadershipToken) error {
	answer, err := a.current(ctx, a.scope)
	if err != nil {
		return err
	}
	scope := answer.GetScopes()[0]
	now, before := scope.GetLeader(), leader.GetLeaderId()
	switch {
	case now == nil && a.to != "":
		return fmt.Errorf("%w: %s gave %s up, and nobody leads it: %s; it goes to the first that can", errStuck, before, a.scope, whyVacant(scope))
	case now == nil:
		return a.result(answer, "%s gave %s up after %v; nobody can lead it at the moment", before, a.scope, a.took())
	case now.GetFenceToken() == leader.GetFenceToken() && scope.GetHandOver() == nil:
		return fmt.Errorf("the request was withdrawn, by somebody else or since nobody could take over; %s still leads %s", before, a.scope)
	case now.GetFenceToken() == leader.GetFenceToken() && scope.GetHandOver().GetPreparing():
		return cmp.Or(a.canTakeOver(ctx), a.pending("the next leader of %s prepares, %s leads on", a.scope, before))
	case now.GetFenceToken() == leader.GetFenceToken():
		return cmp.Or(a.canTakeOver(ctx), a.pending("%s is finishing what it does for %s", before, a.scope))
	case a.to != "" && now.GetLeaderId() != a.to:
		return fmt.Errorf("%s is led by %s now, not by %s; %s tells why", a.scope, now.GetLeaderId(), a.to, a.hint("mesh", "leaders", "audit", "--scope", a.scope))
	case now.GetLeaderId() == before:
		return a.result(answer, "%s gave %s up and was elected again, in term %d under fence %d: nobody else can lead it",
			before, a.scope, now.GetTerm(), now.GetFenceToken())
	}
	return a.result(answer, "%s went from %s to %s, in term %d under fence %d, after %v", a.scope,
		before, now.GetLeaderId(), now.GetTerm(), now.GetFenceToken(), a.took())
}

// canTakeOver finds out whether the member that is to lead the scope is still there.
func (a *asker) canTakeOver(ctx context.Context) error {
	if a.to == "" {
		return nil
	}
	_, p, err := a.peer(ctx, a.to)
	why := a.unfit(p)
	if err != nil {
		why = err.Error()
	}
	if noAnswer(err) || why == "" {
		return err
	}
	return fmt.Errorf("%w: %s cannot take %s over: %s; %s takes the request back", errStuck, a.to, a.scope, why, a.undo)
}

// maxRate is the most scopes that one request asks for.
const maxRate = 256

// parseRate reads how many scopes to ask for, in what time.
func parseRate(text string) (count uint32, per time.Duration, err error) {
	number, unit, _ := strings.Cut(text, "/")
	n, err := strconv.ParseUint(number, 10, 32)
	per = map[string]time.Duration{"s": time.Second, "m": time.Minute}[unit]
	if err != nil || n == 0 || n > maxRate || per == 0 {
		return 0, 0, fmt.Errorf("--rate %q: want a number of scopes per second or minute, like 16/s or 30/m, and at most %d", text, maxRate)
	}
	if per == time.Minute { // spread, not sixty seconds of nothing
		return 1, per / time.Duration(n), nil
	}
	return uint32(n), per, nil
}

// rebalance asks for one batch after another, no faster than the rate allows, until nothing is left to ask for.
func (a *asker) rebalance(ctx context.Context) error {
	limit, every, err := parseRate(a.rate)
	if err != nil {
		return err
	}
	t := a.newTable("SCOPE FROM TO FENCE RESULT")
	if a.dryRun {
		return a.plan(ctx, t)
	}
	t.AtLeast(24, 12, 12, 6)
	asked := map[string]uint64{} // fences by scope
	for batch := 1; ; batch++ {
		answer, err := a.Rebalance(ctx, &controlpb.RebalanceRequest{RequestId: fmt.Sprint(a.requestID, ".", batch), Limit: &limit, Why: a.why})
		switch {
		case ctx.Err() != nil:
			err = a.gaveUp(ctx)
		case len(answer.GetMoves()) > 0:
			err = a.showMoves(t, answer, "asked")
		case err == nil && answer.GetRemaining() == 0:
			return a.settle(ctx, asked, answer)
		}
		if err != nil {
			return fmt.Errorf("asked for %s so far: %w", plural(len(asked), "scope"), err)
		}
		for _, m := range answer.GetMoves() {
			if m.GetCode() == "" {
				asked[m.GetScope()] = m.GetFenceToken()
			}
		}
		a.progress.Tell("asked for %s, %d to go", plural(len(asked), "scope"), answer.GetRemaining())
		pause(ctx, every)
	}
}

// plan shows what would move.
func (a *asker) plan(ctx context.Context, t *terminal.Table) error {
	answer, err := a.Rebalance(ctx, &controlpb.RebalanceRequest{DryRun: true, Limit: proto.Uint32(maxRate)})
	if len(answer.GetMoves()) == 0 || a.forPrograms() {
		return a.resultOr(err, answer, "balanced: nothing would move")
	}
	if more := answer.GetRemaining(); more > 0 {
		defer a.note("and %d more", more)
	}
	return a.showMoves(t, answer, "would move")
}

func (a *asker) showMoves(t *terminal.Table, answer *controlpb.RebalanceResponse, asked string) error {
	a.progress.Done()
	if a.forPrograms() {
		return a.print(answer)
	}
	for _, m := range answer.GetMoves() {
		var result any = asked
		if m.GetCode() != "" {
			result = warning("not asked: " + m.GetCode())
		}
		t.Add(row(m.GetScope(), m.GetFromMember(), m.GetToMember(), m.GetFenceToken(), result)...)
	}
	return a.table(t)
}

// settle waits until no scope that was asked for is still to be handed over: each has moved, or was given
// up and nobody else can lead it, or the request was withdrawn, or it was retired.
func (a *asker) settle(ctx context.Context, asked map[string]uint64, last *controlpb.RebalanceResponse) error {
	if len(asked) == 0 {
		return a.result(last, "balanced: nothing had to move")
	}
	return a.await(ctx, func(ctx context.Context) error {
		answer, err := a.current(ctx, "") // a node that lags would show no request
		moved, pending := 0, false
		for _, s := range answer.GetScopes() {
			switch fence, ours := asked[s.GetId()]; {
			case ours && s.GetLeader() != nil && uint64(s.GetLeader().GetFenceToken()) != fence:
				moved++
			case ours && s.GetHandOver() != nil:
				pending = true
			}
		}
		if pending {
			return a.pending("%d of %s moved", moved, plural(len(asked), "scope"))
		}
		return a.resultOr(err, last, "balanced: %d of %s moved", moved, plural(len(asked), "scope"))
	})
}
