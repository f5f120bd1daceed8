package direct

import (
	"os"
	"strconv"

	"github.com/omnirelay/leadership/internal/monitor/health"
)

// Volatile is part of service.JobSource.
func (s source) Volatile() bool {
	if !s.copy.store.conn.volatile.Load() {
		return false
	}
	accepted, _ := strconv.ParseBool(os.Getenv(health.AcceptLossVariable)) // any other value gets the refusal, which names a valid one
	return !accepted
}
