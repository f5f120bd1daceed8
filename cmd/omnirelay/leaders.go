package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/cmd/internal/terminal"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// leaderVerbs are those of `mesh leaders`.
var leaderVerbs = []verb{{
	use: "status", short: "Show each scope's leader, or why it has none",
	long: `Shows each scope's leader, or why it has none. With -o json or yaml, it lists only scopes that have a leader.

--scope takes an id, or a pattern such as 'shard/orders/*', which also marks the shards that are not open yet.
--vacant lists only the scopes that need a leader; its formats and --watch are those of mesh scopes list.

With --watch it shows every event: full screen on a terminal (q quits), and otherwise one line per event. If
its node fails, it resumes on another node. If the missed events are no longer kept, it shows a new snapshot.`,
	example: "  omnirelay mesh leaders status\n  omnirelay mesh leaders status --scope global-control -o json\n" +
		"  omnirelay mesh leaders status --scope 'shard/orders/*' --vacant\n  omnirelay mesh leaders status --watch",
	flags: "scope vacant watch", run: (*asker).leaders,
}, {
	use: "transfer --scope SCOPE --to TARGET", short: "Hand a scope over to another member or process",
	long: `Asks the scope's leader to finish its work and hand over to TARGET, and waits until it has. If --timeout
expires, the request stays pending. Automatic rebalancing does not move the scope away from TARGET again.

` + targetHelp + `

--cancel cancels a pending handover. A leader that has already begun to stop is then elected again, with a new
fencing token, if it is still a candidate. --cancel fails if the leader is an omnirelay run whose command is already
stopping. An eviction, a retirement or a drain's handover cannot be cancelled this way.`,
	example: "  omnirelay mesh leaders transfer --scope global-control --to node-2 --why 'kernel update'\n  omnirelay mesh leaders transfer --scope global-control --cancel",
	roles:   operateRoles, timeout: handOverTimeout, until: "the scope has been handed over",
	flags: "scope! to cancel within no-wait", names: targets, run: (*asker).transfer,
}, {
	use: "resign --scope SCOPE", short: "Ask a scope's leader to resign",
	long: `Asks the scope's leader to finish its work and release the scope, and waits until it has. A successor that a
pending transfer names takes over; otherwise there is an election. The same process is elected again only if no
other candidate is eligible. Automatic rebalancing leaves the scope alone for the next ten minutes.`,
	example: "  omnirelay mesh leaders resign --scope global-control",
	roles:   operateRoles, timeout: handOverTimeout, until: "the scope has been handed over",
	flags: "scope! within no-wait", run: (*asker).move,
}, {
	use: "evict (--scope SCOPE | --member TARGET)", short: "Take scopes from a leader without waiting for it to finish",
	long: `Takes one scope, or all scopes of a member or process, from a leader that does not release them. The leader's lease on
the scope ends as soon as it hears of the eviction. If it does not answer, its session is no longer renewed,
and it loses all of its scopes when its lease expires. An eviction cannot be cancelled.

Work that is still running is stopped only by resources that check fencing tokens. The member can be elected
again once that work has ended; use mesh peers cordon to prevent that.`,
	example: "  omnirelay mesh leaders evict --scope global-control --why 'hangs since noon'\n  omnirelay mesh leaders evict --member billing-7",
	roles:   operateRoles, timeout: handOverTimeout, until: "the scope has been handed over",
	flags: "scope member no-wait", oneOf: []string{"scope", "member"}, names: targets, run: (*asker).evict,
}, {
	use: "rebalance", short: "Even out leaderships with the fewest moves",
	long: `Moves scopes to their preferred members, and from members that lead many scopes to members that lead few.
Each move is a handover. The command prints the moves as it requests them, continues until none is left to
request, and waits for them to finish. It may also move scopes that an operator has transferred.

--rate limits only this command. Nodes also rebalance automatically, unless rebalanceInterval is off.`,
	example: "  omnirelay mesh leaders rebalance --dry-run\n  omnirelay mesh leaders rebalance --rate 30/m --why 'node-4 is new'",
	roles:   operateRoles, timeout: 10 * time.Minute, until: "the scopes are balanced",
	flags: "dry-run rate", run: (*asker).rebalance,
}, ownerVerb, explainVerb, auditVerb}

// leaders shows who leads what, now or as it changes.
func (a *asker) leaders(ctx context.Context) error {
	named := func(a *asker, ctx context.Context) (*list, error) { return a.scopesNamed(ctx, a.scope) }
	if a.filtersLeaders() {
		named = (*asker).filteredScopes
	}
	events := a.newTable("TIME EVENT SCOPE LEADER FENCE REASON | TERM CORRELATION").AtLeast(13, 12, 14, 8)
	switch {
	case a.vacant:
	case a.onScreen():
		return a.board(ctx, func(a *asker, ctx context.Context) (*list, error) {
			l, err := named(a, ctx)
			if undeclared(err) {
				l.foot, err = "waiting for the scope: "+err.Error(), nil
			}
			return l, err
		}, events)
	case a.watch:
		empty := a.scope != "" // until the snapshot shows a leader
		return a.follow(ctx, func(e client.Event) error {
			if empty && e.Reason == core.ReasonSnapshotEnd {
				if _, err := named(a, ctx); undeclared(err) {
					a.note("waiting for the scope: %v", err)
				}
			}
			empty = false
			if a.forPrograms() {
				text, err := json.Marshal(e)
				return errors.Join(err, a.printJSON(text))
			}
			events.Add(a.eventCells(e)...)
			return a.table(events)
		}, a.note)
	case a.forPrograms() && a.filtersLeaders():
		return a.printMatchingLeaders(ctx)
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
				events.Add(a.eventCells(e)...)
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

func (p *printer) eventCells(e client.Event) []terminal.Cell {
	var term, fence any
	if e.Token != nil {
		term, fence = e.Token.Term, e.Token.FenceToken
	}
	return row(p.when(e.OccurredAt, toTheMillisecond), state(e.Kind), cmp.Or(e.Scope, e.Subject), health.Name(e.LeaderID, e.Process), fence,
		p.reason(e.Kind, e.Reason), term, e.CorrelationID)
}

// reason is the reason of an event. It is left out if it only repeats the kind, except with -o wide.
func (p *printer) reason(kind, reason string) string {
	if !p.wide() && strings.HasSuffix(strings.ToLower(kind), reason) {
		return ""
	}
	return reason
}
