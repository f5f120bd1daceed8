package lease

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// keeperMachine drives a keeper through random terms and checks every acknowledgement, note and
// expiry against the rules of the package comment, using a plain list of events.
type keeperMachine struct {
	k       *Keeper
	g       *registry.Registry
	now     core.Time
	term    uint64
	leading bool
	open    bool
	notedAt map[core.SessionID]core.Time
	log     []loggedDecision // proposed, also in earlier terms, and not yet applied
	numbers map[core.SessionID]uint64

	// State of the present term.
	seq      int // number of the latest event
	begun    map[core.SessionID]silence
	former   core.Time // the latest check of a former registrar
	receipts []receipt
	checks   []int // value of seq when check i+1 began
	proofs   map[int]bool
	decided  uint64
	notes    map[core.SessionID]uint64 // number of the latest note proposed
	held     map[core.SessionID]bool
	expiring map[core.SessionID]bool
	acked    map[core.SessionID]uint64
	// Suspicions, and when each session was last noted because of one.
	suspected []suspicion
	early     map[core.SessionID]core.Time
}

type loggedDecision struct {
	term uint64
	d    *logpb.KeeperDecision
}

type receipt struct {
	session core.SessionID
	number  uint64
	at      core.Time
	seq     int
}

// silence is the known silence of a session at the start of the term or of the session.
type silence struct {
	since core.Time
	aged  time.Duration
}

const keeperTTL = time.Second

func TestKeeperFollowsTheLeaseRules(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &keeperMachine{
			k: NewKeeper(core.DefaultEpsilon), g: registry.New(0), now: 1, term: 1,
			notedAt: map[core.SessionID]core.Time{}, numbers: map[core.SessionID]uint64{},
		}
		for range 3 {
			m.openSession(t)
		}
		m.begin(t)
		m.firstEntry(t)
		t.Repeat(map[string]func(*rapid.T){
			"":        m.settled,
			"advance": m.advance, "advance more": m.advance,
			"receive": m.receive, "receive more": m.receive,
			"check": func(t *rapid.T) {
				m.check(time.Duration(rapid.IntRange(0, 200).Draw(t, "beat")) * time.Millisecond)
			},
			"confirm":     m.confirm,
			"tick":        m.tick,
			"apply":       m.apply,
			"end":         m.end,
			"begin":       m.begin,
			"first entry": m.firstEntry,
			"elsewhere":   m.elsewhere,
			"suspect":     m.suspect,
			"open":        m.openSession,
		})
		m.finally(t)
	})
}

func (m *keeperMachine) advance(t *rapid.T) {
	m.now = m.now.Add(time.Duration(rapid.IntRange(1, 400).Draw(t, "ms")) * time.Millisecond)
}

func (m *keeperMachine) someSession(t *rapid.T) core.SessionID {
	return core.SessionID(rapid.Uint64Range(1, uint64(m.g.NextSession())).Draw(t, "session"))
}

func (m *keeperMachine) openSession(t *rapid.T) {
	if m.leading && !m.open || len(m.g.Sessions()) >= 4 || len(m.log) > 0 {
		return
	}
	m.seq++
	m.entry(t, m.term, &logpb.Command{RequestId: fmt.Sprint("r", m.seq), Base: m.g.Revision(), Kind: &logpb.Command_OpenSession{
		OpenSession: &logpb.OpenSession{MemberId: "m", Weight: 1, TtlNs: int64(keeperTTL)},
	}})
	if m.open {
		m.begun[m.g.NextSession()-1] = silence{since: m.now}
	}
}

// entry applies one entry and informs the keeper, as a replica does.
func (m *keeperMachine) entry(t *rapid.T, term uint64, c *logpb.Command) *registry.Outcome {
	out, err := m.g.Apply(m.g.Revision()+1, term, coretest.Must(proto.Marshal(&logpb.Entry{Commands: []*logpb.Command{c}})))
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range out.Notes {
		m.notedAt[id] = m.now
	}
	for _, id := range out.Sessions {
		if s, live := m.g.Session(id); live {
			m.k.Opened(m.now, id, s.TTL)
		} else {
			m.k.Ended(id)
		}
	}
	for _, a := range out.Keeper {
		m.k.Applied(a)
		if d := a.Decision; m.leading && d.Term == m.term && !a.Void && d.Kind == logpb.KeeperDecision_KIND_CANCEL && d.Number > m.notes[core.SessionID(d.Session)] {
			m.held[core.SessionID(d.Session)] = false
		}
	}
	m.takeAcks(t)
	return out
}

