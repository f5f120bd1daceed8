package lease

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// The wishes of different selectors travel together, but a delayed request must never undo a later one. The registry orders
// only one sequence of numbers per session, so one request at a time has a number. The others have a fixed base, which lets
// them take effect at most once, and their selector's next wish waits for the answer.

const (
	// maxRequests limits the unanswered wishes and results. With the resignations, they stay below the 64 that a stream allows.
	maxRequests = 44
	// keptForResults is how many of them wishes cannot use.
	keptForResults = 4
)

// standing is the latest wish for a selector. It applies to all future sessions.
type standing struct {
	wish
	selector *logpb.Selector
	size     int       // of the encoded selector
	done     bool      // answered in this session
	told     bool      // a request has named the selector
	sent     *sentWish // nil: no request is unanswered
}

// wish is a wish to stand, or to withdraw.
type wish struct {
	number   uint64 // unique during the member's life
	priority int32
	reports  bool // see StandAndReport
	lock     bool // see StandAsLock
	withdraw bool
	drain    bool // see Drain
}

// sentWish is a request that is repeated until it is answered.
type sentWish struct {
	wish
	name    string
	ordered bool   // the request has the wish's number
	base    uint64 // otherwise
	sendAt  core.Time
}

// wish gives a wish the next number and makes it due.
func (m *Member) wish(s *standing) {
	m.wishes++
	s.number, s.done = m.wishes, false
}

func (s *standing) unsent() bool { return !s.done && (s.sent == nil || s.sent.number != s.number) }

// Unanswered reports whether the registry has yet to answer a stand or withdrawal that names a scope by its id.
func (m *Member) Unanswered(scope string) bool {
	return slices.ContainsFunc(m.stands, func(s *standing) bool { return !s.done && s.selector.GetId() == scope })
}

// freeRequests returns how many more wishes and results may be sent.
func (m *Member) freeRequests() int {
	free := maxRequests - len(m.finishing)
	for _, s := range m.stands {
		if s.sent != nil {
			free--
		}
	}
	return free
}

// awaitsLease reports whether a candidacy for many scopes must wait for the session's first lease. An overloaded registry would
// otherwise keep electing sessions that expire before they can lead, and those elections would sustain the overload.
func (m *Member) awaitsLease(s *standing) bool {
	return m.unproven && !m.leased && !s.withdraw && s.selector.GetId() == ""
}

// sendable returns the wishes to send now. Withdrawals come first, because resignations wait for them.
func (m *Member) sendable() []*standing {
	var replacing, withdrawals, stands []*standing
	free, count, bytes := max(m.freeRequests()-keptForResults, 0), 0, 0
	for _, s := range m.stands {
		if !s.withdraw || !s.done {
			count, bytes = count+1, bytes+s.size
		}
	}
	for _, s := range m.stands {
		switch {
		case !s.unsent(), !s.withdraw && (bytes > core.MaxStandBytes || count > core.MaxStands): // a withdrawal must make room first
		case m.awaitsLease(s):
		case s.sent != nil && s.sent.ordered:
			replacing = append(replacing, s)
		case s.sent != nil || free == 0:
		case s.withdraw:
			withdrawals = append(withdrawals, s)
		default:
			stands = append(stands, s)
		}
	}
	oldestFirst := func(a, b *standing) int { return cmp.Compare(a.number, b.number) }
	slices.SortFunc(withdrawals, oldestFirst)
	slices.SortFunc(stands, oldestFirst)
	all := slices.Concat(replacing, withdrawals, stands)
	return all[:min(len(all), len(replacing)+free)]
}

// sendWishes sends new wishes, and repeats those that are overdue.
func (m *Member) sendWishes() {
	for _, s := range m.sendable() {
		s.sent = nil
		w := &sentWish{wish: s.wish, name: fmt.Sprintf("stand-%d", s.number), base: m.cursor}
		if s.number > m.lastOrdered && !slices.ContainsFunc(m.stands, func(o *standing) bool { return o.sent != nil && o.sent.ordered }) {
			w.ordered, w.base, m.lastOrdered = true, 0, s.number
		}
		s.sent, s.told = w, true
		m.sendWish(s.selector, w)
	}
	for _, s := range m.stands {
		if s.sent != nil && m.now >= s.sent.sendAt {
			m.sendWish(s.selector, s.sent)
		}
	}
}

func (m *Member) sendWish(selector *logpb.Selector, w *sentWish) {
	w.sendAt = m.now.Add(m.retryAfter())
	c, number := &logpb.Command{Base: w.base}, uint64(0)
	if w.ordered {
		number = w.number
	}
	if w.withdraw {
		c.Kind = &logpb.Command_Withdraw{Withdraw: &logpb.Withdraw{Session: uint64(m.session), Selector: selector, Number: number, Drain: w.drain}}
	} else {
		c.Kind = &logpb.Command_Stand{Stand: &logpb.Stand{
			Session: uint64(m.session), Selector: selector, Priority: w.priority, Number: number, Reports: w.reports, Lock: w.lock,
		}}
	}
	m.command(m.requestID(w.name), c)
}

// wishesDue is when to call sendWishes next.
func (m *Member) wishesDue() core.Time {
	if len(m.sendable()) > 0 {
		return m.now
	}
	due := core.Never
	for _, s := range m.stands {
		if s.sent != nil {
			due = min(due, s.sent.sendAt)
		}
	}
	return due
}

// stood processes the answer to a stand or withdrawal.
func (m *Member) stood(name string, result *core.Result) {
	i := slices.IndexFunc(m.stands, func(s *standing) bool { return s.sent != nil && s.sent.name == name })
	if i < 0 {
		return
	}
	switch s, code := m.stands[i], core.Code(result.Code); {
	case code == core.CodeTooOld && s.sent.ordered: // the replica lags far behind, so it is sent again
	case code == core.CodeTooOld: // no copy can take effect any more, and the refusal has raised m.cursor to a valid base
		s.sent = nil
		m.wish(s)
	case s.sent.number != s.number:
		s.sent = nil
	default:
		s.sent, s.done, s.drain = nil, true, result.Draining
		if code != core.CodeOK && code != core.CodeSessionEnded && code != core.CodeNotFound {
			m.changed(MemberChange{Kind: ChangeRefused, Reason: result.Code + ": " + result.Message})
		}
	}
}

// unsentWithdrawals returns the scopes whose withdrawals wait for room or for an answer. Their resignations must wait
// too, or the registry would elect the member again and again.
func (m *Member) unsentWithdrawals() (scopes map[string]bool) {
	for _, s := range m.stands {
		if s.withdraw && s.unsent() {
			if scopes == nil {
				scopes = map[string]bool{}
			}
			scopes[s.selector.GetId()] = true
		}
	}
	return scopes
}
