package witness

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/omnirelay/leadership/internal/network/resolve"
)

// privateName is the name under which a private witness runs.
const privateName = "omnirelay-witness"

// Private is a witness that this process has started for itself.
type Private struct {
	// Key is the key that the witness holds.
	Key Key
	// Socket leads to the witness. The report waits until every process that has inherited it has closed it.
	Socket *os.File

	theirs  *os.File // the other end of Socket
	launch  sync.Once
	process *os.Process // nil until it is launched
	reaped  chan struct{}
}

// Start runs this program again as its own witness. The program must call [Enter] first in main.
func Start() (*Private, error) {
	p, err := Prepare()
	if err != nil {
		return nil, err
	}
	if err := p.Launch(); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// Prepare is like [Start], but leaves the process to [Private.Launch]. Until then, lines wait in the socket.
func Prepare() (*Private, error) {
	if os.Getpid() == 1 {
		return nil, errors.New("the kernel would kill a child of process 1 together with it; run a shared witness beside this container")
	}
	own, theirs, err := socketPair()
	if err != nil {
		return nil, err
	}
	p := &Private{Key: NewKey(), Socket: own, theirs: theirs, reaped: make(chan struct{})}
	if err := greet(own, p.Key); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// Launch starts the process. Only the first call has an effect or fails, and concurrent calls wait for it.
func (p *Private) Launch() (err error) {
	p.launch.Do(func() {
		defer p.theirs.Close()
		cmd := &exec.Cmd{Path: "/proc/self/exe", Args: []string{privateName}, Dir: "/", Stdin: p.theirs, SysProcAttr: detached()}
		if err = cmd.Start(); err != nil {
			return
		}
		p.process = cmd.Process
		go func() {
			defer close(p.reaped)
			_ = cmd.Wait() // without a witness the lease applies
		}()
	})
	return err
}

// SetCluster tells the witness where to report.
func (p *Private) SetCluster(c Cluster) (err error) {
	if c.CA, err = filepath.Abs(c.CA); err != nil {
		return err
	}
	c.Dir, _ = os.Getwd() // without it, no relative path works here either
	settings, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return send(p.Socket, fmt.Sprintf("cluster %s\n", settings), nil)
}

// Close ends the witness without a report. Call it after the session was closed in order.
func (p *Private) Close() {
	p.launch.Do(func() { _ = p.theirs.Close() })
	if p.process != nil {
		_ = p.process.Kill() // it may be dead already
		<-p.reaped
	}
	_ = p.Socket.Close()
}

// Hold forbids the private witness behind a socket to report until [Release] is called.
func Hold(socket *os.File) error { return send(socket, lineHold, nil) }

// Release undoes one [Hold].
func Release(socket *os.File) error { return send(socket, lineRelease, nil) }

// Enter runs the private witness if this process was started as one, and then never returns.
func Enter() { EnterWith(nil) }

// EnterWith is [Enter] for a program that also supports direct mode.
func EnterWith(toStore StoreReporter) {
	if os.Args[0] != privateName {
		return
	}
	// A service manager sends SIGTERM to all processes of a service whose main process has died.
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	_ = os.WriteFile("/proc/self/comm", []byte(privateName), 0) // ps would show "exe"
	conn, _ := net.FileConn(os.Stdin)
	socket, ok := conn.(*net.UnixConn)
	if !ok {
		fmt.Fprintln(os.Stderr, privateName+": this helper cannot be run directly; use omnirelay witness")
		os.Exit(1)
	}
	var cluster atomic.Pointer[Cluster]
	cluster.Store(&Cluster{})
	standby := &Standby{Cluster: func() Cluster { return *cluster.Load() }}
	connect := sync.OnceFunc(func() { go standby.Run(context.Background()) })
	connectStore := sync.OnceValue(func() func(context.Context, Key) error {
		c := cluster.Load()
		_ = os.Chdir(c.Dir) // most URLs name no file
		return toStore(context.Background(), c.Endpoints[0])
	})
	hasStore := func() bool { return toStore != nil && cluster.Load().isStore() }
	prepare := func() {
		if hasStore() {
			connectStore()
		}
	}
	report := func(ctx context.Context, key Key) ([]uint64, error) {
		if hasStore() {
			return nil, connectStore()(ctx, key)
		}
		return standby.Report(ctx, key)
	}
	(&Server{Report: report, prepare: prepare, Logger: slog.New(slog.DiscardHandler)}).serve(context.Background(), socket, func(c Cluster) {
		cluster.Store(&c)
		if c.isStore() { // a waiting connection would double those of the database
			return
		}
		resolve.Prefetch(c.Endpoints...)
		if c.KeepConnection {
			connect()
		}
	})
	os.Exit(0)
}
