//go:build setup

package recovery_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct/etcddirect"
	"github.com/omnirelay/leadership/adapters/direct/pgdirect"
	"github.com/omnirelay/leadership/adapters/direct/redisdirect"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/adapters/stores/etcd"
	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/adapters/stores/redis"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// directStore is a store that is used in direct mode.
type directStore struct {
	*testing.T
	server *storeserver.Server
	url    string
	sdk    func(context.Context, string, client.Options) (*client.Client, error)
	driver func(context.Context, stores.DirectOptions) (*stores.Log, error)
}

func newDirectStore(t *testing.T, kind storeserver.Kind) *directStore {
	d := &directStore{T: t}
	switch kind {
	case storeserver.Postgres:
		d.server = startServer(t, kind, t.TempDir())
		d.url, d.sdk, d.driver = d.server.URL(), pgdirect.Open, postgres.OpenDirect
	case storeserver.Etcd:
		d.server = startServer(t, kind, t.TempDir())
		d.url, d.sdk, d.driver = "etcd://"+d.server.Address(), etcddirect.Open, etcd.OpenDirect
	default: // as a managed cache is set up
		d.server = startServer(t, kind, t.TempDir(), "--appendonly", "no", "--save", "", "--rename-command", "CONFIG", "")
		d.url, d.sdk, d.driver = "redis://"+d.server.Address(), redisdirect.Open, redis.OpenDirect
	}
	return d
}

func forEachDirectStore(t *testing.T, test func(*directStore)) {
	for _, kind := range []storeserver.Kind{storeserver.Postgres, storeserver.Etcd, storeserver.Redis} {
		t.Run(string(kind), func(t *testing.T) { t.Parallel(); test(newDirectStore(t, kind)) })
	}
}

func (d *directStore) command(args ...string) *exec.Cmd {
	cmd := harness.Omnirelay(args...)
	cmd.Env = append(cmd.Environ(), "OMNIRELAY_STORE="+d.url, "OMNIRELAY_CLUSTER=")
	return cmd
}

// says runs an omnirelay command, and checks its exit code and a part of its output.
func (d *directStore) says(code int, want, line string) string {
	d.Helper()
	cmd := d.command(strings.Fields(line)...)
	out, _ := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), want) {
		d.Fatalf("omnirelay %s: %v, want exit code %d and %q\n%s", line, cmd.ProcessState, code, want, out)
	}
	return string(out)
}

// background starts a command. lastWord waits for its first line, and returns the last word of that.
func (d *directStore) background(cmd *exec.Cmd) (_ *harness.Process, lastWord func() string) {
	file, err := os.Create(filepath.Join(d.TempDir(), "out"))
	must(d, err)
	defer file.Close()
	cmd.Stdout, cmd.Stderr = file, file
	return harness.Start(d, cmd), func() (line string) {
		poll.Until(d, "a line from "+cmd.String(), func() (whole bool) {
			text, _ := os.ReadFile(file.Name())
			line, _, whole = strings.Cut(string(text), "\n")
			return whole
		})
		return line[strings.LastIndexByte(line, ' ')+1:]
	}
}

// page starts a mesh page, and returns its address with the key.
func (d *directStore) page() (_ *harness.Process, address string) {
	file, err := os.Create(filepath.Join(d.TempDir(), "out"))
	must(d, err)
	defer file.Close()
	cmd := d.command("mesh", "page")
	cmd.Stdout, cmd.Stderr = file, file
	process := harness.Start(d, cmd)
	poll.Until(d, "the page's link", func() bool {
		text, _ := os.ReadFile(file.Name())
		address = harness.PageURL(string(text))
		return address != ""
	})
	return process, address
}

// worker starts a mesh run, and waits until it campaigns. above waits until it leads.
func (d *directStore) worker(name string) (_ *harness.Process, above func(uint64) uint64) {
	p, fence := d.background(d.command("mesh", "run", "-q", "--ttl", "8s", "--scope", "work", "--name", name, "--",
		"sh", "-c", "echo $LEADERSHIP_FENCE; exec sleep 600"))
	poll.Until(d, "the session of "+name, func() bool { return strings.Contains(d.says(0, "", "mesh peers list"), "sh/"+name) })
	return p, func(least uint64) uint64 {
		n, err := strconv.ParseUint(fence(), 10, 64)
		if err != nil || n <= least {
			d.Fatalf("%s leads under fence %d, after %d: %v", name, n, least, err)
		}
		return n
	}
}

