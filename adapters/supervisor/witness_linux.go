//go:build !portable

package supervisor

import "github.com/omnirelay/leadership/internal/member/witness"

// proveByExit tells the witness that the exit of this process, the first of a PID namespace, proves that the command
// and its descendants are dead.
func (h *helper) proveByExit() {
	if h.witness != nil && witness.AwaitMe(h.witness) == nil {
		h.allowReport()
	}
}

// allowReport undoes the supervisor's hold on the witness.
func (h *helper) allowReport() {
	if h.witness != nil {
		_ = witness.Release(h.witness) // if this fails, the lease applies
	}
}
