package health

import (
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestOnlyLastingDamageOfALogIsATrouble(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var w Watch
		var verify atomic.Pointer[func(call int64) (int64, error)]
		var calls atomic.Int64
		after := func(d time.Duration, want int, f func(call int64) (int64, error)) {
			t.Helper()
			verify.Store(&f)
			time.Sleep(d)
			w.mu.Lock()
			defer w.mu.Unlock()
			if got := w.machine.losses.findings("node-1"); len(got) != want {
				t.Errorf("the findings are %v, want %d", got, want)
			}
		}
		go w.VerifyLog(t.Context(), func() (int64, error) { return (*verify.Load())(calls.Add(1)) }, slog.New(slog.DiscardHandler))
		after(time.Minute, 0, func(call int64) (int64, error) { return 0, fmt.Errorf("frame %d is being written", call) })
		after(30*time.Second, 1, func(int64) (int64, error) { return 0, errors.New("wal-1 is missing") })
		calls.Store(0)
		after(time.Hour, 0, func(int64) (int64, error) { return 10 * verifyBytesPerMinute, nil })
		if got := calls.Load(); got < 6 || got > 7 {
			t.Errorf("a log that takes ten minutes was read %d times in an hour", got)
		}
	})
}