func TestDirectCommands(t *testing.T) {
	forEachDirectStore(t, func(d *directStore) {
		d.says(1, "no registry was found", "status")
		d.says(0, "leading job", "mesh run --scope job --once key -- true")
		d.says(0, "already succeeded", "mesh run --scope job --once key -- false")
		d.says(0, "succeeded", "mesh jobs list")
		d.says(0, "succeeded", "mesh jobs runs --scope job")
		d.says(0, "direct", "status")
		d.says(1, "has no nodes", "mesh nodes list")

		_, first := d.worker("a")
		fence := first(0)
		killed, second := d.worker("b")
		d.says(75, "", "mesh run --scope work --no-wait -- false")
		d.says(0, "", "mesh leaders transfer --scope work --to sh/b --why moving")
		fence = second(fence)
		last, third := d.worker("c")
		killed.Kill()
		fence = third(fence)
		d.says(0, "sh/c", "mesh leaders status")
		const assign = "mesh assignments set job=sh/c --coordinator work --fence "
		d.says(1, "fenc", fmt.Sprint(assign, fence-1))
		d.says(0, "", fmt.Sprint(assign, fence))
		d.says(0, "sh/c", "mesh assignments list")
		d.says(0, "", "mesh assignments clear job")
		d.says(0, "process-exited", "mesh leaders audit --verify")

		page, address := d.page()
		for path, want := range map[string]string{"/": "<html", "/verdict.json": `"direct mode"`, "/control/leaders": fmt.Sprint(fence)} {
			answer, err := harness.Ask(http.DefaultClient, time.Minute, http.MethodGet, address+path, nil, nil)
			if err != nil || !strings.Contains(string(answer.Body), want) {
				d.Errorf("the page's %s lacks %s: %v", path, want, err)
			}
		}
		page.Kill()

		survivor, fourth := d.worker("d")
		d.server.Kill() // Redis comes back empty
		last.Kill()
		d.says(69, "", "mesh run --scope work --timeout 1s -- false")
		must(d, d.server.Restart(d.Context()))
		fourth(fence)
		survivor.Signal(os.Interrupt)
		_, err := survivor.AwaitExit(commandWithin)
		must(d, err)
	})
}

func TestDirectNotifications(t *testing.T) {
	forEachDirectStore(t, func(d *directStore) {
		var logs [2]*stores.Log
		for i := range logs {
			log, err := d.driver(d.Context(), stores.DirectOptions{URL: d.url})
			must(d, err)
			defer func() { _ = log.Close() }()
			logs[i] = log
		}
		var notices atomic.Int64
		go logs[0].Watch(d.Context(), func() { notices.Add(1) })
		for want := range int64(3) { // the first says that the watch has begun
			poll.Until(d, "a notification", func() bool { return notices.Load() > want })
			ask(d, logs[0], &store.Call{Fetch: &store.Fetch{}})
			ask(d, logs[1], &store.Call{Renew: &store.Renew{Exit: "key"}})
		}
	})
}

// The copies start together on an empty store. Each leads once, when all have joined, and leaves.
func TestDirectWithFiftyCopies(t *testing.T) {
	var alone sync.Mutex // fifty copies keep the machine busy
	forEachDirectStore(t, func(d *directStore) {
		alone.Lock()
		defer alone.Unlock()
		t := d.T
		ctx, cancel := context.WithTimeout(t.Context(), harness.Within(10*time.Minute))
		copies := make([]*client.Client, 50)
		for i := range copies {
			c, err := d.sdk(ctx, d.url, client.Options{TTL: time.Minute, Logger: slog.New(slog.DiscardHandler)})
			must(t, err)
			copies[i] = c
		}
		var fence atomic.Uint64
		var all sync.WaitGroup
		for i, c := range copies {
			all.Go(func() {
				defer c.Close()
				ran, err := c.Once(ctx, client.Scope{ID: "work"}, fmt.Sprint(i), func(_ context.Context, token client.Token) error {
					if before := fence.Swap(token.Fence); before >= token.Fence {
						return fmt.Errorf("fence %d follows %d", token.Fence, before)
					}
					return nil
				})
				if !ran || err != nil {
					t.Error(ran, err)
				}
			})
		}
		all.Wait()
		cancel()
		d.server.Kill()
	})
}

