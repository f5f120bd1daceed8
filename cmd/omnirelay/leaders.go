package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/terminal"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// leaderVerbs are those of `mesh leaders`.
var leaderVerbs = []verb{{
	use: "status", short: "Show the leader of every scope, or why nobody leads it",
	long: "Shows the leader of every scope, or why nobody leads it. With -o json and yaml only what is led.\n" +
		"With --watch it follows every event and goes on from another node by itself, missing none: on a terminal\n" +
		"as a screen that q leaves, elsewhere as a line for each event.",
	example: "  omnirelay mesh leaders status\n  omnirelay mesh leaders status --scope global-control -o json\n  omnirelay mesh leaders status --watch",
	flags:   "scope watch", run: (*asker).leaders,
}, {
	use: "transfer --scope SCOPE --to MEMBER", short: "Hand a scope to another member",
	long: "Asks the leader of a scope to finish, stop, and hand over to the member that is named, and waits\n" +
		"until that has happened. When the time is up the request stands; --cancel withdraws it.",
	example: "  omnirelay mesh leaders transfer --scope global-control --to node-2 --why 'kernel update'\n  omnirelay mesh leaders transfer --scope global-control --cancel",
	roles:   operateRoles, timeout: handOverTimeout, until: "the scope has been handed over",
	flags: "scope! to cancel within no-wait", names: (*asker).peers, run: (*asker).transfer,
}, {
	use: "resign --scope SCOPE", short: "Have the leader of a scope give it up",
	long: "Asks the leader of a scope to finish, stop, and give it up, and waits until that has happened.\n" +
		"Who leads next is elected; the same member again only if nobody else can.",
	example: "  omnirelay mesh leaders resign --scope global-control",
	roles:   operateRoles, timeout: handOverTimeout, until: "the scope has been handed over",
	flags: "scope! within no-wait", run: (*asker).move,
}, {
	use: "evict (--scope SCOPE | --member MEMBER)", short: "Take a scope from its leader at once, whatever it does",
	long: "Takes a scope, or all scopes of a member, from a leader that does not let go. It stops believing that it\n" +
		"leads as soon as it hears of it. One that does not answer is renewed no more: it loses all that it leads when\n" +
		"its lease has run out. What its work still does, fences refuse. The member may lead again once that has ended.",
	example: "  omnirelay mesh leaders evict --scope global-control --why 'hangs since noon'\n  omnirelay mesh leaders evict --member billing-7",
	roles:   operateRoles, timeout: handOverTimeout, until: "the scope has been handed over",
	flags: "scope member no-wait", oneOf: []string{"scope", "member"}, names: (*asker).peers, run: (*asker).evict,
}, {
	use: "rebalance", short: "Move the fewest scopes that restore balance",
	long: "Moves scopes to the members that they prefer, and from members that lead many to those that lead few:\n" +
		"the fewest that restore balance, each by asking its leader to hand over. Prints the moves as they are\n" +
		"asked for, goes on until the scopes are balanced, and waits for the last of them.",
	example: "  omnirelay mesh leaders rebalance --dry-run\n  omnirelay mesh leaders rebalance --rate 30/m --why 'node-4 is new'",
	roles:   operateRoles, timeout: 10 * time.Minute, until: "the scopes are balanced",
	flags: "dry-run rate", run: (*asker).rebalance,
}, {
	use: "audit", short: "Show who led what when, who asked for it, and why",
	long: "Shows records of the audit trail, newest last: every change of leadership, of members and of nodes, with\n" +
		"who asked for it and why.\n\n" +
		"With --verify each record is hashed anew: one whose content was changed, or that does not follow the one\n" +
		"before it, ends the command with exit code 1. That shows that the records which are printed are\n" +
		"whole and in order; what came before the first of them it does not show.",
	example: "  omnirelay mesh leaders audit --scope global-control --limit 20\n  omnirelay mesh leaders audit --verify",
	flags:   "scope after limit verify", run: (*asker).audit,
}}

// leaders shows who leads what, now or as it changes.
func (a *asker) leaders(ctx context.Context) error {
	named := func(a *asker, ctx context.Context) (*list, error) { return a.scopesNamed(ctx, a.scope) }
	events := a.newTable("TIME EVENT SCOPE LEADER TERM FENCE REASON | CORRELATION").AtLeast(24, 14, 24, 12, 6, 8)
	switch {
	case a.onScreen():
		return a.board(ctx, named, events)
	case a.watch:
		err := a.follow(ctx, func(e client.Event) error {
			if a.forPrograms() {
				text, err := json.Marshal(e)
				return errors.Join(err, a.printJSON(text))
			}
			events.Add(eventCells(e)...)
			return a.table(events)
		}, a.note)
		return a.meant(ctx, err, (&controlpb.LeadershipSubscribeRequest{Scope: a.scope}).ProtoReflect())
	case a.forPrograms():
		answer, err := a.ListLeaders(ctx, &controlpb.ListLeadersRequest{Scope: a.scope})
		return a.resultOr(err, answer, "")
	}
	return lists(named)(a, ctx)
}

// board is a screen with the latest events, and who leads what.
func (a *asker) board(ctx context.Context, leaders look, events *terminal.Table) error {
	if _, err := leaders(a, ctx); err != nil && !noAnswer(err) {
		return unlessInterrupted(ctx, err) // it says more than the stream's refusal would
	}
	var latest atomic.Value
	latest.Store([]string{})
	return together(ctx, func(ctx context.Context) error {
		return a.screen(ctx, leaders, func() []string { return latest.Load().([]string) })
	}, func(ctx context.Context) error {
		return a.follow(ctx, func(e client.Event) error {
			if e.Revision != 0 && e.Kind != core.EventObserved.String() && e.Kind != core.EventSnapshot.String() {
				events.Add(eventCells(e)...)
				events.Keep(6)
				latest.Store(append(events.Lines(a.colours), ""))
			}
			return nil
		}, func(string, ...any) {}) // the list tells when nobody answers
	})
}

// follow shows all events until it is interrupted, or no node has served the stream for the timeout.
func (a *asker) follow(ctx context.Context, show func(client.Event) error, note func(format string, args ...any)) error {
	following, end := context.WithCancelCause(ctx)
	defer end(nil)
	late := time.AfterFunc(a.timeout, func() { end(errTimedOut) })
	defer late.Stop()
	served, why := false, ""
	onNode := func(node string, err error) {
		if err == nil {
			late.Stop()
			served = true
			note("watching %s", node)
			return
		}
		if served {
			late.Reset(a.timeout)
		}
		served, why = false, plain(err)
		if never := a.distrust(why); never != "" {
			end(errors.New(never))
			return
		}
		note("no stream from %s: %s; reconnecting", node, why)
	}
	for e, err := range a.Events(following, client.Watch{Scope: a.scope, OnNode: onNode}) {
		if err == nil {
			err = show(e)
		}
		if err != nil {
			return a.explain(ctx, err)
		}
	}
	switch err := context.Cause(following); {
	case ctx.Err() != nil:
		return nil // an interrupt is how a watch ends
	case errors.Is(err, errTimedOut):
		return fmt.Errorf("%w; no node served the stream for %v: %s", err, a.timeout, why)
	default:
		return err
	}
}

func eventCells(e client.Event) []terminal.Cell {
	var term, fence any
	if e.Token != nil {
		term, fence = e.Token.Term, e.Token.FenceToken
	}
	return row(clock(e.OccurredAt), state(e.Kind), e.Scope, e.LeaderID, term, fence, e.Reason, e.CorrelationID)
}
