package config

import (
	"strconv"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/base/lazy"
)

var permilleText = lazy.Regexp(`^(\d{1,4})(?:\.0)? ?(?:‰|permille)$`)

// parsePermille reads a clockDrift such as "5 permille" or "5‰".
//
// Deprecated: write a percentage.
func parsePermille(text string) (drift core.Epsilon, ok bool) {
	m := permilleText().FindStringSubmatch(text)
	if m == nil {
		return 0, false
	}
	n, err := strconv.Atoi(m[1])
	return core.Epsilon(n), err == nil
}

// oldFailoverBound is the shortest maxElectionWindow that release 0.1 accepted.
//
// Deprecated: [Config.Gaps] gives the real worst case. A window between the two only causes a warning.
func (c *Config) oldFailoverBound() time.Duration {
	const roundTrip = 50 * time.Millisecond
	lease := c.ClockDrift.Stretch(c.LeaseDuration)
	return 2*c.ElectionTimeout + max(c.slow(lease)+c.commit().Worst, lease+roundTrip)
}
