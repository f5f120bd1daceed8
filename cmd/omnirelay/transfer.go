package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/terminal"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// transferCommand is `mesh leaders transfer`, `resign` and `evict`: the leader of a scope is asked to
// hand it over.
type transferCommand struct {
	change
	scope  string
	member string // evict: instead of a scope
	to     string // empty: to whom the election rule says
	cancel bool
}

// handOverTimeout bounds the wait for a leader that was asked.
const handOverTimeout = 30 * time.Second

func newTransferCommand() *cobra.Command {
	c := &transferCommand{}
	cmd := c.command(&cobra.Command{
		Use:   "transfer --scope SCOPE --to MEMBER",
		Short: "Hand a scope to another member",
		Long: "Asks the leader of a scope to finish, stop, and hand over to the member that is named, and waits\n" +
			"until that has happened. When the time is up the request stands; --cancel withdraws it.",
		Example: "  omnirelay mesh leaders transfer --scope global-control --to node-2 --why 'kernel update'\n  omnirelay mesh leaders transfer --scope global-control --cancel",
	}, func(ctx context.Context) error {
		switch {
		case c.cancel:
			return c.withdraw(ctx)
		case c.to == "":
			return errors.New("--to is missing: it names the member that is to lead the scope; --cancel withdraws a request that stands")
		}
		return c.move(ctx)
	})
	cmd.Flags().StringVar(&c.to, "to", "", "the member that is to lead it")
	cmd.Flags().BoolVar(&c.cancel, "cancel", false, "withdraw a request that stands instead")
	cmd.MarkFlagsMutuallyExclusive("to", "cancel")
	complete(cmd, "to", c.offer(c.peers, 1))
	return c.bounded(cmd)
}

func newResignCommand() *cobra.Command {
	c := &transferCommand{}
	return c.bounded(c.command(&cobra.Command{
		Use:   "resign --scope SCOPE",
		Short: "Have the leader of a scope give it up",
		Long: "Asks the leader of a scope to finish, stop, and give it up, and waits until that has happened.\n" +
			"Who leads next is elected; the same member again only if nobody else can.",
		Example: "  omnirelay mesh leaders resign --scope global-control",
	}, c.move))
}

func newEvictCommand() *cobra.Command {
	c := &transferCommand{}
	c.within = func() *durationpb.Duration { return durationpb.New(0) }
	cmd := c.command(&cobra.Command{
		Use:   "evict (--scope SCOPE | --member MEMBER)",
		Short: "Take a scope from its leader at once, whatever it does",
		Long: "Takes a scope, or all scopes of a member, from a leader that does not let go. It stops believing that it\n" +
			"leads as soon as it hears of it. One that does not answer is renewed no more: it loses all that it leads when\n" +
			"its lease has run out. What its work still does, fences refuse. The member may lead again once that has ended.",
		Example: "  omnirelay mesh leaders evict --scope global-control --why 'hangs since noon'\n  omnirelay mesh leaders evict --member billing-7",
	}, func(ctx context.Context) error {
		if c.member == "" {
			return c.move(ctx)
		}
		return c.evict(ctx)
	})
	cmd.Flags().StringVar(&c.member, "member", "", "the member that is to lead nothing")
	cmd.Flag("scope").Annotations = nil // either will do
	cmd.MarkFlagsOneRequired("scope", "member")
	cmd.MarkFlagsMutuallyExclusive("scope", "member")
	complete(cmd, "member", c.offer(c.peers, 1))
	return cmd
}

