package gossip

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/nodepb"
)

const (
	// maxMembers is the most members a node knows, gone ones among them.
	maxMembers = core.MaxGossipMembers
	// keepGone is how long one that is gone is remembered.
	keepGone = 10 * time.Minute
	// gossipToGone is how long one that is gone is still told of it, so that it can
	// object. Until then memberlist remembers it too.
	gossipToGone = 15 * time.Second
	// justLeft is how long one that left is not called back: its process may still listen.
	justLeft = 5 * time.Second
)

// Peer is a member as this node sees it.
type Peer struct {
	ID        string
	Health    core.Health
	Since     time.Time       // when it took that health
	Profile   *nodepb.Profile // what it says of itself; not to be changed
	Supported bool            // the mesh works with its version
	Address   string          // host:port at which it gossips
	LastSeen  time.Time       // when this node last heard of it
}

// record is what a node knows of a member.
type record struct {
	Peer
	disputes *rate.Limiter   // of the lines that say that two processes go by its name
	told     core.GossipNews // last
}

// roster holds what is known of all members and what is still to be told of it.
// memberlist calls it under a lock of its own: the roster never calls memberlist.
type roster struct {
	options *Options
	counts  *counts
	now     func() time.Time
	wake    chan struct{} // something is to be told

	mu      sync.Mutex
	records map[string]*record
	news    []string // members of whom there is something to tell, each once
}

func newRoster(o *Options, c *counts, now func() time.Time) *roster {
	return &roster{options: o, counts: c, now: now, wake: make(chan struct{}, 1), records: map[string]*record{}}
}

var (
	errCluster = errors.New("it belongs to another cluster")
	errFull    = fmt.Errorf("the limit of %d members is reached", maxMembers)
	errEnded   = errors.New("this incarnation of the member has already left")
)

// admit tells whether what is said of a living member may be believed.
func (r *roster) admit(id string, p *nodepb.Profile) error {
	if p.ClusterId != r.options.ClusterID {
		return errCluster
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	rec, known := r.records[id]
	if !known && len(r.records) >= maxMembers {
		r.forget(2 * gossipToGone)
	}
	switch {
	case !known && len(r.records) >= maxMembers:
		return errFull
	case !known || rec.Profile.Life != p.Life:
	case rec.Health == core.HealthLeft:
		return errEnded // an old packet: a member that left does not come back in the same life
	case !rec.gone():
		rec.LastSeen = r.now()
	}
	return nil
}

// expire forgets who has been gone for long enough.
func (r *roster) expire() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forget(keepGone)
}

// clear forgets all members.
func (r *roster) clear() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id := range r.records {
		delete(r.records, id)
		r.tell(id)
	}
}

func (r *roster) forget(goneFor time.Duration) {
	for id, rec := range r.records {
		if rec.gone() && r.now().Sub(rec.Since) >= goneFor {
			delete(r.records, id)
			r.tell(id)
		}
	}
}

func (rec *record) gone() bool { return rec.Health == core.HealthDead || rec.Health == core.HealthLeft }

// joined takes a member that is alive, or one that has changed what it says of itself.
func (r *roster) joined(id, address string, p *nodepb.Profile) {
	r.mu.Lock()
	defer r.mu.Unlock()
	rec := r.records[id]
	if rec == nil {
		rec = &record{Peer: Peer{ID: id}, disputes: rate.NewLimiter(rate.Every(time.Minute), 1)}
		r.records[id] = rec
	}
	rec.Profile, rec.Supported = p, versionRange{r.options.MinMeshVersion, r.options.MaxMeshVersion}.holds(p.MeshVersion)
	rec.Address, rec.LastSeen = address, r.now()
	r.become(rec, core.HealthAlive)
}

// with calls f under the lock, if the member is known.
func (r *roster) with(id string, f func(*record)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if rec := r.records[id]; rec != nil {
		f(rec)
	}
}

// move changes the health of a member that has one of from, and reports whether it did.
func (r *roster) move(id string, to core.Health, from ...core.Health) (moved bool) {
	r.with(id, func(rec *record) {
		if to == core.HealthAlive && !rec.gone() {
			rec.LastSeen = r.now()
		}
		if moved = slices.Contains(from, rec.Health); moved {
			r.become(rec, to)
		}
	})
	return moved
}

// gone notes that memberlist has given a member up, or heard that it left: it does not tell which.
func (r *roster) gone(id string) { r.move(id, core.HealthDead, core.HealthAlive, core.HealthSuspect) }

// suspect notes that a member missed so many probes in a row, ours or memberlist's.
func (r *roster) suspect(id string, missed int) {
	if r.move(id, core.HealthSuspect, core.HealthAlive) {
		r.counts.change(func(s *Stats) { s.Suspicions++ })
		r.options.Logger.Warn("a member does not answer", "member", id, "missed", missed)
	}
}

// answered notes that a member answered. Only memberlist brings back one that is gone.
func (r *roster) answered(id string) {
	if r.move(id, core.HealthAlive, core.HealthSuspect) {
		r.counts.change(func(s *Stats) { s.Recoveries++ })
		r.options.Logger.Info("a member answers again", "member", id)
	}
}

// leaves notes the farewell of one life of a member, before or after memberlist's own message.
func (r *roster) leaves(id string, life uint64) {
	r.with(id, func(rec *record) {
		if rec.Profile.Life == life {
			r.become(rec, core.HealthLeft)
		}
	})
}

func (r *roster) become(rec *record, h core.Health) {
	if rec.Health != h {
		rec.Health, rec.Since = h, r.now()
	}
	r.tell(rec.ID)
}

func (r *roster) tell(id string) {
	if !slices.Contains(r.news, id) {
		r.news = append(r.news, id)
		signal(r.wake)
	}
}

// signal wakes the receiver of c, now or when it waits next.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// next takes the next piece of news. ok: there was one.
func (r *roster) next() (news core.GossipNews, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.news) > 0 {
		news = core.GossipNews{MemberID: r.news[0]}
		r.news = r.news[1:]
		rec := r.records[news.MemberID]
		if rec == nil {
			return news, true // it was forgotten
		}
		news.Health, news.Unsupported = rec.Health, !rec.Supported
		if news != rec.told {
			rec.told = news
			return news, true
		}
	}
	return core.GossipNews{}, false
}

// where returns the members that match, sorted by id.
func (r *roster) where(match func(*record) bool) (peers []Peer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rec := range r.records {
		if match(rec) {
			peers = append(peers, rec.Peer)
		}
	}
	slices.SortFunc(peers, func(a, b Peer) int { return cmp.Compare(a.ID, b.ID) })
	return peers
}

// living are the other members that are not gone, or left just now.
func (r *roster) living() []Peer {
	return r.where(func(rec *record) bool {
		return rec.ID != r.options.Name && (!rec.gone() || rec.Health == core.HealthLeft && r.now().Sub(rec.Since) < justLeft)
	})
}

// census counts the members by health.
func (r *roster) census() (count [core.HealthLeft + 1]uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rec := range r.records {
		count[rec.Health]++
	}
	return count
}
