package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// With [Scenario.FirstProtocol], the nodes begin as old programs, which write a log with sessions and leaders. An operator then
// installs this release, by the manual or carelessly, and faults strike each step of its first start.

// firstStart is the state of that operator and of those faults.
type firstStart struct {
	rng      *rand.Rand
	atOnce   bool // the operator stops all nodes together, instead of one after another
	injected int
}

// installation is what a replica has to do with the first start.
type installation struct {
	wasNew  bool // it has been given this release, and may have announced that
	stopped bool // the operator keeps the old program from starting
	step    raiseStep
}

// raiseStep tells the steps of a first start apart.
type raiseStep struct {
	term, applied        uint64
	registrar, requested bool
}

const (
	// firstStartFaults is how many steps of the first start a run disturbs at most.
	firstStartFaults = 4
	// installedBefore is how long before the quiet part the last old program is replaced.
	installedBefore = 3 * sec
)

func mixOldRelease(m *mix) {
	m.FirstProtocol, m.Workload.UpgradeEvery = int(transition.OldProtocol), m.between(2*sec, 6*sec)
}

func firstStarts() Scenario {
	s := baseline("first-starts", "this release is installed over an old one, whose nodes may still run, and faults strike its first start")
	s.FirstProtocol, s.Workload.UpgradeEvery = int(transition.OldProtocol), Duration(4*sec)
	s.Duration, s.Quiet, s.SnapshotEntries = Duration(50*sec), Duration(10*sec), 60
	s.Faults = []FaultRate{fault("hand-over", 12*sec, 0, 0), fault("isolate-registrar", 30*sec, 300*ms, 2*sec)}
	return s
}

func (s *Scenario) startsOld() bool { return s.FirstProtocol == int(transition.OldProtocol) }

func (r *replica) old() bool { return r.version < registry.OldestServed }

// outdated reports whether the replica is of this release, and has a registry that it must not serve.
func (r *replica) outdated() bool {
	if r.old() || r.core == nil {
		return false
	}
	g := r.core.Registry()
	return g.ClusterID() != "" && g.RulesVersion() < registry.OldestServed
}

func (l *workload) beginFirstStart() {
	w := l.w
	if !w.scenario.startsOld() || w.scenario.Workload.UpgradeEvery == 0 {
		return
	}
	rng := w.Source("first start")
	l.firstStart = firstStart{rng: rng, atOnce: rng.IntN(3) > 0}
	w.After(max(w.nemesis.left()-installedBefore, 0), func() {
		for _, r := range w.replicas {
			l.install(r)
		}
	})
}

// replaceOld takes the operator's next step, once the old programs have elected leaders.
func (l *workload) replaceOld() {
	w, f := l.w, &l.firstStart
	if w.checks.reference.fence == 0 {
		return
	}
	r := pick(f.rng, w.running()...)
	switch {
	case f.atOnce && !slices.ContainsFunc(w.replicas, func(r *replica) bool { return r.installation.wasNew }):
		l.installOnAll(r)
	case r.installation.stopped || f.atOnce && f.rng.IntN(3) > 0:
	case r.old():
		l.install(r)
	case w.checks.versions.proposed < registry.OldestServed && w.nemesis.left() > installedBefore && f.rng.IntN(2) == 0:
		w.probe("first start rolled back")
		l.restartWith(r, transition.OldProtocol)
	}
}

// installOnAll stops the nodes, installs this release and starts them. One node may be overlooked, be out of reach, or stay stopped.
func (l *workload) installOnAll(odd *replica) {
	switch l.firstStart.rng.IntN(5) {
	case 0:
		l.w.tracef(odd.Name, "is overlooked by the operator")
	case 1:
		l.w.nemesis.isolate(odd, between(sec, 8*sec, l.firstStart.rng))
	case 2, 3:
		l.w.tracef(odd.Name, "is stopped, and not started again")
		odd.installation.stopped = true
		odd.Kill()
	default:
		odd = nil
	}
	for _, r := range l.w.replicas {
		if r != odd {
			l.install(r)
		}
	}
	l.w.healthChanged()
}

// install replaces an old program by this release.
func (l *workload) install(r *replica) {
	if !r.old() {
		return
	}
	if r.installation.stopped {
		l.w.After(0, r.boot)
	}
	r.installation.wasNew, r.installation.stopped = true, false
	l.restartWith(r, registry.ProtocolVersion)
}

// disturbFirstStart may strike a replica that has just made a step towards the raise, at once or a few messages later.
func (l *workload) disturbFirstStart(r *replica) {
	w, n, f := l.w, l.w.nemesis, &l.firstStart
	if f.rng == nil || f.injected >= firstStartFaults || n.over || !r.outdated() {
		return
	}
	step := raiseStep{r.status.RaftTerm, r.status.Applied, r.status.IsRegistrar, w.checks.versions.proposed >= registry.OldestServed}
	oneIn := 40 // a follower makes a step for each entry of an old registrar
	if step.registrar || step.requested {
		oneIn = 4
	}
	if step == r.installation.step {
		return
	}
	if r.installation.step = step; f.rng.IntN(oneIn) != 0 {
		return
	}
	f.injected++
	d := between(300*ms, 4*sec, f.rng)
	strike := pick(f.rng,
		func() { n.crash(r) },
		func() { r.CrashAfter = 1 + f.rng.IntN(6) },
		func() { n.isolate(r, d) },
		func() { n.pause(&r.process, d) },
	)
	w.After(pick(f.rng, 0, time.Duration(f.rng.Int64N(int64(10*ms)))), func() {
		if !n.over {
			w.probe("first start disturbed")
			w.tracef(r.Name, "is struck during its first start")
			n.began.Note(w.Now)
			strike()
			w.healthChanged()
		}
	})
}
