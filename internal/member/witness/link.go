package witness

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/omnirelay/leadership/internal/system/backoff"
)

const (
	// Variable is the environment variable that names the socket of a shared witness, or is [Off].
	Variable = "OMNIRELAY_WITNESS"
	// DefaultSocket is where a shared witness listens unless it is told otherwise.
	DefaultSocket = "/run/omnirelay/witness.sock"
	// Off, in place of a socket, turns witnessed exits off.
	Off = "off"

	maxLine     = 32 << 10 // bytes; a line with 64 node addresses fits
	greetWithin = 5 * time.Second
)

var redial = backoff.Policy{First: 50 * time.Millisecond, Max: 2 * time.Second}

// Find returns the socket of the witness to use, or "" for none. The program's choice comes first, then [Variable],
// then the socket named in the cluster file, and then [DefaultSocket] if its directory exists.
func Find(chosen, inClusterFile string) string {
	socket := cmp.Or(chosen, os.Getenv(Variable), inClusterFile)
	if socket == Off {
		return ""
	}
	if socket == "" {
		if _, err := os.Stat(filepath.Dir(DefaultSocket)); err == nil {
			return DefaultSocket
		}
	}
	return socket
}

// Link keeps this process entrusted to the shared witness at a socket until ctx ends. It connects again with the same
// key if the witness is absent or restarts. Once Link has returned, no witness reports the key.
func Link(ctx context.Context, socket string, key Key, logger *slog.Logger) {
	keepLinked(ctx, socket, logger, func(conn *net.UnixConn) error { return greet(conn, key) })
}

// LinkNamespace is like [Link], but the witness also waits for the exit of process 1 of this PID namespace. That
// proves that every descendant of this process is dead too.
func LinkNamespace(ctx context.Context, socket string, key Key, logger *slog.Logger) {
	keepLinked(ctx, socket, logger, func(conn *net.UnixConn) error {
		return sendWithFirstProcess(conn, fmt.Sprintf("%s %s %d\n", verbWatchAlso, key, os.Getpid()))
	})
}

func keepLinked(ctx context.Context, socket string, logger *slog.Logger, greet func(*net.UnixConn) error) {
	for failures := 0; ; failures++ {
		watched, err := linkOnce(ctx, socket, greet)
		if ctx.Err() != nil {
			return
		}
		if watched {
			failures = 0
		}
		if failures == 0 {
			logger.Warn("no witness watches this process; after a crash its successors wait for the lease", "socket", socket, "error", err)
		}
		if !backoff.Sleep(ctx, backoff.Jitter(redial.Delay(failures+1))) {
			return
		}
	}
}

func linkOnce(ctx context.Context, socket string, greet func(*net.UnixConn) error) (watched bool, err error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return false, err
	}
	defer func() { _ = conn.Close() }()
	if err := greet(conn.(*net.UnixConn)); err != nil {
		return false, err
	}
	defer io.WriteString(conn, lineHold) //nolint:errcheck // a witness that is gone reports nothing
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Now()) })()
	if err := readAnswer(conn); err != nil {
		return false, err
	}
	_, err = conn.Read(make([]byte, 1))
	return true, fmt.Errorf("the witness closed the connection: %w", err)
}

// verbWatchAlso starts a greeting that carries the pidfd of one more process to wait for.
const verbWatchAlso = "watch-also"

// Lines without arguments.
const (
	lineOK      = "ok\n"
	lineAlso    = "also\n"
	lineHold    = "hold\n"
	lineRelease = "release\n"
)

func greet(conn io.Writer, key Key) error {
	_, err := fmt.Fprintf(conn, "watch %s %d\n", key, os.Getpid())
	return err
}

func readAnswer(conn io.Reader) error {
	answer, err := bufio.NewReader(io.LimitReader(conn, maxLine)).ReadString('\n')
	if err != nil || answer == lineOK {
		return err
	}
	return errors.New(strings.TrimSpace(strings.TrimPrefix(answer, "error ")))
}
