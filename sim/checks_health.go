package sim

import (
	"cmp"
	"math/bits"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// sampleEvery is how often liveness is checked.
const sampleEvery = 50 * time.Millisecond

// health knows since when each part of the world is untouched by faults. The liveness
// properties presuppose that.
type health struct {
	majorities []majority
	term       term
	// registrarSince is since when that term is untouched.
	registrarSince int64
	// suspects are the scopes that may have no leader, and since which sample they have none (never: since no
	// sample yet). It is nil if elections are not checked.
	suspects map[string]int64
	reach    []uint // by member: see reachOf
	// failedOver is when the registry last replaced a leader that was in trouble, or still had
	// time. The successor may be in trouble, too, and its lease shorter, so the time that it may
	// take starts then.
	failedOver map[string]int64
	// registrar is the replica that opened the latest term. troubled is when a term was last
	// opened that replaced a registrar in trouble: TTLs count from then.
	registrar  core.NodeID
	troubled   int64
	handedOver int64 // when a hand-over of the log was last requested
	stoodStill int64 // until when all replicas last stood still
	overslept  int64 // when the registrar last woke from that clearly later than a follower
	leaving    term  // the term that was to be handed over then
	campaign   dueCampaign
}

// majority is one set of replicas that is large enough to decide: more than half of them, or,
// over an external store, any set.
type majority struct {
	set     uint
	since   int64   // untouched since then; never: it is not untouched now
	members []int64 // by member: since when it is untouched and can reach the whole set
}

// term is one registrar's term, in one incarnation of its process.
type term struct {
	replica     core.NodeID
	incarnation int
	term        uint64
}

func (w *World) healthChanged() {
	if w.Now > 0 && !w.Over {
		w.workersChanged()
		w.driver.healthChanged()
	}
}

// measure updates since when each part is healthy.
func (w *World) measure() {
	h := &w.health
	if h.majorities == nil {
		h.majorities = majoritiesOf(len(w.replicas), len(w.members))
		if w.store == nil {
			h.majorities = majoritiesAmong(len(w.replicas), &w.nodes.log, len(w.members))
		}
	}
	h.reach = h.reach[:0]
	for _, m := range w.members {
		h.reach = append(h.reach, w.reachOf(m))
	}
	for i := range h.majorities {
		w.measureMajority(&h.majorities[i])
	}
	w.measureTerm()
	w.measureRaise()
}

func majoritiesOf(replicas, members int) []majority {
	var all []majority
	for set := uint(1); set < 1<<replicas; set++ {
		all = append(all, majority{set: set, since: never, members: slices.Repeat([]int64{never}, members)})
	}
	return all
}

// majoritiesAmong returns the sets of replicas that can decide: more than half of the voters,
// and, in a joint configuration, more than half of the outgoing ones, too.
func majoritiesAmong(replicas int, log *registry.Members, members int) []majority {
	all := setOf(log.Voters) | setOf(log.Outgoing)
	return slices.DeleteFunc(majoritiesOf(replicas, members), func(m majority) bool {
		return m.set&^all != 0 || !decides(m.set, log)
	})
}

// decides reports whether a set of replicas is large enough for the members of a log.
func decides(set uint, log *registry.Members) bool {
	enough := func(of uint) bool { return of == 0 || 2*bits.OnesCount(set&of) > bits.OnesCount(of) }
	return enough(setOf(log.Voters)) && enough(setOf(log.Outgoing))
}

// decidesForAll reports whether a set is also large enough according to each of its replicas:
// some may not have applied the latest change of the members.
func (w *World) decidesForAll(set uint) bool {
	for i, r := range w.replicas {
		if set&(1<<i) == 0 || r.core == nil {
			continue
		}
		if log := r.core.Members(); !decides(set, &log) {
			return false
		}
	}
	return true
}

func setOf(nodes []core.NodeID) (set uint) {
	for _, n := range nodes {
		set |= 1 << (n - 1)
	}
	return set
}

func (w *World) measureMajority(m *majority) {
	m.since = since(m.since, w.Now, !w.awaitsRaise() && w.untouched(m.set))
	for i, reach := range w.health.reach {
		m.members[i] = since(m.members[i], w.Now, m.since != never && m.set&^reach == 0)
	}
}

// since keeps the start of a period in which holds is true without a break.
func since(had, now int64, holds bool) int64 {
	switch {
	case !holds:
		return never
	case had == never:
		return now
	}
	return had
}

// untouched reports whether a set of replicas, and the links between them, are free of faults.
func (w *World) untouched(set uint) bool {
	if w.countDisks(func(d *disk) bool { return d.damage != nil }) > 0 { // the repair forces a new term
		return false
	}
	if w.network.Storms > 0 || w.store != nil && !w.storeHealthy(set) || w.scenario.Spares > 0 && !w.decidesForAll(set) {
		return false
	}
	for i, a := range w.replicas {
		if set&(1<<i) == 0 {
			continue
		}
		if !a.Up || a.Paused || a.slow > 0 || a.CrashAfter > 0 || a.disk.failNext || a.disk.wiped || a.disk.lostTail || w.tooOld(a) || a.missesSnapshot(set) {
			return false
		}
		for j, b := range w.replicas[:i] {
			if set&(1<<j) != 0 && !w.network.Open(a.at, b.at) {
				return false
			}
		}
	}
	return true
}

// reachOf returns the set of replicas that a member can reach. It is empty if anything else in the world
// keeps the member from leading.
func (w *World) reachOf(m *member) (set uint) {
	if w.exempt(m) {
		return 0
	}
	for i, r := range w.replicas {
		if w.network.Open(m.at, r.at) {
			set |= 1 << i
		}
	}
	return set
}

func termOf(r *replica) term { return term{r.id, r.Incarnation, r.status.RaftTerm} }

// checkHandOver checks whether a registrar is still in the term that it was asked to hand
// over, although nothing prevented it.
func (w *World) checkHandOver() {
	h := &w.health
	if h.leaving.replica == 0 || w.Now-h.handedOver < int64(w.scenario.electionWindow()) {
		return
	}
	r := w.replicas[h.leaving.replica-1]
	alone := w.store == nil && len(w.nodes.log.Voters) == 1
	if !alone && r.Up && r.status.IsRegistrar && termOf(r) == h.leaving && w.majoritySince(r.id) <= h.handedOver {
		w.checks.stable.Kept(w.Now, r.id, time.Duration(h.handedOver))
	}
	h.leaving = term{}
}

// majoritySince is since when a replica is in an untouched majority; never: it is in none.
func (w *World) majoritySince(id core.NodeID) int64 {
	since := never
	for _, m := range w.health.majorities {
		if m.set&(1<<(id-1)) != 0 {
			since = min(since, m.since)
		}
	}
	return since
}

// measureTerm tells the checkers when a healthy term begins and ends.
func (w *World) measureTerm() {
	now := w.healthyTerm()
	if now == w.health.term {
		return
	}
	w.health.term, w.health.registrarSince = now, w.Now
	if w.checks.splitBrain != nil {
		w.checks.splitBrain.Registrar()
	}
	if w.checks.bounded == nil {
		return
	}
	if now.replica == 0 {
		w.checks.bounded.TermEnded(w.Now)
	} else {
		w.checks.bounded.TermBegan(w.Now)
	}
}

// healthyTerm finds the registrar of the newest term, if it is in an untouched majority and
// is not handing the log over. Until a hand-over has succeeded or failed, which takes an
// election timeout, raft accepts no proposals (seed 5836).
func (w *World) healthyTerm() term {
	var best term
	if w.Now-w.health.handedOver < 2*int64(w.scenario.electionTimeout()) {
		return best
	}
	for _, r := range w.replicas {
		if !r.Up || !r.status.IsRegistrar || !r.status.TermOpen || r.status.RaftTerm <= best.term || w.nodes.leaves(r.id) {
			continue
		}
		if w.majoritySince(r.id) != never {
			best = termOf(r)
		}
	}
	return best
}

// termOpened notes whether a fault or a request ended the previous term. If neither did, it
// reports the change.
func (w *World) termOpened(r *replica) {
	h := &w.health
	had := h.registrar
	h.registrar = r.id
	if had != 0 && had != r.id {
		w.probePending("a change of registrar", r.core.Registry())
		if r.status.PendingRequests > 0 {
			w.probe("command pending at a change of registrar")
		}
	}
	well := had != 0 && w.majoritySince(had) < w.Now-int64(w.scenario.electionWindow())
	switch jumped := w.jump.opens(r.status.RaftTerm); {
	case !well || jumped || w.Now-max(h.handedOver, h.overslept) < int64(w.scenario.electionWindow()) || w.nodes.leaves(had):
		h.troubled = w.Now
	case w.checks.stable != nil && had != r.id: // over a store, a registrar may take the log over from itself
		w.checks.stable.Taken(w.Now, had, r.id)
	}
	w.electionsWait(r.core.Registry().Wait())
}

// electionsWait notes that elections wait for the leases from before a jump. Each new term starts that wait again.
func (w *World) electionsWait(wait time.Duration) {
	if e := w.scenario.Epsilon; wait > 0 {
		w.health.troubled = max(w.health.troubled, w.Now+int64(e.Stretch(e.Stretch(wait))))
	}
}

// wellSince is since when the process with the session is untouched and can reach an
// untouched majority; never: it is not, or cannot.
func (w *World) wellSince(id core.SessionID) int64 {
	if m := w.memberWith(id); m != nil {
		return w.memberWellSince(m)
	}
	return never
}

func (w *World) memberWellSince(m *member) int64 {
	well := never
	for i := range w.health.majorities {
		well = min(well, w.health.majorities[i].members[m.index])
	}
	return well
}

// memberWith returns the running member that has the session; nil: none.
func (w *World) memberWith(id core.SessionID) *member {
	if m := w.checks.owners[id]; m != nil && m.Up && m.session == id {
		return m
	}
	return nil
}

// leadsMost reports whether a session that leads so many scopes may not be elected for another.
func (w *World) leadsMost(led int) bool { return led >= cmp.Or(w.scenario.Limits.Leads, core.MaxLeads) }
