package direct

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/network/overtime"
)

// watchedStore passes calls to the store, and logs what their replies say about its health.
type watchedStore struct {
	conn     *connection
	contact  *overtime.Contact
	logger   *slog.Logger
	unusable chan error // holds the first reason why waiting cannot help
	// onLostWrites, if not nil, is called when the store lacks an entry that an earlier fetch has shown.
	onLostWrites func()

	started      atomic.Bool // the copy has read the registry once
	beforeAppend atomic.Pointer[func()]
	activity     activity
	end          atomic.Pointer[store.Lead] // as of the latest fetch

	mu            sync.Mutex
	reads, writes failures
	appends       failures // also counted in writes; a full PostgreSQL accepts the renewals between them
	last          uint64   // the latest entry that a fetch has shown
	logged        string   // the failure that was logged, until the store works again
	term          uint64
	server        string           // the identity of the server that answered last
	own           []core.SessionID // the sessions that this copy has renewed lately
	renewals      map[core.SessionID]store.Renewal
	exits         []string
	hints         []store.Cell
}

// failures are those of the latest calls of one sort.
type failures struct {
	inARow int
	text   string // empty after only one, which is often just a connection that the server has closed
}

func (f *failures) count(text string) {
	if text == "" {
		*f = failures{}
		return
	}
	f.inARow++
	if f.inARow > 1 {
		f.text = text
	}
}

func newWatchedStore(conn *connection, logger *slog.Logger) *watchedStore {
	return &watchedStore{conn: conn, logger: logger, unusable: make(chan error, 1)}
}

// BeforeAppend sets a function that is called before each later append to the log.
func (c *Copy) BeforeAppend(call func()) { c.store.beforeAppend.Store(&call) }

// Do is part of host.Store.
func (s *watchedStore) Do(ctx context.Context, c *store.Call) *store.Reply {
	if c.Renew != nil {
		s.noteOwn(c.Renew.Renewals)
	}
	if before := s.beforeAppend.Load(); before != nil && c.Append != nil {
		(*before)()
	}
	s.contact.SetLoading(false)
	had := s.end.Load()
	r := s.conn.Do(ctx, c)
	if c.Fetch != nil && r.Status == store.OK && s.onLostWrites != nil {
		if s.end.Store(r.Lead); contradicts(r, had) {
			s.onLostWrites()
		}
	}
	if c.Fetch != nil && (r.Snapshot != nil || len(r.Entries) > 0 && !s.started.Load()) {
		s.contact.SetLoading(true) // until the next call, or the end of the start
	}
	if ctx.Err() == nil && (c.Fetch != nil || c.Append != nil || c.Renew != nil) {
		s.note(c, r)
		s.activity.follow(ctx, s.conn, c, r)
	}
	return r
}

func (s *watchedStore) note(c *store.Call, r *store.Reply) {
	fetch := c.Fetch != nil
	s.mu.Lock()
	defer s.mu.Unlock()
	problem, closed := "", r.Lead.GetClosed() != ""
	if closed {
		problem = "the registry is closed: " + r.Lead.Closed
	} else if r.Status == store.Failed || r.Status == store.Unfit {
		problem = r.Text
	}
	if (closed || r.Status == store.Unfit) && len(s.unusable) == 0 {
		s.unusable <- store.Unfitf("%s", problem)
	}
	if fetch {
		s.reads.count(problem)
	} else {
		s.writes.count(problem)
	}
	if c.Append != nil {
		s.appends.count(problem)
	} else if last := r.Lead.GetLast(); fetch && problem == "" && last != s.last {
		s.last, s.appends = last, failures{}
	}
	trouble := cmp.Or(s.reads.text, s.writes.text)
	s.logChange(cmp.Or(trouble, s.appends.text))
	s.contact.SetFailing(trouble != "")
	if fetch && problem == "" && r.Lead != nil {
		if s.term != 0 && s.term != r.Lead.Term {
			s.logger.Warn("the store restarted, failed over or lost writes; new elections wait until the leases that it may have lost have ended")
		}
		s.server, s.hints = r.Identity, r.Hints
		s.term, s.renewals, s.exits = r.Lead.Term, r.Renewals, r.Exits
	}
}

// logChange logs the beginning and the end of a failure at the same level, so that no log shows only one of them. mu is held.
func (s *watchedStore) logChange(failure string) {
	switch {
	case failure != "" && s.logged == "":
		s.logger.Warn("cannot use the store; retrying", "error", failure)
	case failure == "" && s.logged != "":
		s.logger.Warn("the store works again")
	}
	s.logged = failure
}

// StoreFailure returns the error of a store that this copy has logged as failing, or "".
func (c *Copy) StoreFailure() string {
	c.store.mu.Lock()
	defer c.store.mu.Unlock()
	return c.store.logged
}

// trouble returns why calls keep failing; it is empty if they do not.
func (s *watchedStore) trouble() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.reads.text, s.writes.text)
}

// renewal returns a session's renewal as of the latest fetch.
func (s *watchedStore) renewal(id core.SessionID) store.Renewal {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.renewals[id]
}

// heartbeat returns the number of a job's heartbeat as of the latest fetch, or 0.
func (s *watchedStore) heartbeat(id core.SessionID) (number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := fmt.Sprintf("j-%x-beat", uint64(id))
	if i := slices.IndexFunc(s.hints, func(h store.Cell) bool { return h.Name == name }); i >= 0 {
		number, _ = strconv.ParseUint(string(s.hints[i].Value), 10, 64) // 0 for a foreign value
	}
	return number
}

// exitKeys returns the keys that witnesses have reported, as of the latest fetch.
func (s *watchedStore) exitKeys() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.exits
}

func (s *watchedStore) identity() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.server
}

func (s *watchedStore) noteOwn(renewals []store.Renewal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range renewals {
		if !slices.Contains(s.own, r.Session) {
			s.own = append(s.own, r.Session)
		}
	}
	s.own = s.own[max(len(s.own)-core.MaxAllDirectSessions, 0):] // a live one comes back with its next renewal
}

func (s *watchedStore) ownSessions() []core.SessionID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.own)
}
