package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/ci/protocols/recorded"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

const serviceEntries = 160 // the approximate length of a generated log

// serviceRecorder plays the workers, the registrar and the operator of a sharded service, and records their log.
type serviceRecorder struct {
	*rand.Rand
	driver
	size     int // the most workers
	members  []string
	pauses   []int            // seconds, from which each pause takes one
	troubles []int            // see disturb
	late     []*logpb.Command // planned, but not proposed yet
	shards   []string
	options  []string // from which each worker takes one
	healths  []string // likewise
	workers  map[core.SessionID]recordedWorker
}

type recordedWorker struct{ member, process, options, health string }

// generateService returns a random log. Each seed has only some kinds of trouble, so that those repeat and meet each other.
func generateService(protocol uint32, seed uint64) recorded.Log {
	r := &serviceRecorder{
		Rand: rand.New(rand.NewPCG(seed, uint64(protocol))), driver: newDriver(fmt.Sprint("service/", seed), protocol),
		workers: map[core.SessionID]recordedWorker{},
	}
	r.setUp()
	for len(r.log.Entries) < serviceEntries {
		if len(r.log.Entries) > serviceEntries/3 && r.Registry.RulesVersion() < protocol {
			r.do("activate version=%d", protocol)
		}
		r.disturb()
		for range r.IntN(3) {
			r.tick()
		}
		r.wall += time.Duration(anyOf(r, 0, 0, anyOf(r, r.pauses...))) * time.Second
	}
	return r.log
}

func (r *serviceRecorder) setUp() {
	r.size, r.members = anyOf(r, 2, 3, 4, 5, 7), anyOf(r, []string{"w"}, []string{"w", "w", "v"}, []string{"s", "t", "u", "v", "w"})
	r.pauses = anyOf(r, []int{0}, []int{1, 2, 4}, []int{4, 10, 15, 31}, []int{-2, 1, 2, 4, 8, 10, 15, 30, 58, 65, 65, 250, 890})
	r.troubles = append(r.Perm(30)[:anyOf(r, 4, 8, 30)], 0, 29)
	r.maxShards = anyOf(r, nil, new(uint32(64)), new(uint32(r.IntN(4))))
	r.options = anyOf(r, []string{""}, []string{"prepares=1"}, []string{"labels=zone:a", "labels=zone:b prepares=1"},
		[]string{"", "", "prepares=1", "reports=0", "weight=2", "priority=1", "labels=shard-capacity:4"}, []string{"", "reports=0", "reports=0 prepares=1"},
		[]string{"prepares=1", "prepares=1 priority=1", "weight=4"}, []string{"labels=zone:a", "labels=zone:b", "labels=zone:b priority=1"})
	r.healths = []string{"healthy", "healthy", anyOf(r, "healthy", "slow", "failing"), "slow", "hung", "failing", "flaky"}
	r.healths = anyOf(r, r.healths, r.healths, r.healths[:2], []string{"healthy", anyOf(r, r.healths[3:]...)})
	r.do("bootstrap")
	r.do("activate version=%d", r.protocol-anyOf[uint32](r, 0, 0, 0, 0, 0, 0, 0, 1))
	r.do("open ctl stands=global")
	r.do("declare global-control")
	for _, set := range anyOf(r, "s", "s", "st") {
		first := len(r.shards)
		for i := range anyOf(r, 3, 6, 9, 14, 14, 30) {
			r.shards = append(r.shards, fmt.Sprintf("shard/%c/%02d", set, i))
		}
		r.do("declare %s %s", strings.Join(r.shards[first:], " "), anyOf(r, "", "", "", "", "fast=1", "fast=1", "by=zone spread=1 stable=2s", anyOf(r, "prefer=v", "by=zone zones=a,b stable=5s")))
	}
	for range r.IntN(r.size + 1) {
		r.start(r.newWorker(), "")
	}
}

func anyOf[T any](r *serviceRecorder, among ...T) T { return among[r.IntN(len(among))] }

