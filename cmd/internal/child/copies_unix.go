//go:build unix

package child

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/member/witness"
	"github.com/omnirelay/leadership/internal/server/inprocess"
	"github.com/omnirelay/leadership/wire"
)

const (
	// Every request has these headers. The URL is percent-encoded.
	storeHeader  = "Leadership-Store"
	memberHeader = "Leadership-Member"
	ttlHeader    = "Leadership-Ttl-Ms"

	maxCopies = 16
	// keepIdle is how long a copy without requests keeps its connection to the store.
	keepIdle = time.Minute
)

var errTTL = core.Invalid("ttl", "want %v to %v in direct mode, or up to %v for a job", core.MinDirectTTL, core.MaxDirectTTL, core.MaxJobTTL)

// jobsOnlyKey marks the context of a request whose TTL is too long for a service.
type jobsOnlyKey struct{}

// copyID names a copy. Services with a longer TTL need a copy of their own, because a copy's TTL is how long elections wait
// after a restart of the store.
type copyID struct {
	url string
	ttl time.Duration
}

// copies starts a copy for the first request that needs it, and stops it when it is idle.
type copies struct {
	logger   *slog.Logger
	stopping sync.WaitGroup

	mu       sync.Mutex
	byID     map[copyID]*usedCopy
	memories memories
}

type usedCopy struct {
	*servedCopy
	requests int
	idle     *time.Timer
}

func newCopies(logger *slog.Logger) *copies {
	return &copies{logger: logger, byID: map[copyID]*usedCopy{}, memories: memories{}}
}

func (cs *copies) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	id, member, err := readHeaders(r.Header)
	if err != nil {
		refuse(w, r, err)
		return
	}
	ctx := access.WithCaller(r.Context(), inprocess.Caller("member/"+member, member))
	if id.ttl > core.MaxDirectTTL {
		id.ttl, ctx = direct.DefaultTTL, context.WithValue(ctx, jobsOnlyKey{}, true)
	}
	c, err := cs.acquire(id)
	if err != nil {
		refuse(w, r, err)
		return
	}
	defer cs.release(id, c)
	c.ServeHTTP(w, r.WithContext(ctx))
}

func readHeaders(h http.Header) (id copyID, member string, err error) {
	if id.url, err = url.PathUnescape(h.Get(storeHeader)); err != nil {
		return id, "", core.Invalid("store", "the header %s must be percent-encoded", storeHeader)
	}
	ms, err := strconv.ParseInt(h.Get(ttlHeader), 10, 32)
	ttl := time.Duration(ms) * time.Millisecond
	if err != nil || ttl < core.MinDirectTTL || ttl > core.MaxJobTTL {
		return id, "", errTTL
	}
	id.ttl, member = max(ttl, direct.DefaultTTL), h.Get(memberHeader)
	return id, member, core.CheckMemberID("member", member)
}

func (cs *copies) acquire(id copyID) (*usedCopy, error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	c := cs.byID[id]
	if c == nil {
		if !memoryURL.MatchString(id.url) && cs.connected() >= maxCopies {
			return nil, core.Invalid("store", "this process already uses %d combinations of a store and a TTL; give its calls the same TTL", maxCopies)
		}
		s, err := cs.memories.storeAt(id.url)
		if err != nil {
			return nil, core.Invalid("store", "%v", err)
		}
		c = &usedCopy{servedCopy: startCopy(s, id.ttl, cs.logger)}
		cs.byID[id] = c
	}
	if c.requests++; c.idle != nil {
		c.idle.Stop()
	}
	return c, nil
}

// connected counts the copies on real stores. A test suite may use many more in memory. mu is held.
func (cs *copies) connected() (n int) {
	for id := range cs.byID {
		if !memoryURL.MatchString(id.url) {
			n++
		}
	}
	return n
}

func (cs *copies) release(id copyID, c *usedCopy) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if c.requests--; c.refused() { // the next call tries again, because the user may have corrected the cause
		cs.stop(id, c)
	} else if c.requests == 0 {
		c.idle = time.AfterFunc(keepIdle, func() {
			cs.mu.Lock()
			defer cs.mu.Unlock()
			if c.requests == 0 {
				cs.stop(id, c)
			}
		})
	}
}

// stop stops a copy in the background. mu is held.
func (cs *copies) stop(id copyID, c *usedCopy) {
	if cs.byID[id] == c {
		delete(cs.byID, id)
		cs.stopping.Go(c.close)
	}
}

// close stops all copies. Unless key is empty, it first ends the sessions that were entrusted to that key.
func (cs *copies) close(key witness.Key) {
	ctx, cancel := context.WithTimeout(context.Background(), reportWithin)
	defer cancel()
	cs.mu.Lock()
	for id, c := range cs.byID {
		delete(cs.byID, id)
		cs.stopping.Go(func() {
			if key != "" {
				c.reportExit(ctx, key)
			}
			c.close()
		})
	}
	cs.mu.Unlock()
	cs.stopping.Wait()
}

func refuse(w http.ResponseWriter, r *http.Request, err error) {
	problem := wire.ProblemOf(err, r.URL.Path)
	w.Header().Set("Content-Type", wire.ProblemContentType)
	w.WriteHeader(problem.Status)
	_ = json.NewEncoder(w).Encode(problem) // the parent repeats a request that it has no answer to
}
