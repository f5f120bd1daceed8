// Package terminaltest provides a pseudo-terminal whose other end is controlled
// by a test.
package terminaltest

import (
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creack/pty"
)

// within bounds every wait of a test.
const within = 20 * time.Second

// Terminal is a terminal: a program has one end, the test types and reads at the other.
type Terminal struct {
	// File is what the program takes for its terminal.
	File *os.File

	tb      testing.TB
	control *os.File

	mu   sync.Mutex
	said strings.Builder
}

// Open opens a terminal of so many columns and rows. It is closed when the test ends.
func Open(tb testing.TB, columns, rows int) *Terminal {
	tb.Helper()
	control, file, err := pty.Open()
	if err != nil {
		tb.Fatal(err)
	}
	t := &Terminal{File: file, tb: tb, control: control}
	t.Resize(columns, rows)
	done := make(chan struct{})
	go t.read(done)
	tb.Cleanup(func() {
		_ = file.Close() // the last one: the reader's read fails then
		<-done
		_ = control.Close()
	})
	return t
}

func (t *Terminal) read(done chan<- struct{}) {
	defer close(done)
	buffer := make([]byte, 4096)
	for {
		n, err := t.control.Read(buffer)
		t.mu.Lock()
		t.said.Write(buffer[:n])
		t.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// Resize changes the size. The program is told by whoever runs it: it has no session of
// its own.
func (t *Terminal) Resize(columns, rows int) {
	t.tb.Helper()
	if err := pty.Setsize(t.control, &pty.Winsize{Cols: uint16(columns), Rows: uint16(rows)}); err != nil {
		t.tb.Fatal(err)
	}
}

// Type types text.
func (t *Terminal) Type(text string) {
	t.tb.Helper()
	if _, err := t.control.WriteString(text); err != nil {
		t.tb.Fatal(err)
	}
}

// Said is all that was written to the terminal so far.
func (t *Terminal) Said() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.said.String()
}

// Await waits until what was written behind from contains text, and returns where that
// ends.
func (t *Terminal) Await(from int, text string) (end int) {
	t.tb.Helper()
	for deadline := time.Now().Add(within); time.Now().Before(deadline); time.Sleep(2 * time.Millisecond) {
		if i := strings.Index(t.Said()[from:], text); i >= 0 {
			return from + i + len(text)
		}
	}
	t.tb.Fatalf("the terminal never showed %q:\n%q", text, t.Said()[from:])
	return 0
}
