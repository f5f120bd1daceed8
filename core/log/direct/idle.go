package direct

import (
	"fmt"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/store"
)

// A process that exits abruptly may leave a session that neither leads nor campaigns. Nobody waits for its lease, so short-lived
// copies would never expire it. They close it instead. A wrong clock can only make a live member open another, because the
// entry must directly follow the state in which the session holds nothing.

// idleAfter shortens the wait for a session with a long TTL.
const idleAfter = core.MaxDirectTTL / 2

// idleCommands closes the silent sessions that hold nothing, and are older than this copy.
func (l *Log) idleCommands() (commands []*logpb.Command) {
	g := l.env.Registry
	for _, id := range core.SortedKeysWhere(l.keeper.watched, func(w *watchedSession) bool { return !w.renewed }) {
		if s, _ := g.Session(id); id < l.firstSession && s.Led+len(s.Stands) == 0 && l.keeper.own[id] == nil &&
			l.keeper.silentFor(id, l.latest.Renewals) > min(s.TTL, idleAfter) {
			commands = append(commands, &logpb.Command{
				RequestId: fmt.Sprintf("idle/%d", id), Base: g.Revision(), CorrelationId: l.env.MintID(), Actor: l.env.Config.Name,
				Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: uint64(id)}},
			})
		}
	}
	return commands
}

// silentFor returns the time since a live session was opened or renewed, by the wall clocks.
func (k *keeper) silentFor(id core.SessionID, renewals map[core.SessionID]store.Renewal) time.Duration {
	return min(time.Duration(k.env.Wall-renewals[id].WallNs), sinceOpened(k.env.Registry, id, k.env.Wall))
}
