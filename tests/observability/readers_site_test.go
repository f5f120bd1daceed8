//go:build setup && linux

package observability_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/localcluster"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

type mode string

const (
	onNodes      mode = "nodes"
	inDirectMode mode = "direct"
)

const (
	leaderScope = "billing/worker"
	leaderTTL   = 10 * time.Second
	// patientNodes keeps a busy machine from causing troubles of its own.
	patientNodes = "leaseDuration: 10s\nmaxElectionWindow: 30s\nelectionTimeout: 2s\nheartbeatInterval: 500ms\n"
	grant        = `access: {grants: [{match: "spiffe://cluster-test/member/*", scopes: ["*"]}]}` + "\n"
	// commandWithin only ends a command that hangs.
	commandWithin = 2 * time.Minute
)

// A site is one registry with its store, its page and a service that leads.
type site struct {
	t    *testing.T
	mode mode
	disk string // a small file system that holds the store's data

	server  *storeserver.Server // nil with Raft
	admin   storeAdmin          // nil with Raft
	data    storedLog
	cluster *harness.Cluster // nil in direct mode
	older   string           // a copy of the data from before the leader's election

	env       []string // selects the registry
	page      string   // its URL
	leader    *harness.Process
	leaderLog string
	ttl       time.Duration // of the leader
	jobs      int           // that were started
	scrapes   scrapeHistory
}

// onDisk puts a harness's files into a directory.
type onDisk struct {
	testing.TB
	dir string
}

func (d onDisk) TempDir() string {
	dir, err := os.MkdirTemp(d.dir, "")
	must(d, err)
	return dir
}

func newSite(t *testing.T, mode mode, store string) *site {
	s := &site{t: t, mode: mode, disk: t.TempDir(), ttl: leaderTTL}
	mount(t, "tmpfs", s.disk, 0, "size=256m")
	switch {
	case store == harness.Raft:
		s.startNodes(onDisk{t, s.disk}, 3, "")
		s.data = raftFiles{t, s.cluster}
	case mode == onNodes:
		s.startStore(storeserver.Kind(store))
		s.startNodes(t, 2, fmt.Sprintf("registry: {store: %s, %s}\n", store, s.admin.settings()))
	default:
		s.startStore(storeserver.Kind(store))
		s.env = []string{"OMNIRELAY_STORE=" + s.admin.url()}
		must(t, s.runJob()) // creates the registry
	}
	s.startPage()
	s.leaderLog = s.newLog("the leaders")
	return s
}

