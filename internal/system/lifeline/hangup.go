package lifeline

import (
	"context"
	"os/signal"
	"syscall"
)

// UntilHangup returns a context that also ends when the terminal closes, so that a parent can stop its children. Under
// nohup, the terminal stays ignored.
func UntilHangup(ctx context.Context) (context.Context, context.CancelFunc) {
	if signal.Ignored(syscall.SIGHUP) {
		return context.WithCancel(ctx)
	}
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}
