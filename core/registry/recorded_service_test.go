package registry

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

// serviceRecorder plays the workers, the registrar and the operator of a sharded service, and records their log.
type serviceRecorder struct {
	*rand.Rand
	registryStory
	t       *testing.T
	log     recordedLog
	wall    time.Duration
	shards  []string
	options []string // from which each worker takes one
	healths []string // likewise
	workers map[core.SessionID]recordedWorker
}

type recordedWorker struct{ member, process, options, health string }

func recordService(t *testing.T, protocol uint32, seed uint64) recordedLog {
	r := &serviceRecorder{
		Rand: rand.New(rand.NewPCG(seed, uint64(protocol))), registryStory: registryStory{g: withShortMemory(New(0)), term: 1},
		t: t, wall: 1000 * time.Hour, workers: map[core.SessionID]recordedWorker{},
	}
	r.options = anyOf(r, []string{""}, []string{"prepares=1"}, []string{"labels=zone:a", "labels=zone:b prepares=1"},
		[]string{"", "", "prepares=1", "reports=0", "weight=2", "priority=1", "labels=shard-capacity:9"})
	r.healths = []string{"healthy", "healthy", anyOf(r, "healthy", "slow", "failing"), "slow", "hung", "failing", "flaky"}
	r.do("bootstrap")
	r.do("activate version=%d", anyOf(r, protocol, protocol, protocol, protocol-1))
	r.do("open ctl stands=global")
	r.do("declare global-control")
	for _, set := range anyOf(r, "s", "st") {
		first := len(r.shards)
		for i := range anyOf(r, 6, 14, 24, 40) {
			r.shards = append(r.shards, fmt.Sprintf("shard/%c/%02d", set, i))
		}
		r.do("declare %s %s", strings.Join(r.shards[first:], " "), anyOf(r, "", "", "", "", "fast=1", "fast=1", "by=zone spread=1 stable=2s"))
	}
	for len(r.log.Entries) < 500 {
		if len(r.log.Entries) > 100 && r.g.RulesVersion() < protocol {
			r.do("activate version=%d", protocol)
		}
		r.disturb()
		for range r.IntN(4) {
			r.tick()
		}
		r.wall += time.Duration(anyOf(r, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 4, 8, 10, 15, 30, 58, 65, anyOf(r, -2, -2, 250, 890))) * time.Second
	}
	return r.log
}

func anyOf[T any](r *serviceRecorder, among ...T) T { return among[r.IntN(len(among))] }

func (r *serviceRecorder) parse(format string, args ...any) *logpb.Command {
	r.requests %= 4 * hashEvery // ids that repeat compress well, and the registry has forgotten them by then
	return r.command(coretest.Parse(r.t, fmt.Sprintf(format, args...)))
}

func (r *serviceRecorder) do(format string, args ...any) { r.propose(r.parse(format, args...)) }

func (r *serviceRecorder) propose(commands ...*logpb.Command) {
	entry := &logpb.Entry{WallNs: int64(r.wall)}
	for _, c := range commands {
		if c = r.g.Compatible(c); checkProposed(c) == nil && r.g.Gate(c) == nil {
			c.CorrelationId = ""
			entry.Commands = append(entry.Commands, c)
		}
	}
	if len(entry.Commands) == 0 {
		return
	}
	payload := coretest.MustMarshal(r.t, entry)
	coretest.Must(r.g.Apply(r.g.Revision()+1, 1, payload))
	if r.log.Entries = append(r.log.Entries, payload); len(r.log.Entries)%hashEvery == 0 {
		r.log.Hashes = append(r.log.Hashes, shortHash(r.g))
	}
}

func (r *serviceRecorder) newWorker() recordedWorker {
	name := anyOf(r, fmt.Sprint("p", r.IntN(12)), fmt.Sprint("p", r.IntN(12)), anyOf(r, "", fmt.Sprint("h", 100+r.IntN(9))))
	return recordedWorker{anyOf(r, "w", "w", "w", "v"), name, anyOf(r, r.options...), anyOf(r, r.healths...)}
}

func (r *serviceRecorder) start(w recordedWorker, more string) {
	id := r.g.NextSession()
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
		closing.Exited = r.IntN(2) == 0
	}
	r.propose(c)
}

func (r *serviceRecorder) live() []core.SessionID { return r.g.SessionsAfter(1, core.MaxSessions) }

func (r *serviceRecorder) disturb() {
	all := r.live()
	if len(all) < 2 {
		r.start(r.newWorker(), "")
		return
	}
	id := anyOf(r, anyOf(r, all...), all[len(all)-1])
	switch w, n := r.workers[id], r.IntN(24); {
	case n < 4 && len(all) < 5:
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
	default:
		r.operate(id)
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
		"M", strings.Join(r.shards[first:min(first+12, len(r.shards))], " "), "T", anyOf(r, "", "", "within=2s"))
	line, undo, _ := strings.Cut(fill.Replace(anyOf(r,
		"cordon W drain=1 T; uncordon W", "cordon W drain=1 T; uncordon W", "withdraw N kind=shard drain=1; close N",
		"assign M to=W leading=global-control fence=1; assign M leading=global-control fence=1", "assign M to=W T; assign M",
		"transfer S T; cancel-transfer S", "transfer S to=W; cancel-transfer S", "cordon-scopes M; uncordon-scopes M",
		"note N; cancel N", "stand N scope=S; withdraw N scope=S",
	)), ";")
	r.do("%s", line)
	for range r.IntN(5) {
		r.tick()
	}
	if r.IntN(3) == 0 {
		r.disturb()
	}
	r.do("%s", undo)
}

// tick lets a little time pass, in which the registrar plans and the workers answer.
func (r *serviceRecorder) tick() {
	r.wall += time.Duration(anyOf(r, 250, 500, 1000, 1000, 2000)) * time.Millisecond
	now := int64(r.wall)
	if due, _, _ := r.g.PlanElectionsAt(0, now); len(due) > 0 {
		c := r.parse("read")
		c.Kind = &logpb.Command_Elect{Elect: &logpb.Elect{Scopes: due}}
		r.propose(c)
	}
	var planned []*logpb.Command
	for _, late := range r.g.Overdue(now, 2) {
		planned = append(planned, r.parse("insist %s %d", late.Scope, late.Fence))
	}
	if r.g.UnmetAssignments() > 0 {
		planned = append(planned, r.parse("follow %s", strings.Join(r.shards, " ")))
	}
	moves, _ := r.g.PlanMovesAt(0, now)
	drains, _ := r.g.PlanDrainsAt(0, now)
	for _, m := range append(r.g.NextStep(moves, anyOf(r, 0, 3), now), drains...) {
		c := r.parse("read")
		c.Kind = &logpb.Command_Transfer{Transfer: m}
		planned = append(planned, c)
	}
	r.propose(planned...)
	for _, id := range r.live() {
		if s, _ := r.g.Session(id); !s.Noted && (r.workers[id].health != "slow" || r.IntN(4) == 0) {
			r.answer(id)
		}
	}
}

func (r *serviceRecorder) answer(id core.SessionID) {
	c, health := r.parse("resign %d", id), r.workers[id].health
	a := c.GetResign()
	for _, sc := range r.g.Scopes() {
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
	if r.IntN(20) == 0 { // the answer arrives late
		r.disturb()
		c.Base = r.g.Revision()
	}
	r.propose(c)
}