func TestDirectNoticesARestoredDump(t *testing.T) {
	t.Parallel()
	d, dump := newDirectStore(t, storeserver.Postgres), filepath.Join(t.TempDir(), "dump.sql")
	schema := exec.Command("psql", "--single-transaction", "-v", "ON_ERROR_STOP=1", d.url)
	schema.Stdin = strings.NewReader(d.says(0, "CREATE TABLE", "store sql"))
	must(t, schema.Run())
	const run = "mesh run -q --scope work -- printenv LEADERSHIP_FENCE"
	d.says(0, "", run)
	must(t, exec.Command("pg_dump", "--clean", "-f", dump, d.url).Run())
	lost := d.says(0, "", run)
	must(t, exec.Command("psql", "-v", "ON_ERROR_STOP=1", "-f", dump, d.url).Run())
	d.says(0, "elections resume once a copy has waited", "status")
	d.says(1, "correct the parameters", "mesh run --scope work --timeout 1m --store "+d.url+"&leadership_shema=x -- true")
	next := d.says(0, "", run)
	if next <= lost {
		t.Errorf("fence %s follows %s", next, lost)
	}
	conn, err := pgx.Connect(t.Context(), d.url)
	must(t, err)
	defer func() { _ = conn.Close(t.Context()) }()
	var shown string
	must(t, conn.QueryRow(t.Context(), "SELECT fence::text FROM leadership.leaders").Scan(&shown))
	if shown+"\n" != next {
		t.Errorf("the table leaders shows fence %s, want %s", shown, next)
	}
}

func TestDirectMovesToACluster(t *testing.T) {
	t.Parallel()
	d, path := newDirectStore(t, storeserver.Postgres), filepath.Join(t.TempDir(), "registry.backup")
	d.says(0, "", "mesh run --scope job --once done-before -- true")
	straggler, leads := d.worker("a")
	fence := leads(0)
	cluster := harness.New(t, harness.Options{Nodes: 1, Settings: settings})
	n := cluster.Nodes[0]
	n.Kill()
	inRaft := n.Config
	sameSchema := (&place{"postgres", d.server, d.server.Address()}).config(n, inRaft)
	refusedBy(t, "this registry is in direct mode", "backup", "--config", sameSchema, path)
	refusedBy(t, "the registry stays open", "backup", "--store", d.url, "--close", filepath.Join(path, "no", "directory"))
	d.says(0, "", "mesh jobs list")

	leaderd(t, "backup", "--store", d.url, "--close", path)
	d.says(1, "moved to a cluster of nodes", "mesh run --scope job --once later -- true")
	if code, err := straggler.AwaitExit(commandWithin); code != 3 {
		t.Errorf("the forgotten leader: exit code %d, %v", code, err)
	}
	other := newPlace(t, storeserver.Redis)
	for _, n.Config = range []string{inRaft, other.config(n, inRaft)} {
		must(t, os.RemoveAll(n.DataDir))
		leaderd(t, "restore", "--config", n.Config, path)
		n.Start()
		poll.Until(t, "a leader with a higher fence", func() bool {
			leaders, _ := n.Leaders()
			return leaders.ByScope["global-control"].FenceToken > fence
		})
		d.says(0, "done-before", "mesh jobs keys --scope job --cluster "+cluster.ManifestPath())
		d.says(0, "sh/a", "mesh leaders audit --verify --scope work --cluster "+cluster.ManifestPath())
		n.Kill()
	}
	d.says(1, "belongs to the cluster of nodes", "mesh run --scope job --store redis://"+other.address+"?prefix="+prefix+" -- true")
}

func TestDirectProgramOfTheManual(t *testing.T) {
	t.Parallel()
	d := newDirectStore(t, storeserver.Postgres)
	cmd := exec.Command(harness.Compile(t, harness.Printed(t, "../../docs/build/direct.md", "go")))
	cmd.Env = append(os.Environ(), "DATABASE_URL="+d.url)
	harness.Start(t, cmd)
	poll.Until(t, "the program to lead", func() bool {
		out, _ := d.command("mesh", "leaders", "status").Output()
		return strings.Contains(string(out), "pasted/")
	})
}
