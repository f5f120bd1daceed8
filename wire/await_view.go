package wire

import (
	"cmp"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// CheckAwaitView checks a request to wait for a view that a node received.
func CheckAwaitView(r *controlpb.AwaitViewRequest) error {
	if wait := r.GetWait().AsDuration(); wait < 0 {
		return core.Invalid("wait", "is %v, and must not be negative", wait)
	}
	return cmp.Or(checkPositive("session", r.GetSession()), checkNumber("cursor", r.GetCursor()),
		checkNumber("viewPosition", r.GetViewPosition()))
}