func (m *keeperMachine) begin(t *rapid.T) {
	if m.leading {
		return
	}
	m.term++
	m.leading, m.open, m.decided = true, false, 0
	m.receipts, m.checks, m.proofs = nil, nil, map[int]bool{}
	m.begun, m.notes = map[core.SessionID]silence{}, map[core.SessionID]uint64{}
	m.held, m.expiring, m.acked = map[core.SessionID]bool{}, map[core.SessionID]bool{}, map[core.SessionID]uint64{}
	m.suspected, m.early = nil, map[core.SessionID]core.Time{}
	m.former = m.now.Add(-time.Duration(rapid.IntRange(0, 3000).Draw(t, "since a former registrar")) * time.Millisecond)
	m.k.Begin(m.term, m.former)
	if rapid.Bool().Draw(t, "what was proposed is lost") {
		m.log = nil
	}
}

func (m *keeperMachine) firstEntry(t *rapid.T) {
	if !m.leading || m.open {
		return
	}
	m.applyAll(t)
	m.open = true
	m.receipts = slices.DeleteFunc(m.receipts, func(r receipt) bool {
		_, live := m.g.Session(r.session)
		return !live
	})
	for _, s := range m.g.Sessions() {
		b := silence{since: m.now, aged: min(m.now.Sub(m.former), s.TTL/2)}
		if s.Noted {
			b.aged = s.NotedAge + m.now.Sub(m.notedAt[s.ID])
			m.held[s.ID] = true
		}
		m.begun[s.ID] = b
	}
	m.k.Open(m.now, m.g, m.notedAt, m.former.Add(-time.Duration(rapid.IntRange(0, 500).Draw(t, "without term"))*time.Millisecond))
	m.takeAcks(t)
}

func (m *keeperMachine) end(t *rapid.T) {
	m.k.End()
	m.leading, m.open = false, false
	m.takeAcks(t)
}

// elsewhere applies a decision of another registrar from a term of its own.
func (m *keeperMachine) elsewhere(t *rapid.T) {
	if m.leading {
		return
	}
	m.term++
	kind := logpb.KeeperDecision_Kind(rapid.SampledFrom([]int32{1, 1, 1, 2, 3}).Draw(t, "kind"))
	age := time.Duration(rapid.IntRange(400, 900).Draw(t, "age")) * time.Millisecond
	m.entry(t, m.term, &logpb.Command{Kind: &logpb.Command_Keeper{Keeper: &logpb.KeeperDecision{
		Term: m.term, Number: 1, Kind: kind, Session: uint64(m.someSession(t)), AgeNs: int64(age),
	}}})
}

func (m *keeperMachine) receive(t *rapid.T) {
	id := m.someSession(t)
	m.numbers[id]++
	number := m.numbers[id]
	if rapid.IntRange(0, 4).Draw(t, "old") == 0 {
		number = rapid.Uint64Range(1, number).Draw(t, "number")
	}
	m.seq++
	if _, live := m.g.Session(id); m.leading && (live || !m.open) && !m.expiring[id] && number > m.latest(id).number {
		m.receipts = append(m.receipts, receipt{id, number, m.now, m.seq})
	}
	m.k.Receive(m.now, 1, 1, &core.Keepalive{Session: id, Number: number})
	m.takeAcks(t)
}

// latest returns the latest receipt that counts, or the zero receipt.
func (m *keeperMachine) latest(id core.SessionID) (last receipt) {
	for _, r := range m.receipts {
		if r.session == id {
			last = r
		}
	}
	return last
}

func (m *keeperMachine) check(beat time.Duration) {
	if m.k.WantsCheck(m.now, m.now.Add(beat)) {
		m.seq++
		m.k.BeginCheck()
		m.checks = append(m.checks, m.seq)
	}
}

