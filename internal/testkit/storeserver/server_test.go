//go:build setup && unix

package storeserver

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"
)

func mustStart(t *testing.T, o Options) *Server {
	t.Helper()
	if o.Dir == "" {
		o.Dir = t.TempDir()
	}
	s, err := Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Kill)
	return s
}

// Killed, paused and stopped, all processes of a server are. That it keeps its data through that, and
// through copies, is seen by the tests of adapters/stores.
func TestEveryProcess(t *testing.T) {
	for _, kind := range Kinds {
		t.Run(string(kind), func(t *testing.T) {
			s := mustStart(t, Options{Kind: kind})
			s.Pause()
			pids := append(descendants(s.PID()), s.PID())
			for _, pid := range pids {
				rests := func() bool { state := stateOf(pid); return state == 'T' || gone(state) }
				if await(rests); !rests() {
					t.Errorf("process %d of %d is in state %c, want T", pid, len(pids), stateOf(pid))
				}
			}
			if kind == Postgres && len(pids) < 4 {
				t.Errorf("found %d processes of PostgreSQL, want the writers as well", len(pids))
			}
			s.Resume()
			if err := s.program.answers(s, t.Context()); err != nil {
				t.Errorf("after the pause: %v", err)
			}
			for name, end := range map[string]func(){"Kill": s.Kill, "Stop": s.Stop} {
				s.Pause()
				pids := append(descendants(s.PID()), s.PID())
				end()
				for _, pid := range pids {
					if state := stateOf(pid); !gone(state) {
						t.Errorf("process %d is in state %c after %s", pid, state, name)
					}
				}
				if err := s.Restart(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			if err := s.RestoreFrom(t.TempDir()); err == nil {
				t.Error("a copy was restored under a running server")
			}
		})
	}
}

func TestServersFromOneTemplateShareNeitherDataNorIdentity(t *testing.T) {
	templates := t.TempDir()
	t.Setenv(templatesEnv, templates)
	identities := map[int64]bool{}
	for range 3 {
		conn, err := pgx.Connect(t.Context(), mustStart(t, Options{Kind: Postgres}).URL())
		if err != nil {
			t.Fatal(err)
		}
		var identity int64
		if err := conn.QueryRow(t.Context(), "SELECT system_identifier FROM pg_control_system()").Scan(&identity); err != nil {
			t.Fatal(err)
		}
		identities[identity] = true
		if _, err := conn.Exec(t.Context(), "CREATE TABLE once ()"); err != nil {
			t.Error(err)
		}
		_ = conn.Close(t.Context())
	}
	if kept, _ := os.ReadDir(templates); len(kept) != 1 || len(identities) != 3 {
		t.Errorf("three servers left the templates %v, and have the identities %v", kept, identities)
	}
}

func TestOneServerPerDirectory(t *testing.T) {
	dir := t.TempDir()
	s := mustStart(t, Options{Kind: Redis, Dir: dir})
	if _, err := Start(t.Context(), Options{Kind: Redis, Dir: dir}); err == nil || !strings.Contains(err.Error(), "another server uses") {
		t.Fatalf("a second server in one directory: %v", err)
	}
	s.Stop()
	mustStart(t, Options{Kind: Redis, Dir: dir})
}

func TestStartSaysWhatIsWrong(t *testing.T) {
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	taken := l.Addr().(*net.TCPAddr).Port
	for name, c := range map[string]struct {
		o    Options
		want string
	}{
		"kind":      {Options{Kind: "mysql", Dir: t.TempDir()}, "want etcd, postgres, redis or s3"},
		"directory": {Options{Kind: Etcd}, "Dir is empty"},
		"binary":    {Options{Kind: Etcd, Dir: t.TempDir(), Binary: "/nowhere/etcd"}, "/nowhere/etcd cannot be run"},
		"argument":  {Options{Kind: Redis, Dir: t.TempDir(), Args: []string{"--appendonly", "perhaps"}}, "argument must be 'yes' or 'no'"},
		"port":      {Options{Kind: Redis, Dir: t.TempDir(), Port: taken}, "ddress already in use"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := Start(t.Context(), c.o); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Fatalf("%v, want it to say %q", err, c.want)
			}
		})
	}
}

func TestMissingProgramNamesThePackage(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	for kind, want := range map[Kind]string{Etcd: "etcd-server", Redis: "redis-server"} {
		if _, err := Start(t.Context(), Options{Kind: kind, Dir: t.TempDir()}); err == nil || !strings.HasSuffix(err.Error(), "apt-get install "+want) {
			t.Errorf("%s: %v, want the package %s", kind, err, want)
		}
	}
}

// TestServersDieWithUs starts this test's binary again, as a process that starts a
// server and is then killed.
func TestServersDieWithUs(t *testing.T) {
	if dir := os.Getenv("STORESERVER_START_IN"); dir != "" {
		s, err := Start(t.Context(), Options{Kind: Kind(os.Getenv("STORESERVER_KIND")), Dir: dir})
		if err != nil {
			t.Fatal(err)
		}
		fmt.Println("STARTED", s.PID())
		select {}
	}
	for _, kind := range Kinds {
		t.Run(string(kind), func(t *testing.T) {
			cmd := exec.Command(os.Args[0], "-test.run=^TestServersDieWithUs$", "-test.v")
			cmd.Env = append(os.Environ(), "STORESERVER_START_IN="+t.TempDir(), "STORESERVER_KIND="+string(kind))
			out, err := cmd.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			pid := 0
			for lines := bufio.NewScanner(out); pid == 0 && lines.Scan(); {
				_, _ = fmt.Sscanf(lines.Text(), "STARTED %d", &pid)
			}
			pids := append(descendants(pid), pid)
			if pid == 0 {
				t.Fatal("no server was started")
			}
			if err := cmd.Process.Signal(syscall.SIGKILL); err != nil {
				t.Fatal(err)
			}
			_ = cmd.Wait() // killed
			for _, pid := range pids {
				await(func() bool { return gone(stateOf(pid)) })
				if state := stateOf(pid); !gone(state) {
					t.Errorf("process %d is in state %c after its starter was killed", pid, state)
				}
			}
		})
	}
}
