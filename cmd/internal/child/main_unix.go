//go:build unix

package child

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/omnirelay/leadership/internal/system/buildinfo"
	"github.com/omnirelay/leadership/internal/system/stderr"
)

const (
	exitWithin = 2 * time.Second // from the end of the channel to the end of a parent that is exiting
	maxStreams = 4096            // concurrent requests over HTTP/2; a call has up to four
	maxThreads = 2               // a large machine would only cost memory
)

// Main serves the parent until it has closed the channel, and returns the exit code. args begin with [Command]. If
// instead is not nil, it answers in place of the stores.
func Main(args []string, instead http.Handler) int {
	// The parent needs this process to release its scopes, also when a terminal or a service manager signals both.
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT)
	messages, flush := stderr.Detach(os.Stderr)
	defer flush()
	runtime.GOMAXPROCS(min(runtime.GOMAXPROCS(0), maxThreads))
	if err := serve(args, instead, messages); err != nil {
		fmt.Fprintf(messages, "omnirelay %s: %v\n", buildinfo.Version(), err)
		return 1
	}
	return 0
}

func serve(args []string, handler http.Handler, messages io.Writer) error {
	if len(args) != 2 || args[0] != Command {
		return errors.New("only the Python and Node.js packages start this program")
	}
	if args[1] != overSockets && args[1] != overStream {
		return fmt.Errorf("unknown protocol %.40q; install the program of the package's release", args[1])
	}
	parent := os.Getppid()
	channel, err := openChannel(args[1] == overStream)
	if err != nil {
		return err
	}
	closeInherited()
	key, pid, err := channel.greet()
	if err != nil {
		return err
	}
	stores := newCopies(slog.New(slog.NewTextHandler(messages, &slog.HandlerOptions{Level: slog.LevelWarn})).With("logger", "leadership"))
	if handler == nil {
		handler = stores
	}
	// The server has no timeouts, because a parent that is paused must find its connections as it left them.
	server := &http.Server{
		Handler: handler, Protocols: new(http.Protocols), HTTP2: &http.HTTP2Config{MaxConcurrentStreams: maxStreams},
		ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
	}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	_ = server.Serve(channel) // returns when the parent and all its forks have closed the channel
	_ = server.Close()
	if channel.quits || pid != parent || !awaitExit(parent) { // the exit of a wrapper proves nothing
		key = ""
	}
	stores.close(key)
	return nil
}

// awaitExit reports whether the parent has exited. A parent that has only closed the channel may still hold a lease.
func awaitExit(parent int) bool {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(exitWithin); os.Getppid() == parent; <-tick.C {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// closeInherited closes what the parent has left open, such as a server's listening socket. Go marks its own descriptors.
func closeInherited() {
	entries, _ := os.ReadDir("/dev/fd") // without it, they stay open for as long as this process runs
	for _, entry := range entries {
		if fd, err := strconv.Atoi(entry.Name()); err == nil && fd > syscall.Stderr {
			if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err == nil && flags&unix.FD_CLOEXEC == 0 {
				_ = unix.Close(fd)
			}
		}
	}
}
