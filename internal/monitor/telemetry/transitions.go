package telemetry

import (
	"cmp"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/monitor/backupjob"
)

// recordKind is what every record of one kind needs, looked up once.
type recordKind struct {
	level   slog.Level
	message string
	count   prometheus.Counter
	// transitions are by kind of scope, where it begins or ends a leadership. A user's own kinds
	// count as custom, so that the number of series stays bounded.
	transitions map[string]prometheus.Counter
}

func (m *Metrics) countRecords() {
	transitions := m.counters("transitions_total", "Leaderships that began or ended. User-defined kinds count as custom.", label{name: "scope_kind"}, label{name: "transition"})
	records := m.counters("records_total", "Audit records committed.", label{name: "kind"})
	m.records = map[core.EventKind]*recordKind{0: {message: "record of an unknown kind", count: records.WithLabelValues("other")}}
	for kind := core.EventElected; kind <= core.EventScopeUncordoned; kind++ {
		if kind == core.EventRenewed { // never in the log
			continue
		}
		name := strings.ToLower(kind.String())
		k := &recordKind{message: strings.ReplaceAll(name, "_", " "), count: records.WithLabelValues(name)}
		if kind < core.EventSplitBrain {
			k.message = "leadership " + k.message
		}
		if kind == core.EventElected || kind.EndsLeadership() {
			k.transitions = map[string]prometheus.Counter{}
			for _, scope := range []string{core.KindGlobal, core.KindShard, core.KindCustom} {
				k.transitions[scope] = transitions.WithLabelValues(scope, name)
			}
		}
		m.records[kind] = k
	}
	m.records[core.EventExpired].level = slog.LevelWarn
}

// history is what the records told so far of each scope.
type history struct {
	mu        sync.Mutex
	seq       uint64 // of the last record; 0: none
	scopes    map[string]*past
	vacancies []vacancy          // oldest first; some are over
	idle      map[string]vacancy // vacancies that were found to be idle, and so are not timed
	wanted    map[string]bool    // some vacant scopes that are not idle; while there are no others, no idle scope needs a look
	complete  bool               // scopes holds all vacancies that there were after so many installs of snapshots
	installs  uint64
	ttls      map[uint64]time.Duration // by session, as of then, because a snapshot has no records of elections
	delayed   []vacancy                // older than maxElectionWindow, but still excused
	starting  []vacancy                // planned vacancies within startGrace, oldest first; a cold start has too many to read at every tick
	waiting   bool                     // elections wait after a restore or fence jump
	replay    replay
	names     map[nameBudget]*rate.Limiter // see mayName
	unnamed   unnamed                      // breaches that the current call of Observe has not named
	takers    map[uint64]string            // by fence: the holderIdentity for an election that the next call of Observe logs
}

// past is what the records told of one scope.
type past struct {
	led          bool
	fence        uint64
	vacantAt     time.Time     // when it was first seen to be vacant; zero: it is not
	vacantNs     int64         // registrar's wall clock at the last sign of the leader's life; 0: not known
	breached     bool          // its vacancy is counted as a breach
	failed       bool          // its vacancy follows the failure of a leader
	fresh        bool          // it waits for its first election
	uncordonedNs int64         // registrar's wall clock when its cordon ended; 0: it had none
	named        bool          // the log has named it for that
	waited       bool          // its vacancy includes the wait after a restore or fence jump
	ttl          time.Duration // of the latest leader's lease; 0: not known
	delay        time.Duration // from the start of its vacancy to the start of the election window
	extension    time.Duration // of that window beyond maxElectionWindow
	silent       time.Duration // how much of that window had passed when the vacancy began
}

func (h *history) past(scope string) *past {
	if h.scopes[scope] == nil {
		h.scopes[scope] = &past{}
	}
	return h.scopes[scope]
}

// Observe turns committed records, in their order, into one log line and the
// counts of each. Records that were skipped (a snapshot was installed) are no
// transitions that this node saw: what was known of scopes is forgotten then.
// Observe never waits for the log.
func (m *Metrics) Observe(records []*core.Record) {
	h := &m.history
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range records {
		if h.seq != 0 && r.Seq != h.seq+1 {
			h.scopes, h.complete = map[string]*past{}, false
		}
		h.seq = r.Seq
		if h.replay.covers(r) {
			m.lines.add(slog.LevelInfo, m.kindOf(r).message, r, append(h.holder(r), slog.Bool("replayed", true))...)
		} else {
			m.report(r)
		}
		h.follow(r, &m.o)
	}
	h.unnamed.flush(m)
	h.takers = nil
	// Most vacancies end with the entry in which they began.
	for n := len(h.vacancies); n > 0 && !h.lasts(h.vacancies[n-1]); n-- {
		h.vacancies = h.vacancies[:n-1]
	}
}

func (m *Metrics) kindOf(r *core.Record) *recordKind {
	return cmp.Or(m.records[core.EventKind(r.Kind)], m.records[0])
}