// evict takes from a member all that it leads.
func (c *transferCommand) evict(ctx context.Context) error {
	answer, err := c.ListScopes(ctx, &controlpb.ListScopesRequest{Linearizable: true})
	if err != nil {
		return err
	}
	asked := map[string]int64{} // fences by scope
	for _, s := range answer.GetScopes() {
		if l := s.GetLeader(); l.GetLeaderId() == c.member {
			if _, err := c.Transfer(ctx, &controlpb.TransferRequest{RequestId: fmt.Sprint(c.requestID, ".", len(asked)), Base: answer.GetRevision(),
				Scope: s.GetId(), FenceToken: uint64(l.GetFenceToken()), Why: c.why, Within: c.within()}); err != nil && client.Reason(err) != string(core.CodeConflict) {
				return err // in conflict are scopes that moved meanwhile
			}
			asked[s.GetId()] = l.GetFenceToken()
		}
	}
	if len(asked) == 0 {
		return c.result(answer, "%s leads nothing", c.member)
	}
	if !c.waits() {
		return c.result(answer, "%s is told to let go of %s", c.member, plural(len(asked), "scope"))
	}
	return c.await(ctx, func(ctx context.Context) (bool, error) {
		now, err := c.ListScopes(ctx, &controlpb.ListScopesRequest{})
		left := slices.DeleteFunc(now.GetScopes(), func(s *controlpb.Scope) bool {
			return s.GetLeader() == nil || asked[s.GetId()] != s.GetLeader().GetFenceToken()
		})
		if err != nil || len(left) > 0 {
			c.progress.Tell("%s still leads %s", c.member, plural(len(left), "scope"))
			return false, err
		}
		return true, c.result(now, "%s let go of %s, or was replaced, after %v", c.member, plural(len(asked), "scope"), c.took())
	})
}

func (c *transferCommand) command(cmd *cobra.Command, run func(ctx context.Context) error) *cobra.Command {
	cmd.Args = cobra.NoArgs
	c.changes(cmd, operateRoles, handOverTimeout, "the scope has been handed over", func(ctx context.Context, _ []string) error {
		return c.meant(ctx, run(ctx), c.scope, c.scopes, "mesh", "scopes", "list")
	})
	cmd.Flags().StringVar(&c.scope, "scope", "", "the scope")
	_ = cmd.MarkFlagRequired("scope") // it is there
	complete(cmd, "scope", c.offer(c.scopes, 1))
	return cmd
}

// look reads the scope, with everything that was acknowledged before.
func (c *transferCommand) look(ctx context.Context) (*controlpb.ListScopesResponse, *controlpb.Scope, error) {
	answer, err := c.ListScopes(ctx, &controlpb.ListScopesRequest{Scope: c.scope, Linearizable: true})
	if err != nil {
		return nil, nil, err
	}
	return answer, answer.GetScopes()[0], nil
}

// move asks the leader under the fence that was seen, so that nobody else is asked when the scope moves
// meanwhile.
func (c *transferCommand) move(ctx context.Context) error {
	answer, scope, err := c.look(ctx)
	if err != nil {
		return err
	}
	leader := scope.GetLeader()
	switch {
	case leader == nil:
		return fmt.Errorf("nobody leads %s, so there is nobody to ask; it goes to the first member that stands for it", c.scope)
	case leader.GetLeaderId() == c.to:
		return c.result(answer, "%s leads %s already, in term %d under fence %d", c.to, c.scope, leader.GetTerm(), leader.GetFenceToken())
	}
	c.undo = c.hint("mesh", "leaders", "transfer", "--cancel", "--scope", c.scope)
	asked, err := c.Transfer(ctx, &controlpb.TransferRequest{RequestId: c.requestID, Base: answer.GetRevision(),
		Scope: c.scope, ToMember: c.to, FenceToken: uint64(leader.GetFenceToken()), Why: c.why, Within: c.within()})
	if client.Reason(err) == string(core.CodeConflict) && c.to != "" {
		return fmt.Errorf("%w; %s", err, c.whyNot(ctx, c.to))
	}
	if err != nil {
		return err
	}
	if !c.waits() {
		return c.result(asked, "%s is asked to hand %s over", leader.GetLeaderId(), c.scope)
	}
	return c.await(ctx, func(ctx context.Context) (bool, error) {
		answer, scope, err := c.look(ctx)
		if err != nil {
			return false, err
		}
		return c.moved(ctx, answer, scope, leader)
	})
}

