package health

import (
	"fmt"
	"time"

	"github.com/omnirelay/leadership/wire/controlpb"
)

// workerTroubles reports each worker that does not open its shards.
func (a Advisor) workerTroubles(status *controlpb.ReadStatusResponse) (all []Trouble) {
	for _, w := range status.GetTroubledWorkers() {
		name := Name(w.GetMemberId(), w.GetProcess())
		if len(w.GetUnopened()) == 0 {
			all = append(all, Trouble{
				fmt.Sprintf("%s keeps failing to open shards, or dying with them; it is tried again in %v", name, w.GetRetryIn().AsDuration().Round(time.Second)),
				"read its log, and repair it or roll it back",
			})
			continue
		}
		shards, them := w.GetUnopened()[0], "it"
		if n := int(w.GetUnopenedCount()); n > 1 {
			shards, them = firstOf(n, "shards", w.GetUnopened()), "them"
		}
		all = append(all, Trouble{
			fmt.Sprintf("%s leads %s, but has not opened %s after %v", name, shards, them, w.GetUnopenedFor().AsDuration().Round(time.Second)),
			"read its log; unless it needs that long, roll it back, or run " + a.command("mesh", "peers", "drain", name),
		})
	}
	return all
}
