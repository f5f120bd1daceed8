package quietconn

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"testing"
)

func newPipe(t *testing.T) (r, w *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = r.Close(), w.Close() })
	return r, w
}

func TestAWriteLargerThanAPipeArrivesWhole(t *testing.T) {
	r, w := newPipe(t)
	want := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(want)
	written := make(chan error)
	go func() {
		pipe := Pipe(w)
		_, err := pipe.Write(want)
		written <- errors.Join(err, pipe.Close())
	}()
	got, err := io.ReadAll(Pipe(r))
	if err := errors.Join(err, <-written); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %d of %d bytes, or other ones: %v", len(got), len(want), err)
	}
}

func TestAWriteFailsWhenTheReaderOfAPipeIsGone(t *testing.T) {
	r, w := newPipe(t)
	_ = r.Close()
	if _, err := Pipe(w).Write([]byte{0}); !errors.As(err, new(*os.PathError)) {
		t.Errorf("got %v", err)
	}
}

// A raw system call that blocks would stop the garbage collector, and with it the process.
func TestABlockingPipeIsNotWrapped(t *testing.T) {
	r, _ := newPipe(t)
	r.Fd() // makes it blocking
	if got := Pipe(r); got != r {
		t.Errorf("got %T", got)
	}
}
