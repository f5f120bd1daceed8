//go:build setup && linux

package recovery_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

func hasChild(p *harness.Process) bool {
	lists, _ := filepath.Glob("/proc/" + strconv.Itoa(p.PID()) + "/task/*/children") // the pattern is valid
	for _, list := range lists {
		if children, _ := os.ReadFile(list); len(children) > 0 {
			return true
		}
	}
	return false
}

// The job's lease outlasts the test, so only the witness can end it.
func TestDirectRunStartsItsWitnessOnlyWithASession(t *testing.T) {
	d := newDirectStore(t, storeserver.Postgres)
	job := strings.Fields("run --ttl 10m --scope job --once key --")
	first, began := d.background(d.command(append(job, "sleep", "600")...))
	began()
	waiter, waits := d.background(d.command(append(job, "true")...))
	waits()
	if hasChild(waiter) {
		t.Error("a job without a session has started a helper process")
	}
	first.Kill()
	poll.Until(t, "the waiter's success", func() bool { return strings.Contains(d.says(0, "", "jobs runs --scope job"), "succeeded") })

	_, leads := d.worker("leader")
	leads(0)
	if candidate, _ := d.worker("candidate"); !hasChild(candidate) {
		t.Error("a candidate that can be elected at any moment has no witness")
	}
}
