//go:build !linux || portable

package supervisor

import (
	"errors"
	"os"

	"github.com/omnirelay/leadership/internal/system/clock"
)

// Elsewhere than on Linux one helper stands between the supervisor and the command:
//
//	supervisor   the one that was called: it holds the leadership
//	└─ keeper    kills all at the deadline, or when the supervisor is gone
//	   └─ CMD and its descendants
const firstHelper, helpers = "omnirelay-keeper", "omnirelay-keeper"

var bodies = map[string]func(*helper) error{firstHelper: keep}

// Survey checks that the requested isolation works on this machine, and returns an error if it does not. Only
// [None] is available outside Linux.
func Survey(wish Isolation) (Site, error) {
	if wish != Auto && wish != None {
		return Site{}, errors.New("this isolation is available only on Linux")
	}
	site := Site{Isolation: None, Warning: weakness}
	if clock.Weakness != "" {
		site.Warning += "; " + clock.Weakness
	}
	return site, nil
}

// There are no namespaces or cgroups to try, make and remove.
func answerProbe()           {}
func enterExec()             {}
func (*Site) prepare() error { return nil }
func (*Site) finish()        {}

// awaitHandlers cannot ask the kernel for signals that are on their way.
func awaitHandlers() {}

// unblock leaves the pipe of the orders as it is, because the keeper polls the clock anyway.
func unblock(uintptr) {}

func executable() (string, error) { return os.Executable() }

// keep is the body of the keeper.
func keep(h *helper) error {
	if err := bindGroup(); err != nil {
		return err
	}
	withstand()
	if err := h.awaitSchedule(); err != nil {
		return err
	}
	awaitOthers, err := trackDescendants()
	if err != nil {
		return err
	}
	cmd, err := h.spawn(nil)
	if err != nil {
		return err
	}
	h.attend(cmd, func(changed func(change)) {
		if awaitExit(cmd, changed) == nil {
			awaitOthers()
		}
	}, func() error { return nil })
	killOwnGroup()
	return nil
}
