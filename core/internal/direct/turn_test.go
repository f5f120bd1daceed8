package direct

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/store"
)

// heldFor returns how long a copy holds its appends back after a fetch that shows the requests.
func heldFor(l *Log, requests ...turn) time.Duration {
	l.latest = &store.Reply{Lead: &store.Lead{}}
	for _, r := range requests {
		l.latest.Hints = append(l.latest.Hints, r.hint())
	}
	l.yieldTurns()
	return max(l.turns.heldUntil, l.env.Now).Sub(l.env.Now)
}

func TestATurnLeavesHalfOfTheLease(t *testing.T) {
	for ttl, want := range map[time.Duration]time.Duration{time.Second: 500 * time.Millisecond, time.Minute: maxTurn} {
		l := New(&log.Env{Config: log.Config{ID: 1, DirectTTL: ttl}})
		if got := heldFor(l, turn{copy: 2, lasts: time.Hour}); got != want {
			t.Errorf("with a TTL of %v, a copy waits %v; want %v", ttl, got, want)
		}
	}
}

func TestARequestForATurnIsHonouredOnce(t *testing.T) {
	l := New(&log.Env{Config: log.Config{ID: 1, DirectTTL: core.MaxDirectTTL}})
	first, second := turn{copy: 2, index: 1, lasts: time.Second}, turn{copy: 2, index: 5, lasts: time.Second}
	for _, fetch := range []struct {
		name  string
		after time.Duration
		shows []turn
		want  time.Duration
	}{
		{"a new request", 0, []turn{first}, time.Second},
		{"the same request", 400 * time.Millisecond, []turn{first}, 600 * time.Millisecond},
		{"no hints", time.Second, nil, 0},
		{"the ended request", 0, []turn{first}, 0},
		{"the next request", 0, []turn{second}, time.Second},
		{"no hints, much later", 2 * turnKeptFor, nil, 0},
	} {
		l.env.Now = l.env.Now.Add(fetch.after)
		if got := heldFor(l, fetch.shows...); got != fetch.want {
			t.Errorf("after a fetch with %s, the copy waits %v; want %v", fetch.name, got, fetch.want)
		}
	}
	if n := len(l.turns.others); n > 0 {
		t.Errorf("%d old requests are still remembered", n)
	}
}
