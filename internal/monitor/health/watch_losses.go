package health

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// verifyBytesPerMinute limits how much of its own Raft log a node reads again.
const verifyBytesPerMinute = 16 << 20

// losses are the losses of data that a [store.Inspector] cannot find.
type losses struct {
	logDamage  string    // in the files of this node's Raft log
	rolledBack time.Time // when the store of direct mode last lacked entries that this copy had read
}

// VerifyLog checks that a Raft node could start again from its files, until ctx ends. verify may mistake a write in progress for
// damage, so only the same damage twice in a row counts.
func (w *Watch) VerifyLog(ctx context.Context, verify func() (read int64, damage error), logger *slog.Logger) {
	var suspected, reported string
	for pause := store.InspectRest; backoff.Sleep(ctx, pause); {
		read, err := verify()
		found, rest := "", store.InspectRest
		if err != nil {
			found = err.Error()
		}
		if found != "" && found != suspected {
			rest = store.InspectPause
		} else if found != reported {
			if reported = found; found != "" {
				logger.Error("the files of this node's log are missing or damaged; it cannot start from them", "damage", found)
			}
			w.mu.Lock()
			w.machine.losses.logDamage = found
			w.mu.Unlock()
		}
		suspected, pause = found, max(rest, time.Duration(read)*(time.Minute/verifyBytesPerMinute))
	}
}

// StoreLostWrites notes that the store of direct mode was erased or rolled back. The copies go on by themselves, so nothing else shows it.
func (w *Watch) StoreLostWrites() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.machine.losses.rolledBack = time.Now()
}

// findings are warnings: the copies go on, and a node cannot know whether the other nodes' logs are whole.
func (l *losses) findings(node string) (found []*controlpb.Finding) {
	if l.logDamage != "" {
		found = append(found, StoreDamaged.finding(node, fmt.Sprintf("the log of %s is missing or damaged on its disk (%s)", node, l.logDamage),
			"check its disk; restart or replace it only while a majority of the nodes is undamaged; see docs/runbooks/node-damaged.md"))
	}
	if time.Since(l.rolledBack) < StoreDamaged.Lingers() {
		found = append(found, StoreDamaged.finding("", "the store was erased or rolled back, so finished jobs can run again",
			"find out why; check that the services are running, and repeat lost declarations, assignments and cordons"))
	}
	for _, f := range found {
		f.Severity = string(Warning)
	}
	return found
}
