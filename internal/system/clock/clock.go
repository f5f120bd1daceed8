// Package clock reads the clock that measures leases. That clock never goes
// backwards, keeps counting while the machine is suspended, and is not slewed by a time daemon. [Weakness] reports
// which of these properties the platform lacks.
package clock

import (
	"log/slog"

	"github.com/omnirelay/leadership/core"
)

// Source is what leases are measured with: the machine's Clock, or in tests one that
// stands still, or runs in virtual time. It never goes back.
type Source interface{ Now() core.Time }

// Warn tells of the Weakness, if there is one.
func Warn(logger *slog.Logger) {
	if Weakness != "" {
		logger.Warn(Weakness)
	}
}