// report counts and logs a record that the history has not followed yet.
func (m *Metrics) report(r *core.Record) {
	k := m.kindOf(r)
	k.count.Inc()
	m.health.Observe(r)
	if k.transitions != nil {
		cmp.Or(k.transitions[r.ScopeKind], k.transitions[core.KindCustom]).Inc()
	}
	if core.EventKind(r.Kind) == core.EventSplitBrain {
		m.alarm(slog.LevelWarn, r.Reason, r)
		return
	}
	if core.EventKind(r.Kind) == core.EventElected {
		m.elected(m.history.past(r.Scope), r)
	}
	m.lines.add(k.level, k.message, r, m.history.holder(r)...)
}

// follow updates what is known about the scope of a record.
func (h *history) follow(r *core.Record, o *Options) {
	switch kind := core.EventKind(r.Kind); {
	case kind == core.EventElected:
		p := h.past(r.Scope)
		*p = past{led: true, fence: max(p.fence, r.Fence), ttl: leaderTTL(r)}
		delete(h.idle, r.Scope)
	case kind == core.EventScopeDeclared && h.scopes[r.Scope] == nil:
		h.vacate(r.Scope, r.WallNs, 0)
		h.scopes[r.Scope].fresh = true
	case kind == core.EventScopeUncordoned && h.scopes[r.Scope] != nil && !h.scopes[r.Scope].led:
		h.scopes[r.Scope].failed, h.scopes[r.Scope].uncordonedNs = false, r.WallNs
	case kind.EndsLeadership():
		p, silent := h.past(r.Scope), time.Duration(r.SilentNs)
		p.failed, p.ttl = leaderFailed(r), cmp.Or(p.ttl, h.ttls[r.Session], silent)
		delay := p.electorDelay(r)
		// The electors chose the Lease's duration as well. Only a longer silence is this service's delay.
		h.vacate(r.Scope, r.WallNs-max(0, r.SilentNs-int64(delay)), delay)
		if delay == 0 { // otherwise the TTL is excused already
			p.extension, p.silent = o.extension(p.ttl), silent
		}
		h.waiting = h.waiting || r.Reason == core.ReasonMoved
	case kind == core.EventScopeRetired:
		delete(h.scopes, r.Scope)
		delete(h.idle, r.Scope)
	}
}

// alarm counts and logs a split brain.
func (m *Metrics) alarm(level slog.Level, reason string, r *core.Record) {
	if slices.Contains(splitReasons, reason) {
		m.splitBrain.WithLabelValues(reason).Inc()
		m.health.SplitBrain(reason, r)
	}
	more := []slog.Attr{slog.String("alarm", reason), slog.String("runbook", splitBrainRunbook)}
	if reason == registry.SplitBrainSetBack {
		more = append(more, slog.String("command", "leaderd fence jump"))
	}
	m.lines.add(level, "split brain", r, more...)
}

// RollbackSeen counts and logs a split brain with the reason log-set-back, which only this node has seen and no audit record
// describes. led is zero unless the evidence is a fencing token.
func (m *Metrics) RollbackSeen(member string, led core.Claim, evidence string) {
	m.alarm(slog.LevelWarn, registry.SplitBrainSetBack, &core.Record{
		Kind: uint32(core.EventSplitBrain), Reason: registry.SplitBrainSetBack, MemberId: member, Scope: led.Scope, Fence: led.Fence, Why: evidence,
	})
}

func (m *Metrics) elected(p *past, r *core.Record) {
	switch {
	case p.led:
		m.alarm(slog.LevelError, splitElectedWhileLed, r)
	case r.Fence <= p.fence:
		m.alarm(slog.LevelError, splitFenceNotRaised, r)
	}
	unled, timed := p.unled(r)
	timed = timed && !m.history.waiting && r.ScopeKind != backupjob.Kind
	p.failed = p.failed && r.WantedNs == 0 // otherwise it has been idle since
	if timed {
		m.timeElection(p, unled)
	}
	switch {
	case p.breached && !p.named: // a second line for each shard of a long queue would add to the load
	case p.breached:
		m.lines.add(slog.LevelInfo, "scope has a leader again after exceeding maxElectionWindow", r, slog.Duration("unled", time.Since(p.vacantAt)))
	case timed && unled > m.o.MaxElectionWindow+p.extension:
		m.countBreach(r.Scope, p.failed)
		wanted := min(unled, time.Duration(r.WallNs-p.uncordonedNs))
		if level := p.level(wanted - m.o.MaxElectionWindow - p.extension); m.history.mayName(level, r.ScopeKind) {
			m.lines.add(level, unledTooLong, r, slog.Duration("unled", unled))
		} else {
			m.history.unnamed.add(level)
		}
	}
}

func (m *Metrics) timeElection(p *past, unled time.Duration) {
	ms := float64(unled) / float64(time.Millisecond)
	m.election.Observe(ms)
	if p.failed && unled < longestFailover {
		m.failover.Observe(ms)
	}
}

// unled returns how much of the election window an election has used. timed is false if the start of the window is
// unknown, or if the election came before it.
func (p *past) unled(election *core.Record) (d time.Duration, timed bool) {
	since := cmp.Or(election.WantedNs, p.vacantNs) // the scope may have been idle at first
	// The clocks of two registrars may disagree; time does not run backwards.
	d = time.Duration(max(0, election.WallNs-since)) - p.delay
	return d, since != 0 && !p.waited && d >= 0
}