// moved reports whether it is over, and how.
func (c *transferCommand) moved(ctx context.Context, answer *controlpb.ListScopesResponse, scope *controlpb.Scope, leader *controlpb.LeadershipToken) (bool, error) {
	now, before := scope.GetLeader(), leader.GetLeaderId()
	switch {
	case now == nil && c.to != "":
		return false, fmt.Errorf("%w: %s gave %s up, and nobody leads it: %s; it goes to the first that can", errStuck, before, c.scope, whyVacant(scope))
	case now == nil:
		return true, c.result(answer, "%s gave %s up after %v; nobody can lead it at the moment", before, c.scope, c.took())
	case now.GetFenceToken() == leader.GetFenceToken() && scope.GetHandOver() == nil:
		return true, fmt.Errorf("the request was withdrawn, by somebody else or since nobody could take over; %s still leads %s", before, c.scope)
	case now.GetFenceToken() == leader.GetFenceToken():
		if scope.GetHandOver().GetPreparing() {
			c.progress.Tell("the next leader of %s prepares, %s leads on", c.scope, before)
		} else {
			c.progress.Tell("%s is finishing what it does for %s", before, c.scope)
		}
		return false, c.canTakeOver(ctx)
	case c.to != "" && now.GetLeaderId() != c.to:
		return true, fmt.Errorf("%s is led by %s now, not by %s; %s tells why", c.scope, now.GetLeaderId(), c.to, c.hint("mesh", "leaders", "audit", "--scope", c.scope))
	case now.GetLeaderId() == before:
		return true, c.result(answer, "%s gave %s up and was elected again, in term %d under fence %d: nobody else can lead it",
			before, c.scope, now.GetTerm(), now.GetFenceToken())
	}
	return true, c.result(answer, "%s went from %s to %s, in term %d under fence %d, after %v", c.scope,
		before, now.GetLeaderId(), now.GetTerm(), now.GetFenceToken(), c.took())
}

// canTakeOver finds out whether the member that is to lead the scope is still there.
func (c *transferCommand) canTakeOver(ctx context.Context) error {
	if c.to == "" {
		return nil
	}
	_, p, err := c.peer(ctx, c.to)
	why := c.unfit(p)
	if err != nil {
		why = err.Error()
	}
	if noAnswer(err) || why == "" {
		return err
	}
	return fmt.Errorf("%w: %s cannot take %s over: %s; %s takes the request back", errStuck, c.to, c.scope, why, c.undo)
}

// withdraw takes a request back.
func (c *transferCommand) withdraw(ctx context.Context) error {
	answer, err := c.CancelTransfer(ctx, &controlpb.CancelTransferRequest{RequestId: c.requestID, Scope: c.scope, Why: c.why})
	if err != nil {
		return err
	}
	return c.result(answer, "the request to hand %s over is withdrawn", c.scope)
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
	return uint32(n), per, nil
}

// rebalanceCommand is `mesh leaders rebalance`.
type rebalanceCommand struct {
	change
	dryRun bool
	rate   string

	asked map[string]uint64 // scopes that were asked for, and under which fence
	moved int
}

func newRebalanceCommand() *cobra.Command {
	c := &rebalanceCommand{asked: map[string]uint64{}}
	cmd := c.changes(&cobra.Command{
		Use:   "rebalance",
		Short: "Move the fewest scopes that restore balance",
		Long: "Moves scopes to the members that they prefer, and from members that lead many to those that lead few:\n" +
			"the fewest that restore balance, each by asking its leader to hand over. Prints the moves as they are\n" +
			"asked for, goes on until the scopes are balanced, and waits for the last of them.",
		Example: "  omnirelay mesh leaders rebalance --dry-run\n  omnirelay mesh leaders rebalance --rate 30/m --why 'node-4 is new'",
		Args:    cobra.NoArgs,
	}, operateRoles, 10*time.Minute, "", func(ctx context.Context, _ []string) error {
		if c.dryRun {
			return c.plan(ctx)
		}
		answer, err := c.run(ctx)
		c.progress.Done()
		if err != nil && len(c.asked) > 0 {
			return fmt.Errorf("asked for %s so far: %w", plural(len(c.asked), "scope"), err)
		}
		if err != nil {
			return err
		}
		return c.settle(ctx, answer)
	})
	cmd.Flag("timeout").Usage = "the longest wait until the scopes are balanced"
	cmd.Flags().BoolVar(&c.dryRun, "dry-run", false, "only show what would move")
	cmd.Flags().StringVar(&c.rate, "rate", "16/s", "ask for at most so many scopes per second or minute, like 16/s or 30/m")
	return cmd
}

func newMoveTable() *terminal.Table {
	return terminal.NewTable("SCOPE", "FROM", "TO", "FENCE", "RESULT")
}

