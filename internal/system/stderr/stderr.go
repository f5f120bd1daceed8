// Package stderr makes a process independent of the reader of its standard error. A process that renews leases or reports
// exits must go on if that reader has gone or is stuck.
package stderr

import (
	"context"
	"io"
	"log"
	"os"
	"time"

	"google.golang.org/grpc/grpclog"

	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/internal/system/logqueue"
)

// lastLinesWithin bounds how long a reader that is stuck may delay the exit.
const lastLinesWithin = time.Second

// Detach returns a writer to out that never blocks, fails or raises a fatal signal. It sends the output of package log,
// of the default slog logger and of gRPC there too. Call it once, before any other goroutine logs, and call flush before
// the process exits.
func Detach(out io.Writer) (queued io.Writer, flush func()) {
	surviveWrites()
	w := logqueue.NewWriter(out)
	log.SetOutput(w)
	if os.Getenv("GRPC_GO_LOG_SEVERITY_LEVEL") == "" { // a user who debugs gRPC keeps its own logger
		grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, w))
	}
	return w, func() {
		ctx, cancel := backoff.WithWakingTimeout(context.Background(), lastLinesWithin)
		defer cancel()
		w.Flush(ctx)
	}
}
