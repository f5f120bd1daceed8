package direct

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/store"
)

// A copy may exit before it has watched a dead session, or a jump, for a whole lease. It then leaves a sighting, so that
// the next copy on the same host does not count from zero.

const (
	sightingPrefix = "s-"
	sightingFormat = "%d %d %d %d %d"
	// theJump stands for the latest jump where a session is expected.
	theJump core.SessionID = 0
	// sightingSlack covers the difference between two processes' readings of one boot clock.
	sightingSlack = 10 * time.Millisecond
)

// sighting says when a copy first saw a session's renewal, or the jump, in a term.
type sighting struct {
	session      core.SessionID
	term, number uint64
	at           core.Time // by the host's boot clock
	wallNs       int64
}

func parseSighting(h store.Cell) (s sighting, ok bool) {
	if !strings.HasPrefix(h.Name, sightingPrefix) {
		return s, false
	}
	_, err := fmt.Sscanf(string(h.Value), sightingFormat, &s.session, &s.term, &s.number, &s.at, &s.wallNs)
	return s, err == nil
}

func (l *Log) sightingName(id core.SessionID) string {
	return fmt.Sprintf("%s%s-%x", sightingPrefix, l.env.Config.BootID, uint64(id))
}

// current reports whether a sighting is about something that is still being waited out.
func (l *Log) current(s sighting) bool {
	g := l.env.Registry
	if s.session == theJump {
		suspended := slices.ContainsFunc(g.State().Sessions, func(x *logpb.Session) bool { return x.SuspendedAt != 0 })
		return s.term == l.term && (g.Wait() > 0 || suspended)
	}
	_, live := g.Session(s.session)
	return s.term == l.term && live && s.number == l.latest.Renewals[s.session].Number
}

// sightedAt returns when this host first saw a session's latest renewal, or the jump. It is [core.Never] if it left no
// sighting.
func (l *Log) sightedAt(id core.SessionID) core.Time {
	if len(l.latest.Hints) == 0 {
		return core.Never
	}
	name := l.sightingName(id)
	for _, h := range l.latest.Hints {
		if h.Name != name {
			continue
		}
		if s, ok := parseSighting(h); ok && l.current(s) {
			// Both clocks must agree that the time has passed, because clones of a virtual machine share a boot id.
			return max(s.at, l.env.Now.Add(-time.Duration(l.env.Wall-s.wallNs))).Add(sightingSlack)
		}
	}
	return core.Never
}

// newSightings returns the sightings that this host lacks: of the jump, and of sessions that look dead and that this
// copy has never seen renewed.
func (l *Log) newSightings() (hints []store.Cell) {
	if l.env.Config.BootID == "" {
		return nil
	}
	add := func(id core.SessionID, number uint64, at core.Time) {
		s := sighting{id, l.term, number, at, l.env.Wall - int64(l.env.Now.Sub(at))}
		if len(hints) < maxCellsPerCall/2 && !l.sighted[id] && l.current(s) && l.sightedAt(id) == core.Never {
			hints = append(hints, store.Cell{Name: l.sightingName(id), Value: fmt.Appendf(nil, sightingFormat, s.session, s.term, s.number, s.at, s.wallNs)})
		}
	}
	add(theJump, 0, l.termSeenAt)
	for _, s := range l.env.Registry.State().Sessions {
		id := core.SessionID(s.Id)
		w, age := l.keeper.watched[id], time.Duration(l.env.Wall-max(l.latest.Renewals[id].WallNs, s.ResponsiveSinceNs))
		if w != nil && !w.renewed && l.keeper.own[id] == nil && s.SuspendedAt == 0 && (s.Noted || age > core.NoteAfter(time.Duration(s.TtlNs))) {
			add(id, w.number, w.heardAt)
		}
	}
	return hints
}

// noteWritten keeps this copy from writing a sighting twice, which it would do whenever a fetch misses the hints.
func (l *Log) noteWritten(hints []store.Cell) {
	for _, h := range hints {
		if s, ok := parseSighting(h); ok {
			l.sighted[s.session] = true
		}
	}
}
