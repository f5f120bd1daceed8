package replica

import (
	"errors"
	"fmt"
	"strings"

	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/log/raft"
	"github.com/omnirelay/leadership/core/store"
)

// The evidence for a halt may be gone after a restart: the node that gave it may be down. So the
// disk records a verdict, and the replica refuses to start until an operator has removed it. A cause
// that every start finds again is not recorded, so that the node runs as soon as the cause is gone.
// docs/runbooks/node-halted.md lists every halt and its proof.

// maxVerdictReason limits the stored text of a verdict, in bytes.
const maxVerdictReason = 4096

// condemn halts the replica until an operator has acted. The disk records why, unless the cause is
// [log.HaltUnusable], as it is for any error that names none.
func (r *Replica) condemn(err error) {
	if r.err != nil {
		return
	}
	switch known, ok := errors.AsType[*log.HaltError](err); {
	case !ok:
		err = &log.HaltError{Cause: log.HaltUnusable, Err: err}
	case known.Cause != log.HaltUnusable:
		reason := err.Error()
		reason = strings.ToValidUTF8(reason[:min(len(reason), maxVerdictReason)], "")
		r.verdict = &log.Verdict{Cause: known.Cause, Reason: reason, Build: r.build()}
	}
	r.Halt(err)
}

// build names what this replica supports, for [log.Verdict].
func (r *Replica) build() string {
	return fmt.Sprintf("protocol %d, store layout %d", r.env.Config.MaxVersion, store.Schema)
}

// withRemedy says how to remove a verdict, unless the node must be replaced instead.
func withRemedy(cause log.HaltCause, err error) error {
	switch cause {
	case log.HaltRemoved, log.HaltLostLog, log.HaltEmpty, log.HaltDiverged:
		return err
	}
	return fmt.Errorf(`%w. To start the node again, fix the cause and delete the file "halted" in its data directory`, err)
}

// uphold returns the error of a stored verdict. If the operator has done what the verdict asked
// for, or this start checks its cause again, it has the disk remove the verdict instead.
func (r *Replica) uphold(v *log.Verdict, damaged bool) error {
	switch {
	case v == nil:
		return nil
	case v.Cause == log.HaltEmpty && r.env.Config.Join, v.Cause == log.HaltUnusable,
		v.Cause == log.HaltLostLog && damaged && strings.Contains(v.Reason, "no other voter has a copy"): // stored by release 0.3
		r.verdict = &log.Verdict{}
		return nil
	}
	return withRemedy(v.Cause, &log.HaltError{Cause: v.Cause, Err: earlierHalt{v}})
}

// earlierHalt is the error of a stored verdict. It matches the same errors as the original did.
type earlierHalt struct{ *log.Verdict }

func (e earlierHalt) Error() string { return "this node halted in an earlier run: " + e.Reason }

func (e earlierHalt) Unwrap() error {
	switch e.Cause {
	case log.HaltRemoved:
		return ErrRemoved
	case log.HaltLostLog, log.HaltEmpty:
		return raft.ErrLostLog
	}
	return nil
}
