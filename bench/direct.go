package main

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct/pgdirect"
	"github.com/omnirelay/leadership/adapters/storeserver"
)

const advisory = "postgres, one server"

// directBench measures direct mode with its default TTL of 4 s, beside an advisory lock on the same server.
type directBench struct {
	*bench
	system  *system
	server  *storeserver.Server
	schemas int
}

func directMode(b *bench) {
	d := &directBench{bench: b, system: b.systems[0], server: b.startStore(storeserver.Postgres)}
	if d.server == nil || d.system.omnirelay == "" {
		return
	}
	d.idleLoad()
	d.jobs()
	d.handovers()
	d.failures()
	d.restarts()
}

// newURL returns the URL of a registry that does not exist yet.
func (d *directBench) newURL() string {
	d.schemas++
	return fmt.Sprintf("%s&leadership_schema=bench%d", d.server.URL(), d.schemas)
}

func openCopy(url string) *client.Client {
	return value(pgdirect.Open(context.Background(), url, client.Options{Logger: slog.New(slog.DiscardHandler)}))
}

// campaign reports each time at which a copy starts to lead, until it resigns or is closed.
func campaign(c *client.Client) (acts <-chan time.Time, resign func()) {
	ctx, cancel := context.WithCancel(context.Background())
	began, ended := make(chan time.Time, 16), make(chan struct{})
	go func() {
		defer close(ended)
		_ = c.Run(ctx, []client.Scope{{ID: "work"}}, func(ctx context.Context, _ client.Token) error { // a failure shows as a missing act
			began <- time.Now()
			<-ctx.Done()
			return nil
		})
	}()
	return began, func() { cancel(); <-ended }
}

// directRest lets a candidacy arrive, and the audit records of the last change be published.
func directRest() { time.Sleep(100 * time.Millisecond) }

func (d *directBench) meshRun(url string, args ...string) []string {
	return append([]string{d.system.omnirelay, "mesh", "run", "--quiet", "--store", url, "--scope", "work"}, args...)
}

// idleLoad reads the server's own count of transactions, which includes the first of its two queries.
func (d *directBench) idleLoad() {
	ctx, url := context.Background(), d.newURL()
	for range 3 {
		c := openCopy(url)
		defer c.Close()
		campaign(c)
	}
	conn := value(pgx.Connect(ctx, d.server.URL()))
	defer func() { _ = conn.Close(ctx) }()
	count := func() (n float64) {
		must(conn.QueryRow(ctx, "select xact_commit + xact_rollback from pg_stat_database where datname = current_database()").Scan(&n))
		return n
	}
	time.Sleep(3 * time.Second) // the server reports its statistics late
	before, began := count(), time.Now()
	time.Sleep(time.Duration(d.times(32, 8)) * time.Second)
	d.report.add(d.system.name, figure{What: "idle load with three copies", Unit: "transactions/s"}, (count()-before)/time.Since(began).Seconds())
}

func (d *directBench) jobs() {
	first := figure{What: "start of a process until it leads, on an empty database", Unit: "ms"}
	for range d.times(20, 3) {
		url := d.newURL()
		for name, command := range map[string][]string{
			d.system.name: d.meshRun(url, "--once", "key", "--", "sh", "-c", "echo held; sleep 0.1"),
			advisory:      {value(os.Executable()), lockHolderCommand, d.server.URL()},
		} {
			began := time.Now()
			holder := d.startHolder(name, command)
			d.report.add(name, first, ms(time.Since(began)))
			if name == advisory {
				holder.Kill()
			}
			await("the end of the first leader", holder.Ended)
		}
		began, skip := time.Now(), d.meshRun(url, "--once", "key", "--", "false")
		must(exec.Command(skip[0], skip[1:]...).Run())
		d.report.add(d.system.name, figure{What: "mesh run skips a finished job", Unit: "ms"}, ms(time.Since(began)))
	}
}

func (d *directBench) handovers() {
	f, url := figure{What: "orderly handover", Unit: "ms"}, d.newURL()
	copies := [2]*client.Client{openCopy(url), openCopy(url)}
	defer copies[0].Close()
	defer copies[1].Close()
	locks := [2]lock{d.advisoryLock(d.server), d.advisoryLock(d.server)}
	defer locks[0].release()
	defer locks[1].release()
	passOn := passLock(locks[0], locks[1])
	acts, resign := campaign(copies[1])
	next("the first leader", acts)
	for round := range d.times(100, 10) {
		former := resign
		acts, resign = campaign(copies[round%2])
		directRest()
		began := time.Now()
		former()
		d.replaced(d.system.name, f, began, next("the successor", acts))
		directRest()
		d.report.add(advisory, f, ms(passOn()))
	}
}

// failures leaves out a paused holder of an advisory lock, because it is never replaced.
func (d *directBench) failures() {
	killLock := d.killLockHolder(d.server)
	for round := range d.times(20, 3) {
		d.prepareFailure(killedFigure, (*process).Kill)()
		killLock(round)
	}
	var slow []func()
	for range d.times(10, 3) {
		slow = append(slow,
			d.prepareFailure(figure{What: "a leader is killed without a witness", Unit: "ms"}, (*process).Kill, "--no-witness"),
			d.prepareFailure(figure{What: "a leader is paused", Unit: "ms"}, (*process).pause))
	}
	together(slow...)
}

// prepareFailure starts a mesh run. The result starts a successor, and times it after the fault.
func (d *directBench) prepareFailure(f figure, fault func(*process), flags ...string) func() {
	const keepaliveInterval = 800 * time.Millisecond
	url := d.newURL()
	holder := d.startHolder("mesh run", d.meshRun(url, append(flags, "--", "sh", "-c", "echo held; exec sleep 300")...))
	d.cleanup = append(d.cleanup, holder.Kill)
	return func() {
		defer holder.Kill()
		c := openCopy(url)
		defer c.Close()
		acts, _ := campaign(c)
		time.Sleep(keepaliveInterval + rand.N(keepaliveInterval))
		began := time.Now()
		fault(holder)
		d.replaced(d.system.name, f, began, next("the successor", acts))
	}
}

// restarts counts from when the server answers. The advisory lock is taken by a client that connects at that moment.
func (d *directBench) restarts() {
	f, c := figure{What: "the database is back until a copy leads", Unit: "ms"}, openCopy(d.newURL())
	defer c.Close()
	acts, _ := campaign(c)
	next("the first leader", acts)
	for range d.times(5, 2) {
		d.server.Kill()
		time.Sleep(time.Second)
		must(d.server.Restart(context.Background()))
		back := time.Now()
		d.advisoryLock(d.server).take()
		d.report.add(advisory, f, ms(time.Since(back)))
		d.replaced(d.system.name, f, back, next("a leader after the restart", acts))
	}
}
