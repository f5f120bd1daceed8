package main

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatchFileReportsEachChangeOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "node.yaml")
	write := func(text string) func() error {
		return func() error { return os.WriteFile(path, []byte(text), 0o600) }
	}
	synctest.Test(t, func(t *testing.T) {
		if err := write("a")(); err != nil {
			t.Fatal(err)
		}
		var changes atomic.Int32
		watchFile(t.Context(), path, func() { changes.Add(1) })
		for _, step := range []struct {
			name string
			do   func() error
			want int32
		}{
			{"the same contents", write("a"), 0},
			{"other contents of the same size", write("b"), 1},
			{"a missing file", func() error { return os.Remove(path) }, 1},
			{"the file is back", write("b"), 1},
		} {
			if err := step.do(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * watchInterval)
			synctest.Wait()
			if got := changes.Swap(0); got != step.want {
				t.Errorf("%s: %d changes, want %d", step.name, got, step.want)
			}
		}
	})
}

func TestWatchVariableMustBeABoolean(t *testing.T) {
	t.Setenv(watchVariable, "always")
	cmd := newCommand()
	cmd.SetArgs([]string{"serve", "--config", "node.yaml"})
	if err := cmd.ExecuteContext(t.Context()); err == nil || !strings.Contains(err.Error(), `"always" for `+watchVariable) {
		t.Errorf("got %v", err)
	}
}
