package node

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/omnirelay/leadership/internal/system/logqueue"
)

// flushWithin bounds how long a log that nobody reads may delay a shutdown.
const flushWithin = 2 * time.Second

// queuedLogger returns a logger that never blocks the node, whatever its output does.
func queuedLogger(logger *slog.Logger) *slog.Logger {
	return slog.New(logqueue.New(cmp.Or(logger, slog.Default()).Handler()))
}

// flushLog waits for the node's last log lines to be written.
func (n *Node) flushLog() {
	ctx, cancel := context.WithTimeout(context.Background(), flushWithin)
	defer cancel()
	logqueue.New(n.logger.Handler()).Flush(ctx) // New returns the logger's own queue
}
