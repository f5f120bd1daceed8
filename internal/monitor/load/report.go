package load

import (
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/internal/system/bulk"
)

const (
	// leastSeats is the work from which a caller is named. Occasional callers would otherwise each leave a time series behind.
	leastSeats = 0.01
	// maxName limits a caller's name, in bytes.
	maxName = 256
)

// Report is the load of one node. Its callers have distinct names in valid UTF-8, as protobuf and Prometheus require.
type Report struct {
	bulk.Stats
	Totals Totals
	Recent Recent
}

// Report combines the meter's figures with those of the node's queue.
func (m *Meter) Report(queue bulk.Stats) (r Report) {
	r.Classes = queue.Classes
	for _, c := range queue.Callers {
		c.Name = strings.ToValidUTF8(c.Name[:min(len(c.Name), maxName)], "?")
		if i := slices.IndexFunc(r.Callers, func(other bulk.CallerStats) bool { return other.Name == c.Name }); i >= 0 {
			r.Callers[i].Seats += c.Seats
		} else if c.Seats >= leastSeats {
			r.Callers = append(r.Callers, c)
		}
	}
	if m != nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		r.Totals, r.Recent = m.tally.totals, m.tally.recent(time.Now())
	}
	return r
}
