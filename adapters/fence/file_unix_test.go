//go:build unix

package fence_test

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/omnirelay/leadership/adapters/fence"
)

func TestAFileReopensWhileTheProgramStartsProcesses(t *testing.T) {
	path := filepath.Join(t.TempDir(), "marks")
	finished := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < 100 && err == nil; i++ {
			err = exec.CommandContext(t.Context(), "true").Run()
		}
		finished <- err
	}()
	for len(finished) == 0 && !t.Failed() {
		file, err := fence.OpenFile(path)
		if err == nil {
			err = file.Close()
		}
		if err != nil {
			t.Error(err)
		}
	}
	if err := <-finished; err != nil {
		t.Error(err)
	}
}
