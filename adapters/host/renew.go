package host

import (
	"time"

	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/replica"
)

// renewDuringWrite keeps leases alive while the loop waits for its disk. The caller must hold mu, and must call stop
// without it. A quick write costs only a timer.
func (h *Host) renewDuringWrite() (stop func()) {
	if !h.drive.Renews() {
		return func() {}
	}
	written, stopped := make(chan struct{}), make(chan struct{})
	timer := time.AfterFunc(replica.RenewEvery, func() {
		defer close(stopped)
		for h.renew() {
			select {
			case <-written:
				return
			case <-time.After(replica.RenewEvery):
			}
		}
	})
	return func() {
		if !timer.Stop() {
			close(written)
			<-stopped
		}
	}
}

// renew stands in for one iteration of the loop, and reports whether to continue.
func (h *Host) renew() bool {
	h.withMember(h.tickMember)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.drive.Renew(func(wanted func(*log.Input) bool) []log.Input {
		inputs := h.inbox.takeOnly(wanted)
		h.attachments.taken(inputs)
		return inputs
	})
	return h.drive.Renews()
}