func (m *keeperMachine) confirm(t *rapid.T) {
	if len(m.checks) == 0 || !m.leading {
		return
	}
	n := rapid.IntRange(1, len(m.checks)).Draw(t, "check")
	m.proofs[n] = true
	m.k.Confirmed(uint64(n))
	m.takeAcks(t)
}

func (m *keeperMachine) tick(t *rapid.T) {
	for _, d := range m.k.Tick(m.now) {
		m.judge(t, d)
		if rapid.IntRange(0, 5).Draw(t, "dropped") == 0 {
			m.k.Dropped(m.now, d)
			if d.Kind == logpb.KeeperDecision_KIND_EXPIRE {
				m.expiring[core.SessionID(d.Session)] = false
			}
			continue
		}
		m.log = append(m.log, loggedDecision{m.term, d})
	}
	m.takeAcks(t)
}

// judge fails if a decision violates the rules.
func (m *keeperMachine) judge(t *rapid.T, d *logpb.KeeperDecision) {
	id := core.SessionID(d.Session)
	if !m.open || d.Term != m.term || d.Number != m.decided+1 {
		t.Fatalf("%s after number %d; open %v in term %d", storyKeeperDecision(d), m.decided, m.open, m.term)
	}
	m.decided = d.Number
	quiet, counted := m.silent(t, id)
	if reported := time.Duration(d.SilentNs); d.Kind != logpb.KeeperDecision_KIND_CANCEL && reported < counted {
		t.Fatalf("%s: silent for %v", storyKeeperDecision(d), counted)
	}
	switch d.Kind {
	case logpb.KeeperDecision_KIND_EXPIRE:
		if counted < core.DefaultEpsilon.Stretch(keeperTTL) || m.expiring[id] {
			t.Fatalf("%s after %v of silence; pending already: %v", storyKeeperDecision(d), counted, m.expiring[id])
		}
		m.expiring[id] = true
	case logpb.KeeperDecision_KIND_NOTE:
		if quiet < core.NoteAfter(keeperTTL) && !m.mayNoteEarly(id, quiet) || time.Duration(d.AgeNs) != counted {
			t.Fatalf("%s: silent for %v, with what was noted before for %v", storyKeeperDecision(d), quiet, counted)
		}
		m.notes[id], m.held[id] = d.Number, true
	case logpb.KeeperDecision_KIND_CANCEL:
		if last := m.latest(id); !m.held[id] || last.number == 0 {
			t.Fatalf("%s: held %v, latest receipt %+v", storyKeeperDecision(d), m.held[id], last)
		}
	}
}

// suspect reports a member as gone, with a random grace.
func (m *keeperMachine) suspect(t *rapid.T) {
	id, grace := m.someSession(t), time.Duration(rapid.IntRange(0, 100).Draw(t, "grace"))*time.Millisecond
	m.k.Suspect(m.now, id, grace)
	if m.open {
		m.suspected = append(m.suspected, suspicion{id, m.now, m.now.Add(grace)})
	}
}

// suspicion is a report at `at` that a member is gone. It may lead to a note from `due` on.
type suspicion struct {
	session core.SessionID
	at, due core.Time
}

// mayNoteEarly reports whether a note before NoteAfter is justified: by a suspicion since which
// nothing was received, and without another such note within NoteAfter.
func (m *keeperMachine) mayNoteEarly(id core.SessionID, quiet time.Duration) bool {
	last, had := m.early[id]
	if had && m.now.Sub(last) < core.NoteAfter(keeperTTL) {
		return false
	}
	for _, s := range m.suspected {
		if s.session == id && s.due <= m.now && m.now.Sub(s.at) <= quiet {
			m.early[id] = m.now
			return true
		}
	}
	return false
}

// silent returns the silence within this term, and the total including the noted one.
func (m *keeperMachine) silent(t *rapid.T, id core.SessionID) (quiet, counted time.Duration) {
	if last := m.latest(id); last.number != 0 {
		return m.now.Sub(last.at), m.now.Sub(last.at)
	}
	b, known := m.begun[id]
	if !known {
		t.Fatalf("session %d is not known to the keeper", id)
	}
	return m.now.Sub(b.since), m.now.Sub(b.since) + b.aged
}

