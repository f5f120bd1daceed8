package main

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/ci/protocols/recorded"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// driver writes a log from lines in the language of [coretest.Commands]. It panics if a line is invalid.
type driver struct {
	writer
	wall                time.Duration
	maxShards           *uint32 // of each entry
	limits              string  // for the next entry
	requests, decisions uint64
}

func newDriver(name string, protocol uint32) driver {
	// A short memory keeps the state small enough to be hashed often.
	return driver{writer: newWriter(name, protocol), wall: 1000 * time.Hour, limits: `{"Replies":4,"History":1}`}
}

func parseLine(text string) coretest.Line { return coretest.Parse(&testing.T{}, text) }

func (d *driver) parse(format string, args ...any) *logpb.Command {
	l := parseLine(fmt.Sprintf(format, args...))
	build := coretest.Commands[l.Verb]
	if build == nil {
		panic(fmt.Sprintf("unknown command %q", l.Verb))
	}
	return build(l)
}

func (d *driver) do(format string, args ...any) { d.propose(d.parse(format, args...)) }

// propose writes one entry, unless there are no commands.
func (d *driver) propose(commands ...*logpb.Command) {
	if len(commands) == 0 {
		return
	}
	for _, c := range commands {
		if k := c.GetKeeper(); k != nil {
			d.decisions++
			k.Term, k.Number = 1, d.decisions
			continue
		}
		// Ids and bases that repeat compress well. The registry has forgotten an id before it comes again.
		d.requests++
		c.RequestId, c.Base = fmt.Sprint(d.requests%32), d.Registry.Revision()|127+1
		if err := registry.CompleteCommand(c); err != nil {
			panic(err)
		}
	}
	content := &logpb.Entry{WallNs: int64(d.wall), Commands: commands, MaxShards: d.maxShards}
	if err := d.write(recorded.Entry{Term: 1, Limits: d.limits}, content); err != nil {
		panic(fmt.Sprint(d.log.Name, ": ", err))
	}
	d.limits = ""
}

// elections returns the command that fills up to n vacancies, if any are due.
func (d *driver) elections(n int) []*logpb.Command {
	due, _, _ := d.Registry.PlanUnpaced(0, int64(d.wall))
	if d.Registry.Served() {
		due = append(due, d.Registry.PlanBatch(n, int64(d.wall)).Shards...)
	}
	if len(due) == 0 {
		return nil
	}
	return []*logpb.Command{{Kind: &logpb.Command_Elect{Elect: &logpb.Elect{Scopes: due}}}}
}

// moves returns the commands that enforce some deadlines, continue drains and rebalance up to n scopes.
func (d *driver) moves(deadlines, n int) (planned []*logpb.Command) {
	g, now := d.Registry, int64(d.wall)
	for _, late := range g.Overdue(now, deadlines) {
		planned = append(planned, d.parse("insist %s %d", late.Scope, late.Fence))
	}
	moves, _ := g.PlanDrainsAt(0, now)
	if n > 0 {
		plan, _ := g.PlanMovesAt(0, now)
		moves = slices.Concat(g.NextStep(plan, n, now), moves)
	}
	for _, m := range moves {
		planned = append(planned, &logpb.Command{Kind: &logpb.Command_Transfer{Transfer: m}})
	}
	return planned
}

// led returns the leaderships of a session, sorted by scope.
func (d *driver) led(id core.SessionID) (held []*logpb.Leadership) {
	for _, sc := range d.Registry.Scopes() {
		if sc.Leader.Session == id {
			held = append(held, &logpb.Leadership{Scope: sc.Spec.Id, Fence: sc.Fence})
		}
	}
	return held
}
