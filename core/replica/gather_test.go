package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core/coretest"
)

func TestOnlyReportsWaitAndOnlyBehindALongQueue(t *testing.T) {
	const report = "opened 1 s 1"
	for name, c := range map[string]struct {
		before []string
		long   bool
		last   string // follows ten reports, a millisecond apart
		// entries is how many are written at once, and later how many more within gatherTime.
		entries, later uint64
	}{
		"no queue":      {nil, false, report, 11, 0},
		"a long queue":  {nil, true, report, 1, 1},
		"a resignation": {nil, true, "resign 1 s 1", 2, 0},
		"a new session": {nil, true, "open x ttl=1h", 2, 0},
		"a drain":       {[]string{"cordon w drain=1"}, true, report, 11, 0},
		"an assignment": {[]string{"open ctl stands=global ttl=1h", "declare global-control", "assign s to=absent leading=global-control fence=2"}, true, report, 11, 0},
	} {
		b := newBench(t, 1, nil)
		b.run(2 * time.Second)
		b.lines(t, append([]string{"open w stands=custom ttl=1h", "declare s"}, c.before...)...)
		b.run(time.Second)
		n, began := b.registrar(), b.registry().Revision()
		n.replica.duties.queue.long = c.long
		for i := range 11 {
			line := coretest.Parse(t, report)
			if i == 10 {
				line = coretest.Parse(t, c.last)
			}
			command := coretest.Commands[line.Verb](line)
			command.RequestId, command.Base = fmt.Sprint("q", i), began
			n.ask(command)
			b.run(time.Millisecond)
		}
		entries := b.registry().Revision() - began
		b.run(gatherTime - 10*time.Millisecond)
		later, pending := b.registry().Revision()-began-entries, n.replica.Status().PendingRequests
		if entries != c.entries || later != c.later || pending > 0 {
			t.Errorf("%s: %d entries, %d later, and %d requests unanswered; want %d, %d and none", name, entries, later, pending, c.entries, c.later)
		}
	}
}