func (r *serviceRecorder) newWorker() recordedWorker {
	name := anyOf(r, fmt.Sprint("p", r.IntN(12)), fmt.Sprint("p", r.IntN(12)), anyOf(r, "", fmt.Sprint("h", 100+r.IntN(9))))
	return recordedWorker{anyOf(r, r.members...), name, anyOf(r, r.options...), anyOf(r, r.healths...)}
}

func (r *serviceRecorder) start(w recordedWorker, more string) {
	id := r.Registry.NextSession()
	r.workers[id] = w
	c := r.parse("open %s stands=shard reports=1 ttl=3s process=%s %s %s", w.member, w.process, w.options, more)
	open := c.GetOpenSession()
	open.Address = anyOf(r, "a:1", "a:2", "b:1")
	stand := open.Stands[0]
	stand.Selector.Namespace = anyOf(r, "", "", "", "s")
	if r.IntN(4) > 0 {
		r.propose(c)
		return
	}
	open.Stands, stand.Session = nil, uint64(id)
	later := r.parse("read")
	later.Kind = &logpb.Command_Stand{Stand: stand}
	r.propose(c, later)
}

func (r *serviceRecorder) stop(id core.SessionID) {
	c := r.parse("%s %d", anyOf(r, "expire", "close"), id)
	if closing := c.GetCloseSession(); closing != nil {
		closing.Exited = r.Registry.Served() && r.IntN(2) == 0
		closing.Lapsed = !closing.Exited && r.IntN(3) == 0
	}
	r.propose(c)
}

func (r *serviceRecorder) live() []core.SessionID {
	return r.Registry.SessionsAfter(1, core.MaxSessions)
}

func (r *serviceRecorder) disturb() {
	all := r.live()
	if len(all) < 2 {
		r.start(r.newWorker(), "")
		return
	}
	id := anyOf(r, anyOf(r, all...), all[len(all)-1])
	switch w, n := r.workers[id], anyOf(r, r.troubles...); {
	case n < 4 && len(all) < r.size:
		r.start(r.newWorker(), "")
	case n < 5:
		r.stop(id)
	case n < 8:
		r.stop(id)
		r.start(w, "")
	case n < 10: // a restart within the lease
		r.start(anyOf(r, w, w, r.newWorker()), "")
		r.do("note %d", id)
		r.tick()
		r.do("expire %d", id)
	case n < 11:
		r.start(w, fmt.Sprint("replaces=", id))
	case n < 12:
		w.health = anyOf(r, r.healths...)
		r.workers[id] = w
	case n < 14:
		r.outage(all)
	case n < 17:
		r.lapse(anyOf(r, []core.SessionID{id}, []core.SessionID{id}, all))
	case n < 18:
		r.release(id, false)
	default:
		r.operate(id)
	}
}

// lapse lets the leases of some workers run out, up to three times in a row.
func (r *serviceRecorder) lapse(ids []core.SessionID) {
	for range 1 + r.IntN(3) {
		for _, id := range ids {
			r.release(id, true)
		}
		if r.IntN(2) == 0 {
			r.tick()
		}
	}
}

func (r *serviceRecorder) release(id core.SessionID, lapsed bool) {
	if held := r.led(id); len(held) > 0 {
		c := r.parse("resign %d", id)
		c.GetResign().GivenUp, c.GetResign().Lapsed = anyOf(r, held, held[:1]), lapsed
		r.propose(c)
	}
}

// outage silences all workers, which then respond again, resume or restart.
func (r *serviceRecorder) outage(all []core.SessionID) {
	for _, id := range all {
		r.do("note %d", id)
	}
	stopped := anyOf(r, 0, 1, len(all))
	for _, id := range all[:stopped] {
		r.stop(id)
	}
	resumes := r.IntN(2) == 0
	for i, id := range all {
		switch {
		case resumes:
			r.start(r.workers[id], fmt.Sprint("outage=1 replaces=", id))
		case i < stopped:
			r.start(anyOf(r, r.workers[id], r.newWorker()), "")
		default:
			r.do("cancel %d", id)
		}
		if r.IntN(3) == 0 {
			r.tick()
		}
	}
}

