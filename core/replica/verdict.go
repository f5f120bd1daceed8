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
// disk records a verdict, and the replica refuses to start until an operator has removed it.

// maxVerdictReason limits the stored text of a verdict, in bytes. It may quote a store's answer.
const maxVerdictReason = 4096

// condemn halts the replica, and has the disk record why.
func (r *Replica) condemn(err error) {
	if r.err != nil {
		return
	}
	cause := log.HaltUnusable
	if known, ok := errors.AsType[*log.HaltError](err); ok {
		cause = known.Cause
	} else {
		err = &log.HaltError{Cause: cause, Err: err}
	}
	reason := err.Error()
	reason = strings.ToValidUTF8(reason[:min(len(reason), maxVerdictReason)], "")
	r.verdict = &log.Verdict{Cause: cause, Reason: reason, Build: r.build()}
	r.Halt(withRemedy(cause, err))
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
// for, it has the disk remove the verdict instead.
func (r *Replica) uphold(v *log.Verdict) error {
	switch {
	case v == nil:
		return nil
	case v.Cause == log.HaltEmpty && r.env.Config.Join, v.Cause == log.HaltUnusable && v.Build != r.build():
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