func (m *keeperMachine) apply(t *rapid.T) {
	if m.leading && !m.open || len(m.log) == 0 {
		return
	}
	first := m.log[0]
	m.log = m.log[1:]
	m.entry(t, first.term, &logpb.Command{Kind: &logpb.Command_Keeper{Keeper: first.d}})
}

func (m *keeperMachine) applyAll(t *rapid.T) {
	for len(m.log) > 0 {
		first := m.log[0]
		m.log = m.log[1:]
		m.entry(t, first.term, &logpb.Command{Kind: &logpb.Command_Keeper{Keeper: first.d}})
	}
}

// takeAcks fails if an acknowledgement violates the rules.
func (m *keeperMachine) takeAcks(t *rapid.T) {
	for _, a := range m.k.TakeAcks() {
		if !m.open {
			t.Fatalf("keepalive %d of session %d is acknowledged without an open term", a.Number, a.Session)
		}
		if _, live := m.g.Session(a.Session); !live || m.expiring[a.Session] || m.held[a.Session] {
			t.Fatalf("keepalive %d of session %d is acknowledged: live %v, expiring %v, held %v", a.Number, a.Session, live, m.expiring[a.Session], m.held[a.Session])
		}
		if a.Number <= m.acked[a.Session] || !m.proven(a) {
			t.Fatalf("keepalive %d of session %d is acknowledged after %d, or without a check begun after its receipt", a.Number, a.Session, m.acked[a.Session])
		}
		m.acked[a.Session] = a.Number
	}
}

// proven reports whether a check that began after the receipt was confirmed.
func (m *keeperMachine) proven(a KeeperAck) bool {
	for _, r := range m.receipts {
		if r.session != a.Session || r.number != a.Number {
			continue
		}
		for n, begun := range m.checks {
			if begun <= r.seq {
				continue
			}
			for proof := range m.proofs {
				if proof >= n+1 {
					return true
				}
			}
		}
	}
	return false
}

// settled fails if the keeper still has something to decide after three ticks: a due cancel, a
// note of the silence since, and the cancel for waiting keepalives.
func (m *keeperMachine) settled(t *rapid.T) {
	m.tick(t)
	m.tick(t)
	m.tick(t)
	if d := m.k.Deadline(m.now); d <= m.now {
		t.Fatalf("at %d the deadline is still %d", m.now, d)
	}
}

// finally fails unless one more keepalive of every live session is acknowledged in an open term
// whose log accepts everything.
func (m *keeperMachine) finally(t *rapid.T) {
	m.begin(t)
	m.firstEntry(t)
	m.applyAll(t)
	for _, s := range m.g.Sessions() {
		if m.expiring[s.ID] {
			continue
		}
		m.numbers[s.ID]++
		m.seq++
		m.receipts = append(m.receipts, receipt{s.ID, m.numbers[s.ID], m.now, m.seq})
		m.k.Receive(m.now, 1, 1, &core.Keepalive{Session: s.ID, Number: m.numbers[s.ID]})
	}
	for range 2 {
		m.k.Confirmed(uint64(len(m.checks)))
		m.proofs[len(m.checks)] = true
		m.check(0)
	}
	m.k.Confirmed(uint64(len(m.checks)))
	m.proofs[len(m.checks)] = true
	for range 4 {
		m.now = m.now.Add(10 * time.Millisecond)
		for _, d := range m.k.Tick(m.now) {
			m.judge(t, d)
			m.log = append(m.log, loggedDecision{m.term, d})
		}
		m.applyAll(t)
		m.now = m.now.Add(50 * time.Millisecond)
	}
	m.takeAcks(t)
	for _, s := range m.g.Sessions() {
		if m.acked[s.ID] != m.numbers[s.ID] && !m.expiring[s.ID] {
			t.Fatalf("keepalive %d of session %d is not acknowledged, the last was %d", m.numbers[s.ID], s.ID, m.acked[s.ID])
		}
	}
}
