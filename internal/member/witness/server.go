package witness

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/internal/system/disk"
)

const (
	// maxWatched is how many connections a shared witness serves at once.
	maxWatched = 4096
	// exitWithin is how long after its socket has closed a process may take to exit. One that lives on has closed the
	// socket itself or has called exec, and is forgotten.
	exitWithin = time.Minute
)

// Server is a witness.
type Server struct {
	// Report is called with the key of each process that has exited.
	Report func(context.Context, Key) (sessions []uint64, err error)
	Logger *slog.Logger

	prepare func() // if not nil, it is called when the process has exited, while its descendants may still live
}

// Listener is the socket of a shared witness.
type Listener struct {
	*net.UnixListener
	lock *os.File
}

// Listen creates a socket that every local user may connect to. It replaces the socket of a witness that has died.
func Listen(socket string) (*Listener, error) {
	if !Supported {
		return nil, errUnsupported
	}
	if err := os.MkdirAll(filepath.Dir(socket), 0o755); err != nil {
		return nil, err
	}
	if info, err := os.Lstat(socket); err == nil && info.Mode().Type() != os.ModeSocket {
		return nil, fmt.Errorf("%s exists and is not a socket; choose another path", socket)
	}
	lock, err := disk.Lock(socket + ".lock")
	if errors.Is(err, disk.ErrLocked) {
		return nil, fmt.Errorf("another witness listens on %s; one is enough for a machine", socket)
	} else if err != nil {
		return nil, err
	}
	_ = os.Remove(socket) // if one remains, listening fails
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket, Net: "unix"})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%w; the path of a socket may have about 100 bytes", err), disk.Unlock(lock))
	}
	listener := &Listener{l, lock}
	if err := os.Chmod(socket, 0o666); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	return listener, nil
}

// Close removes the socket.
func (l *Listener) Close() error { return errors.Join(l.UnixListener.Close(), disk.Unlock(l.lock)) }

// Serve watches the processes that connect, until ctx ends. It then closes l.
func (s *Server) Serve(ctx context.Context, l *Listener) {
	var serving sync.WaitGroup
	defer serving.Wait()
	defer func() { _ = l.Close() }()
	defer context.AfterFunc(ctx, func() { _ = l.SetDeadline(time.Now()) })()
	slots := make(chan struct{}, maxWatched)
	for {
		conn, err := l.AcceptUnix()
		if err != nil { // such as too many open files
			if !backoff.Sleep(ctx, redial.First) {
				return
			}
			continue
		}
		select {
		case slots <- struct{}{}:
			serving.Go(func() {
				defer func() { <-slots }()
				s.serve(ctx, conn, nil)
			})
		default:
			refuse(conn, fmt.Errorf("this witness already watches %d processes; start another one on another socket", maxWatched))
			_ = conn.Close()
		}
	}
}

func refuse(conn net.Conn, why error) { _, _ = fmt.Fprintf(conn, "error %v\n", why) }

// serve watches one process. A private witness lets the process set the cluster; a shared one passes nil.
func (s *Server) serve(ctx context.Context, conn *net.UnixConn, setCluster func(Cluster)) {
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	w := &watch{lines: lineReader{conn: conn}, setCluster: setCluster}
	defer w.close()
	if err := w.greeting(); err != nil {
		refuse(conn, err)
		return
	}
	_, _ = io.WriteString(conn, lineOK) // the process may be dead already
	if s.prepare != nil {
		peer := w.processes[len(w.processes)-1]
		go func() { // it ends when the pidfd is closed
			if exited(ctx, peer) {
				s.prepare()
			}
		}()
	}
	if err := w.awaitEOF(); err != nil {
		refuse(conn, err)
		return
	}
	if w.holds > 0 || !w.awaitExit(ctx) {
		return
	}
	switch sessions, err := s.Report(ctx, w.key); {
	case err != nil:
		s.Logger.Warn("cannot report an exit; the successors wait for the lease", "pid", w.pid, "error", err)
	case len(sessions) > 0:
		s.Logger.Info("reported an exit", "pid", w.pid, "sessions", sessions)
	}
}

// watch is what a witness knows about one key.
type watch struct {
	lines      lineReader
	setCluster func(Cluster) // nil in a shared witness
	key        Key
	pid        int // as the process sees it
	processes  []*os.File
	holds      int
}

func (w *watch) greeting() error {
	if w.setCluster == nil {
		_ = w.lines.conn.SetReadDeadline(time.Now().Add(greetWithin))
	}
	line, err := w.lines.next()
	_ = w.lines.conn.SetReadDeadline(time.Time{})
	words := strings.Fields(line)
	if len(words) > 0 && words[0] == verbWatchAlso && len(w.lines.files) == 1 {
		words[0], w.processes, w.lines.files = "watch", w.lines.files, nil
	}
	if err != nil || len(words) != 3 || words[0] != "watch" || !ValidKey(words[1]) {
		return errors.New(`the first line must be "watch KEY PID", with a key of 64 lower-case hexadecimal digits`)
	}
	if w.pid, err = strconv.Atoi(words[2]); err != nil || w.pid <= 0 {
		return errors.New("PID must be the id of the connecting process")
	}
	w.key = Key(words[1])
	peer, err := peerProcess(w.lines.conn, w.pid)
	if err == nil {
		w.processes = append(w.processes, peer)
	}
	return err
}

// awaitEOF follows the process's lines until every copy of its socket is closed. After an error nothing is reported.
func (w *watch) awaitEOF() error {
	for {
		line, err := w.lines.next()
		settings, isCluster := strings.CutPrefix(line, "cluster ")
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case line == lineHold:
			w.holds++
		case line == lineRelease && w.holds > 0:
			w.holds--
		case line == lineAlso && w.setCluster != nil && len(w.lines.files) > 0:
			w.processes, w.lines.files = append(w.processes, w.lines.files[0]), w.lines.files[1:]
		case isCluster && w.setCluster != nil:
			var cluster Cluster
			if err := json.Unmarshal([]byte(settings), &cluster); err != nil {
				return err
			}
			w.setCluster(cluster)
		default:
			return fmt.Errorf("unexpected line %.40q; send nothing after the first line", line)
		}
	}
}

// awaitExit reports whether all watched processes exit in time.
func (w *watch) awaitExit(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, exitWithin)
	defer cancel()
	for _, p := range w.processes {
		if !exited(ctx, p) {
			return false
		}
	}
	return true
}

func (w *watch) close() {
	for _, f := range append(w.processes, w.lines.files...) {
		_ = f.Close()
	}
}
