//go:build unix

package conform

import (
	"testing"
	"time"
)

// The bugs that only a pause reveals are tested in virtual time, so this tests the real pause.
func TestAPausedProcessAnswersOnlyAfterItResumes(t *testing.T) {
	m, err := new(localMachine).Start([]string{"cat"}, nil, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer m.Stop()
	m.Pause()
	m.Send("check")
	select {
	case line := <-m.Lines():
		t.Fatalf("the paused process printed %q", line)
	case <-time.After(100 * time.Millisecond):
	}
	m.Resume()
	if line := <-m.Lines(); line != "check" {
		t.Errorf("the resumed process printed %q, want check", line)
	}
}
