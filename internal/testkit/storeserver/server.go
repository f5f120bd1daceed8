//go:build unix

// Package storeserver starts private servers of etcd, PostgreSQL, Redis and
// MinIO from the installed programs, on loopback and with their data in a given directory. The servers are for trying
// leaderd out and for tests, and require no password. Like production servers, they keep every acknowledged write on
// disk.
//
// A server is a child of this process. On Linux it dies with this process, even if this process is killed.
package storeserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/internal/system/disk"
)

// Kind is a kind of server.
type Kind string

// The kinds there are.
const (
	Etcd     Kind = "etcd"
	Postgres Kind = "postgres"
	Redis    Kind = "redis"
	S3       Kind = "s3"
)

// Kinds are all of them.
var Kinds = []Kind{Etcd, Postgres, Redis, S3}

const (
	startWithin  = 60 * time.Second // from the start to the first answer, recovery included
	answerWithin = 2 * time.Second  // one question meanwhile
	stopWithin   = 15 * time.Second // from the polite signal to SIGKILL
)

var errRuns = errors.New("the server still runs: stop it first")

// Options say what to start.
type Options struct {
	Kind   Kind
	Dir    string   // holds everything of the server, and is made if it is missing; data in it are gone on with
	Binary string   // the program; empty: the system's
	Args   []string // behind our own, which they may override
	Port   int      // on 127.0.0.1; 0: a free one
	TLS    *TLS     // nil: plain TCP, as PostgreSQL always speaks here
}

// TLS names PEM files. etcd and Redis admit only clients with a certificate of ClientCA.
type TLS struct{ Cert, Key, ClientCA string }

// Server is a running or a stopped server. One goroutine at a time may start, pause and end it.
type Server struct {
	options    Options
	program    program
	secondPort int                           // etcd's for peers, MinIO's for its pages
	user       *syscall.Credential           // nil: as we are
	env        []string                      // beside what all get
	lock       atomic.Pointer[os.File]       // keeps other servers out of the directory: Redis would not notice
	process    atomic.Pointer[spawn.Process] // of the latest start
}

// Start starts a server and returns when it answers. ctx bounds the start, not the life of the server.
// When the program is not installed, the error names the package to install.
func Start(ctx context.Context, o Options) (_ *Server, err error) {
	p, known := programs[o.Kind]
	switch {
	case !known:
		err = fmt.Errorf("unknown kind %q, want etcd, postgres, redis or s3", o.Kind)
	case o.Dir == "":
		err = errors.New("Dir is empty: name a directory for the server's data")
	case o.Binary == "":
		o.Binary, err = p.find()
	}
	if err != nil {
		return nil, err
	}
	if o.Dir, err = makeDir(o.Dir); err != nil {
		return nil, err
	}
	port, err := spawn.FreePorts(2)
	if err != nil {
		return nil, err
	}
	o.Port = cmp.Or(o.Port, port)
	s := &Server{options: o, program: p, secondPort: port + 1}
	if err := s.Restart(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

// makeDir makes a server's directory, and returns its path without symbolic links.
func makeDir(dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err = cmp.Or(err, os.MkdirAll(dir, 0o755), os.MkdirAll(filepath.Join(dir, "data"), 0o700)); err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(dir)
}

// Kind is the kind of the server.
func (s *Server) Kind() Kind { return s.options.Kind }

// Dir is where everything of the server lies.
func (s *Server) Dir() string { return s.options.Dir }

// URL is what a client of this kind is configured with: for PostgreSQL a connection
// URL of the superuser, for the others the address.
func (s *Server) URL() string {
	if s.options.Kind == Postgres {
		return PostgresURL(s.Address())
	}
	return s.Address()
}

// Address is where clients reach it: host:port. It stays the same through restarts.
func (s *Server) Address() string { return loopback(s.options.Port) }

// PID is the process id of the server's first process.
func (s *Server) PID() int { return s.process.Load().PID() }

// Log is the file that the server prints to.
func (s *Server) Log() string { return s.path("server.log") }

func (s *Server) path(name string) string { return filepath.Join(s.Dir(), name) }

func loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// Restart starts a server that was killed or stopped, on the same data and port, and returns when it answers.
func (s *Server) Restart(ctx context.Context) error {
	if !s.process.Load().Ended() {
		return errRuns
	}
	_ = disk.Unlock(s.lock.Swap(nil)) // of a process that ended by itself
	lock, err := disk.Lock(s.path("lock"))
	if errors.Is(err, disk.ErrLocked) {
		return fmt.Errorf("another server uses %s: stop it, or name another directory", s.Dir())
	} else if err != nil {
		return err
	}
	s.lock.Store(lock)
	if err := s.launch(ctx); err != nil {
		s.Kill()
		said, _ := os.ReadFile(s.Log()) // there may be none yet
		return fmt.Errorf("%s at %s: %w\n%s", s.Kind(), s.Address(), err, said[max(0, len(said)-4096):])
	}
	return nil
}

func (s *Server) launch(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startWithin)
	defer cancel()
	args, err := s.program.prepare(s, ctx)
	if err != nil {
		return err
	}
	cmd := s.command(context.Background(), s.options.Binary, append(args, s.options.Args...)...)
	p, err := spawn.StartLogged(cmd, s.Log())
	if err != nil {
		return fmt.Errorf("%s cannot be run: %w", s.options.Binary, err)
	}
	s.process.Store(p)
	return s.awaitAnswer(ctx, p)
}

func (s *Server) awaitAnswer(ctx context.Context, p *spawn.Process) error {
	for {
		once, cancel := context.WithTimeout(ctx, answerWithin)
		err := s.program.answers(s, once)
		cancel()
		// Another server may hold the port: only the answer of one that lives counts.
		if err == nil && !p.Ended() {
			return nil
		}
		select {
		case <-p.Done():
			return fmt.Errorf("it ended before it answered (%s)", p.State())
		case <-ctx.Done():
			return fmt.Errorf("no answer in time: %w", err)
		case <-time.After(25 * time.Millisecond):
		}
	}
}

// command is a program that runs as the server does.
func (s *Server) command(ctx context.Context, path string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Dir, cmd.SysProcAttr = s.Dir(), &syscall.SysProcAttr{Credential: s.user}
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "LC_ALL=C", "TZ=UTC"}, s.env...)
	return cmd
}

func run(cmd *exec.Cmd) error {
	if said, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, said)
	}
	return nil
}

// Stop asks the server to end, kills it when it takes more than 15 s, and waits until it is gone.
func (s *Server) Stop() {
	p := s.process.Load()
	s.Resume()
	p.Signal(syscall.SIGINT) // after SIGTERM PostgreSQL would wait for its clients
	select {
	case <-p.Done():
	case <-time.After(stopWithin):
	}
	s.Kill()
}
