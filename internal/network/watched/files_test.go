package watched

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/poll"
)

// A change that leaves size and time of a young file as they were is noticed a moment later.
func TestAChangeInTheSameTickIsNoticed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	write := func(text string, at time.Time) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, time.Time{}, at); err != nil {
			t.Fatal(err)
		}
	}
	now := time.Now()
	write("before", now)
	f, err := Open("the text", nil, func() (string, error) {
		data, err := os.ReadFile(path)
		return string(data), err
	}, path)
	if err != nil {
		t.Fatal(err)
	}
	write("after!", now)
	poll.Within(t, 5*tick, "a second read", func() bool { return f.Get() == "after!" })
	reads := f.again
	if f.Get(); f.again != reads || !f.again.IsZero() {
		t.Error("an old file is read again and again")
	}
}

// A reading may fail for a reason that passes, like too many open files, and the file never changes again.
func TestAFailedReadingIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "file")
		text, failure := "before", error(nil)
		f, err := Open("the text", nil, func() (string, error) { return text, failure }, path)
		if err := errors.Join(err, os.WriteFile(path, nil, 0o600), os.Chtimes(path, time.Time{}, time.Now().Add(-time.Hour))); err != nil {
			t.Fatal(err)
		}
		text, failure = "after", errors.New("too many open files")
		if got := f.Get(); got != "before" {
			t.Errorf("while it cannot be read: %q", got)
		}
		failure = nil
		time.Sleep(tick)
		if got := f.Get(); got != "after" {
			t.Errorf("when it can be read again: %q", got)
		}
	})
}