func addMoves(t *terminal.Table, moves []*controlpb.Move, asked string) {
	for _, m := range moves {
		result := terminal.Cell{Text: asked}
		if m.GetCode() != "" {
			result = terminal.Cell{Text: "not asked: " + m.GetCode(), Style: terminal.Yellow}
		}
		t.Add(append(terminal.Text(m.GetScope(), m.GetFromMember(), m.GetToMember(), number(m.GetFenceToken())), result)...)
	}
}

// plan shows what would move.
func (c *rebalanceCommand) plan(ctx context.Context) error {
	limit := uint32(maxRate)
	answer, err := c.Rebalance(ctx, &controlpb.RebalanceRequest{DryRun: true, Limit: &limit})
	if err != nil || c.forPrograms() || len(answer.GetMoves()) == 0 {
		return c.resultOr(err, answer, "balanced: nothing would move")
	}
	t := newMoveTable()
	addMoves(t, answer.GetMoves(), "would move")
	if more := answer.GetRemaining(); more > 0 {
		defer c.note("and %d more", more)
	}
	return c.table(t)
}

// run asks for one batch after another, no faster than the rate allows, until nothing is left to ask
// for, and returns the last answer.
func (c *rebalanceCommand) run(ctx context.Context) (*controlpb.RebalanceResponse, error) {
	limit, every, err := parseRate(c.rate)
	if err != nil {
		return nil, err
	}
	if every == time.Minute { // spread, not sixty seconds of nothing
		limit, every = 1, time.Minute/time.Duration(limit)
	}
	t := newMoveTable().AtLeast(24, 12, 12, 6)
	for batch := 1; ; batch++ {
		answer, err := c.Rebalance(ctx, &controlpb.RebalanceRequest{RequestId: fmt.Sprintf("%s.%d", c.requestID, batch), Limit: &limit, Why: c.why})
		if ctx.Err() != nil {
			return nil, c.gaveUp(ctx)
		}
		if err != nil || len(answer.GetMoves()) == 0 && answer.GetRemaining() == 0 {
			return answer, err
		}
		if err := c.take(t, answer); err != nil {
			return nil, err
		}
		c.progress.Tell("asked for %s, %d to go", plural(len(c.asked), "scope"), answer.GetRemaining())
		pause(ctx, every)
	}
}

// take shows a batch.
func (c *rebalanceCommand) take(t *terminal.Table, answer *controlpb.RebalanceResponse) error {
	for _, m := range answer.GetMoves() {
		if m.GetCode() == "" {
			c.asked[m.GetScope()] = m.GetFenceToken()
		}
	}
	if len(answer.GetMoves()) == 0 {
		return nil
	}
	c.progress.Done()
	if c.forPrograms() {
		return c.print(answer)
	}
	addMoves(t, answer.GetMoves(), "asked")
	return c.table(t)
}

// settle waits until no scope that was asked for is still to be handed over.
func (c *rebalanceCommand) settle(ctx context.Context, last *controlpb.RebalanceResponse) error {
	total := len(c.asked)
	if total == 0 {
		return c.result(last, "balanced: nothing had to move")
	}
	return c.await(ctx, func(ctx context.Context) (bool, error) {
		answer, err := c.ListScopes(ctx, &controlpb.ListScopesRequest{Linearizable: true}) // a node that lags would show no request
		if err != nil {
			return false, err
		}
		c.count(answer.GetScopes())
		if len(c.asked) > 0 {
			c.progress.Tell("%d of %s moved", c.moved, plural(total, "scope"))
			return false, nil
		}
		return true, c.result(last, "balanced: %d of %s moved", c.moved, plural(total, "scope"))
	})
}

// count forgets the scopes that are not to be handed over any more: they have moved, their leader gave
// them up and nobody else can lead them, the request was withdrawn, or they were retired.
func (c *rebalanceCommand) count(scopes []*controlpb.Scope) {
	pending := map[string]uint64{}
	for _, s := range scopes {
		fence, asked := c.asked[s.GetId()]
		switch {
		case !asked:
		case s.GetLeader() != nil && uint64(s.GetLeader().GetFenceToken()) != fence:
			c.moved++
		case s.GetHandOver() != nil:
			pending[s.GetId()] = fence
		}
	}
	c.asked = pending
}
