package lease

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// The intents of different selectors travel together, but a delayed request must never undo a later one. The registry orders
// only one sequence of numbers per session, so one request at a time has a number. The others have a fixed base, which lets
// them take effect at most once, and their selector's next intent waits for the answer.

const (
	// maxRequests limits the unanswered intents and results. With the resignations, they stay below the 64 that a stream allows.
	maxRequests = 44
	// keptForResults is how many of them intents cannot use.
	keptForResults = 4
)

// candidacy holds the latest intent for a selector. It applies to all future sessions.
type candidacy struct {
	intent
	selector *logpb.Selector
	size     int         // of the encoded selector
	done     bool        // answered in this session
	everSent bool        // a request has named the selector
	sent     *sentIntent // nil: no request is unanswered
}

// intent says whether the member wants to campaign for a selector or withdraw from it.
type intent struct {
	number   uint64 // unique during the member's life
	priority int32
	reports  bool // see StandAndReport
	lock     bool // see StandAsLock
	withdraw bool
	drain    bool // see Drain
	// then replaces this intent once it is answered; see ReportStuck. nil: nothing does.
	then *intent
}

// sentIntent is a request that is repeated until it is answered.
type sentIntent struct {
	intent
	name    string
	ordered bool   // the request has the intent's number
	base    uint64 // otherwise
	sendAt  core.Time
}

// queueIntent gives the intent of s the next number and makes it due.
func (m *Member) queueIntent(s *candidacy) {
	m.lastIntent++
	s.number, s.done = m.lastIntent, false
}

func (s *candidacy) unsent() bool { return !s.done && (s.sent == nil || s.sent.number != s.number) }

// Unanswered reports whether the registry has yet to answer a candidacy or withdrawal that names a scope by its id.
func (m *Member) Unanswered(scope string) bool {
	return slices.ContainsFunc(m.candidacies, func(s *candidacy) bool { return !s.done && s.selector.GetId() == scope })
}

// freeRequests returns how many more intents and results may be sent.
func (m *Member) freeRequests() int {
	free := maxRequests - len(m.finishing)
	for _, s := range m.candidacies {
		if s.sent != nil {
			free--
		}
	}
	return free
}

// awaitsLease reports whether a candidacy for many scopes must wait for the session's first lease. An overloaded registry would
// otherwise keep electing sessions that expire before they can lead, and those elections would sustain the overload.
func (m *Member) awaitsLease(s *candidacy) bool {
	return m.unproven && !m.leased && !s.withdraw && s.selector.GetId() == ""
}

// sendable returns the intents to send now. Withdrawals come first, because resignations wait for them.
func (m *Member) sendable() []*candidacy {
	var replacing, withdrawals, candidacies []*candidacy
	free, count, bytes := max(m.freeRequests()-keptForResults, 0), 0, 0
	for _, s := range m.candidacies {
		if !s.withdraw || !s.done {
			count, bytes = count+1, bytes+s.size
		}
	}
	for _, s := range m.candidacies {
		switch {
		case !s.unsent(), !s.withdraw && (bytes > core.MaxStandBytes || count > core.MaxStands): // a withdrawal must make room first
		case m.awaitsLease(s):
		case s.sent != nil && s.sent.ordered:
			replacing = append(replacing, s)
		case s.sent != nil || free == 0:
		case s.withdraw:
			withdrawals = append(withdrawals, s)
		default:
			candidacies = append(candidacies, s)
		}
	}
	oldestFirst := func(a, b *candidacy) int { return cmp.Compare(a.number, b.number) }
	slices.SortFunc(withdrawals, oldestFirst)
	slices.SortFunc(candidacies, oldestFirst)
	all := slices.Concat(replacing, withdrawals, candidacies)
	return all[:min(len(all), len(replacing)+free)]
}

// sendIntents sends new intents, and repeats those that are overdue.
func (m *Member) sendIntents() {
	for _, s := range m.sendable() {
		s.sent = nil
		request := &sentIntent{intent: s.intent, name: fmt.Sprintf("stand-%d", s.number), base: m.cursor}
		if s.number > m.lastOrdered && !slices.ContainsFunc(m.candidacies, func(o *candidacy) bool { return o.sent != nil && o.sent.ordered }) {
			request.ordered, request.base, m.lastOrdered = true, 0, s.number
		}
		s.sent, s.everSent = request, true
		m.sendIntent(s.selector, request)
	}
	for _, s := range m.candidacies {
		if s.sent != nil && m.now >= s.sent.sendAt {
			m.sendIntent(s.selector, s.sent)
		}
	}
}

func (m *Member) sendIntent(selector *logpb.Selector, request *sentIntent) {
	request.sendAt = m.now.Add(m.retryAfter())
	c, number := &logpb.Command{Base: request.base}, uint64(0)
	if request.ordered {
		number = request.number
	}
	if request.withdraw {
		c.Kind = &logpb.Command_Withdraw{Withdraw: &logpb.Withdraw{Session: uint64(m.session), Selector: selector, Number: number, Drain: request.drain}}
	} else {
		c.Kind = &logpb.Command_Stand{Stand: &logpb.Stand{
			Session: uint64(m.session), Selector: selector, Priority: request.priority, Number: number, Reports: request.reports, Lock: request.lock,
		}}
	}
	m.command(m.requestID(request.name), c)
}

// intentsDue is when to call sendIntents next.
func (m *Member) intentsDue() core.Time {
	if len(m.sendable()) > 0 {
		return m.now
	}
	due := core.Never
	for _, s := range m.candidacies {
		if s.sent != nil {
			due = min(due, s.sent.sendAt)
		}
	}
	return due
}

// handleCandidacyReply processes the answer to a candidacy or withdrawal.
func (m *Member) handleCandidacyReply(name string, result *core.Result) {
	i := slices.IndexFunc(m.candidacies, func(s *candidacy) bool { return s.sent != nil && s.sent.name == name })
	if i < 0 {
		return
	}
	switch s, code := m.candidacies[i], core.Code(result.Code); {
	case code == core.CodeTooOld && s.sent.ordered: // the replica lags far behind, so it is sent again
	case code == core.CodeTooOld: // no copy can take effect any more, and the refusal has raised m.cursor to a valid base
		s.sent = nil
		m.queueIntent(s)
	case s.sent.number != s.number:
		s.sent = nil
	default:
		s.sent, s.done = nil, true
		if code != core.CodeOK && code != core.CodeSessionEnded && code != core.CodeNotFound {
			m.reportChange(MemberChange{Kind: ChangeRefused, Reason: result.Code + ": " + result.Message})
		}
		m.continueReport(s)
	}
}

// unsentWithdrawals returns the scopes whose withdrawals wait for room or for an answer. Their resignations must wait
// too, or the registry would elect the member again and again.
func (m *Member) unsentWithdrawals() (scopes map[string]bool) {
	for _, s := range m.candidacies {
		if s.withdraw && s.unsent() {
			if scopes == nil {
				scopes = map[string]bool{}
			}
			scopes[s.selector.GetId()] = true
		}
	}
	return scopes
}