func mount(t *testing.T, source, dir string, flags uintptr, options string) {
	t.Helper()
	if err := syscall.Mount(source, dir, "tmpfs", flags, options); err != nil {
		t.Fatalf("mount, which needs root: %v", err)
	}
	t.Cleanup(func() { must(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
}

func (s *site) startStore(kind storeserver.Kind) {
	o := storeserver.Options{Kind: kind, Dir: filepath.Join(s.disk, "store")}
	if kind == storeserver.Etcd {
		o.Args = []string{"--quota-backend-bytes=8388608", "--bcrypt-cost=4"}
	}
	server, err := storeserver.Start(s.t.Context(), o)
	must(s.t, err)
	s.t.Cleanup(server.Kill)
	s.server = server
	s.admin = newAdmin(s)
	s.data = s.admin
}

// startNodes lists the registrar last in the cluster file, so that a reader of one node asks the one that knows least.
func (s *site) startNodes(t testing.TB, nodes int, settings string) {
	s.cluster = harness.New(t, harness.Options{Nodes: nodes, Settings: patientNodes + grant + settings})
	file, err := client.ReadCluster(s.cluster.ManifestPath())
	must(t, err)
	registrar := s.cluster.AwaitRegistrar(harness.StartWithin)
	i := slices.IndexFunc(file.Nodes, func(n client.ClusterNode) bool { return n.ID == registrar.ID })
	file.Nodes = slices.Concat(file.Nodes[i+1:], file.Nodes[:i+1])
	dir := s.t.TempDir()
	member, err := s.cluster.Authority.IssueMember("worker")
	must(t, err)
	file.Clients["member"] = &client.ClusterClient{Cert: filepath.Join(dir, "member.pem"), Key: filepath.Join(dir, "member-key.pem")}
	must(t, member.Save(file.Clients["member"].Cert, file.Clients["member"].Key))
	path := filepath.Join(dir, client.ClusterFile)
	must(t, os.WriteFile(path, localcluster.Encode(file), 0o600))
	s.env = []string{"OMNIRELAY_CLUSTER=" + path}
}

func (s *site) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, harness.Omnirelay().Path, args...)
	cmd.Env = slices.Concat(os.Environ(), []string{"OMNIRELAY_STORE=", "OMNIRELAY_CLUSTER=", "OMNIRELAY_WITNESS=off"}, s.env)
	return cmd
}

// omnirelay runs a command to its end. Any goroutine may call it.
func (s *site) omnirelay(args ...string) (stdout, stderr string, code int) {
	harness.Omnirelay() // the first call builds the programs, which must not count
	ctx, cancel := context.WithTimeout(s.t.Context(), commandWithin)
	defer cancel()
	var out, errs strings.Builder
	cmd := s.command(ctx, args...)
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); cmd.ProcessState.ExitCode() < 0 {
		s.t.Errorf("omnirelay %v: %v", args, err)
	}
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

// background starts a command that appends its output to a file.
func (s *site) background(log string, args ...string) *harness.Process {
	out, err := os.OpenFile(log, os.O_WRONLY|os.O_APPEND, 0)
	must(s.t, err)
	defer out.Close()
	cmd := s.command(context.Background(), args...)
	cmd.Stdout, cmd.Stderr = out, out
	return harness.Start(s.t, cmd)
}

// newLog returns an empty file whose end a failed test shows.
func (s *site) newLog(of string) string {
	log := filepath.Join(s.t.TempDir(), "log")
	must(s.t, os.WriteFile(log, nil, 0o600))
	s.t.Cleanup(func() {
		if text := contents(s.t, log); s.t.Failed() {
			s.t.Logf("the output of %s ends with:\n%s", of, text[max(0, len(text)-1500):])
		}
	})
	return log
}

func (s *site) startPage() {
	log := s.newLog("the page")
	s.background(log, "mesh", "page")
	harness.Await(s.t, 10*time.Second, "the page's address", func() error {
		text := string(contents(s.t, log))
		if s.page = harness.PageURL(text); s.page != "" {
			return nil
		}
		return errors.New(text)
	})
}

func (s *site) startLeader() {
	s.leader = s.background(s.leaderLog, "run", "--scope", leaderScope, "--ttl", s.ttl.String(), "--", "sh", "-c", "echo service $$; exec sleep 3600")
}

var serviceStart = regexp.MustCompile(`(?m)^service (\d+)\n`)

// serviceRuns reports whether the leader's latest command is running.
func (s *site) serviceRuns() bool {
	starts := serviceStart.FindAllSubmatch(contents(s.t, s.leaderLog), -1)
	if starts == nil {
		return false
	}
	pid, err := strconv.Atoi(string(starts[len(starts)-1][1]))
	must(s.t, err)
	return harness.Running(pid)
}

// runJob runs a job that has not run before.
func (s *site) runJob() error {
	s.jobs++
	if _, text, code := s.omnirelay("run", "--scope", fmt.Sprint("job/", s.jobs), "--once", "v1", "--ttl", leaderTTL.String(), "--timeout", "15s", "--", "true"); code != 0 {
		return fmt.Errorf("the job exits with %d: %s", code, text)
	}
	return nil
}

// leaderd runs a command with the configuration of a node.
func (s *site) leaderd(n *harness.Node, args ...string) error {
	if text, code := harness.Output(s.t, 10*time.Second, "leaderd", append(args, "--config", n.Config)...); code != 0 {
		return fmt.Errorf("leaderd %v exits with %d: %s", args, code, text)
	}
	return nil
}
