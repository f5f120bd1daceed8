package logqueue

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// output blocks until open is closed, and fails while err is set.
type output struct {
	open chan struct{}
	err  error
	text strings.Builder
}

func (o *output) Write(p []byte) (int, error) {
	if <-o.open; o.err != nil {
		return 0, o.err
	}
	return o.text.Write(p)
}

func TestABlockedOutputDropsRoutineLinesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &output{open: make(chan struct{})}
		h := New(slog.NewTextHandler(out, nil))
		logger, filler := slog.New(h), strings.Repeat("x", 64<<10)
		const lines = 2 * maxBytes / (64 << 10)
		for i := range lines {
			logger.With("n", i).Info("routine", "filler", filler)
		}
		dropped := h.Dropped()
		if dropped < lines/2 || dropped > lines/2+2 {
			t.Errorf("%d of %d lines were dropped, want half", dropped, lines)
		}
		logger.WithGroup("g").Error("urgent", "filler", filler)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		h.Flush(ctx) // must return although the output is blocked

		close(out.open)
		h.Flush(t.Context())
		rest := out.text.String()
		for _, want := range []string{"n=0 ", "n=1 ", fmt.Sprintf("n=%d ", lines-dropped-1), "msg=urgent g.filler="} {
			var found bool
			if _, rest, found = strings.Cut(rest, want); !found {
				t.Fatalf("%q is missing or out of order", want)
			}
		}
		logger.Info("later", "filler", filler)
		h.Flush(t.Context())
		if text := out.text.String(); strings.Count(text, fmt.Sprintf("lines=%d\n", dropped)) != 1 || !strings.Contains(text, "msg=later") {
			t.Error("the log must report the dropped lines once, and then continue")
		}
	})
}

func TestOnlyABurstIsDelayed(t *testing.T) {
	for lines, want := range map[int]time.Duration{burstLines - 1: 0, 3 * burstLines: burstPause} {
		synctest.Test(t, func(t *testing.T) {
			out := &output{open: make(chan struct{})}
			h := New(slog.NewTextHandler(out, nil))
			for range lines {
				slog.New(h).Info("elected")
			}
			began := time.Now()
			close(out.open)
			h.Flush(t.Context())
			if took, written := time.Since(began), strings.Count(out.text.String(), "\n"); took != want || written != lines {
				t.Errorf("%d of %d lines were written after %v of virtual time, want %v", written, lines, took, want)
			}
		})
	}
}

func TestFailedWritesAreCountedAndReportedLater(t *testing.T) {
	out := &output{open: make(chan struct{}), err: io.ErrClosedPipe}
	close(out.open)
	h := New(slog.NewTextHandler(out, nil))
	slog.New(h).Info("lost")
	h.Flush(t.Context())
	out.err = nil
	slog.New(h).Info("written")
	h.Flush(t.Context())
	if text := out.text.String(); h.Dropped() != 1 || !strings.Contains(text, "lines=1\n") {
		t.Errorf("%d lines counted as dropped, and the log is %q", h.Dropped(), text)
	}
}

func TestDerivedLoggersShareOneQueue(t *testing.T) {
	h := New(slog.DiscardHandler)
	if New(slog.New(h).With("a", 1).Handler()).queue != h.queue {
		t.Error("a second queue was added")
	}
}
