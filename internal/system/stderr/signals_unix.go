//go:build unix

package stderr

import (
	"os"
	"os/signal"
	"syscall"
)

// surviveWrites disarms the signals that a write can raise: SIGPIPE without a reader, and SIGTTOU in the background of a
// terminal with `stty tostop`.
func surviveWrites() {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // children would inherit an ignored signal
	signal.Ignore(syscall.SIGTTOU)                          // if it were caught, the kernel would repeat the write forever
}