// operate sends a command about a worker or some shards, and undoes it a little later.
func (r *serviceRecorder) operate(id core.SessionID) {
	w, first := r.workers[id], r.IntN(len(r.shards))
	fill := strings.NewReplacer("N", fmt.Sprint(id), "W", w.member+" process="+w.process, "S", r.shards[first],
		"M", strings.Join(r.shards[first:min(first+12, len(r.shards))], " "), "T", anyOf(r, "", "", "within=2s", "within=0s"))
	line, undo, _ := strings.Cut(fill.Replace(anyOf(r,
		"cordon W drain=1 T; uncordon W", "cordon W drain=1 T; uncordon W", "withdraw N kind=shard drain=1; close N",
		"assign M to=W leading=global-control fence=1; assign M leading=global-control fence=1", "assign M to=W T leading=global-control fence=1; read",
		"transfer S T; cancel-transfer S", "transfer S to=W; cancel-transfer S", "cordon-scopes M; uncordon-scopes M",
		"retire S T; declare S", "cordon W; uncordon W", "transfer S to=W T; read", "note N; cancel N", "stand N scope=S; withdraw N scope=S",
	)), ";")
	r.do("%s", line)
	for range r.IntN(4) {
		r.tick()
	}
	if r.IntN(2) == 0 {
		r.disturb()
	}
	r.do("%s", undo)
}

// tick lets a little time pass, in which the registrar plans and the workers answer.
func (r *serviceRecorder) tick() {
	r.wall += time.Duration(anyOf(r, 250, 500, 1000, 1000, 2000)) * time.Millisecond
	r.propose(r.elections(anyOf(r, 3, 64, 64))...)
	planned := append(r.late, r.moves(2, anyOf(r, 0, 3, 12))...)
	if r.Registry.UnmetAssignments() > 0 {
		planned = append(planned, r.parse("follow %s", strings.Join(r.shards, " ")))
	}
	if r.late = nil; r.IntN(6) == 0 {
		r.late, planned = planned, nil
	}
	r.propose(planned...)
	for _, id := range r.live() {
		if s, _ := r.Registry.Session(id); !s.Noted && (r.workers[id].health != "slow" || r.IntN(4) == 0) {
			r.answer(id)
		}
	}
}

func (r *serviceRecorder) answer(id core.SessionID) {
	c, health := r.parse("resign %d", id), r.workers[id].health
	a := c.GetResign()
	for _, sc := range r.Registry.Scopes() {
		held := &logpb.Leadership{Scope: sc.Spec.Id, Fence: sc.Fence}
		leads, prepares := sc.Leader.Session == id, sc.Successor == id && sc.Ask.Preparing
		switch fails := health == "failing" || health == "flaky" && r.IntN(4) == 0; {
		case leads && sc.Ask != nil && !sc.Ask.Preparing, leads && sc.Opening && fails:
			a.GivenUp = append(a.GivenUp, held)
			if fails && r.IntN(2) == 0 {
				a.Rests = append(a.Rests, held.Scope)
			}
		case health == "hung":
		case leads && sc.Opening:
			a.Opened = append(a.Opened, held)
		case prepares && fails:
			a.Rests = append(a.Rests, held.Scope)
		case prepares, slices.Contains(sc.Rests, uint64(id)):
			a.Ready = append(a.Ready, held.Scope)
		}
	}
	if len(a.GivenUp)+len(a.Opened)+len(a.Rests)+len(a.Ready) == 0 {
		return
	}
	if r.IntN(20) == 0 && len(r.log.Entries) < serviceEntries { // the answer arrives late
		r.disturb()
	}
	r.propose(c)
}
