package main

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct/pgdirect"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

const advisory = "advisory lock"

// directBench measures direct mode with its default TTL of 4 s, beside an advisory lock on the same server.
type directBench struct {
	*bench
	system  *system
	server  *storeserver.Server
	schemas int
}

// onPostgres gives a row a server of its own.
func onPostgres(row func(*directBench)) func(*bench) {
	return func(b *bench) {
		d := &directBench{bench: b, system: b.systems[0]}
		if d.system.omnirelay == "" {
			b.report.remark(b.report.row, "skipped, because omnirelay is not beside leaderd")
			return
		}
		if d.server = b.startStore(storeserver.Postgres); d.server == nil {
			return
		}
		ctx := context.Background()
		conn := value(pgx.Connect(ctx, d.server.URL()))
		value(conn.Exec(ctx, "create table done (name text primary key)"))
		b.report.Systems[advisory] = "PostgreSQL " + strings.Fields(conn.PgConn().ParameterStatus("server_version"))[0]
		must(conn.Close(ctx))
		row(d)
	}
}

func directMode(d *directBench) {
	d.idleLoad()
	d.jobs()
	d.handovers()
	d.failures()
	d.restarts()
	d.starts()
}

// newURL returns the URL of a registry that does not exist yet.
func (d *directBench) newURL() string {
	d.schemas++
	return fmt.Sprintf("%s&leadership_schema=bench%d", d.server.URL(), d.schemas)
}

func openCopy(url string) *client.Client {
	return value(pgdirect.Open(context.Background(), url, client.Options{Logger: slog.New(slog.DiscardHandler)}))
}

// tenure is one leadership of a copy.
type tenure struct {
	began time.Time
	ended <-chan struct{}
}

// campaign reports each time that a copy starts to lead, until it resigns or is closed.
func campaign(c *client.Client) (acts <-chan tenure, resign func()) {
	ctx, cancel := context.WithCancel(context.Background())
	began, ended := make(chan tenure, 16), make(chan struct{})
	go func() {
		defer close(ended)
		_ = c.Run(ctx, []client.Scope{{ID: "work"}}, func(ctx context.Context, _ client.Token) error { // a failure shows as a missing act
			began <- tenure{time.Now(), ctx.Done()}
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

// idleLoad measures three processes that want one scope, first with the lock and then in direct mode.
func (d *directBench) idleLoad() {
	var holders []*process
	for i := range 3 {
		holders = append(holders, &process{name: advisory, command: d.lockHolder(), log: filepath.Join(d.dir, fmt.Sprint("idle", i))})
		holders[i].start()
	}
	d.observeIdle(advisory)
	for _, h := range holders {
		h.mustRun()
		h.Kill()
	}
	url := d.newURL()
	for range 3 {
		c := openCopy(url)
		defer c.Close()
		campaign(c)
	}
	d.observeIdle(d.system.name)
}

// observeIdle reads the server's own counters. The transactions include the first of its two queries.
func (d *directBench) observeIdle(system string) {
	ctx := context.Background()
	conn := value(pgx.Connect(ctx, d.server.URL()))
	defer func() { _ = conn.Close(ctx) }()
	count := func() (transactions, wal float64) {
		must(conn.QueryRow(ctx, "select xact_commit + xact_rollback, pg_current_wal_insert_lsn() - '0/0' from pg_stat_database "+
			"where datname = current_database()").Scan(&transactions, &wal))
		return transactions, wal
	}
	value(conn.Exec(ctx, "vacuum analyze")) // or autovacuum would clean up after the server's creation while we count
	count()
	time.Sleep(11 * time.Second) // the server reports the statistics of an idle connection up to 10 s late
	transactions, wal := count()
	began := time.Now()
	time.Sleep(time.Duration(d.times(60, 15)) * time.Second)
	moreTransactions, moreWAL := count()
	took := time.Since(began)
	d.report.add(system, figure{What: "idle load with three copies", Unit: "transactions/s"}, (moreTransactions-transactions)/took.Seconds())
	d.report.add(system, figure{What: "WAL of three idle copies", Unit: "MB/day"}, (moreWAL-wal)/1e6*24/took.Hours())
}

func (d *directBench) lockHolder() []string {
	return []string{value(os.Executable()), lockHolderCommand, d.server.URL()}
}

// copyCommand makes this program lead in the registry that its argument names.
const copyCommand = "hold-copy"

func leadUntilKilled(url string) {
	acts, _ := campaign(openCopy(url))
	<-acts
	stayHeld()
}

func (d *directBench) jobs() {
	timeStart := func(system, what string, command []string) *process {
		began := time.Now()
		holder := d.startHolder(system, command)
		d.report.add(system, figure{What: what, Unit: "ms"}, ms(time.Since(began)))
		return holder
	}
	for range d.times(20, 3) {
		const first = "start of a process until it leads, on an empty database"
		url := d.newURL()
		run := func(key string) []string {
			return d.meshRun(url, "--once", key, "--", "sh", "-c", "echo held; sleep 0.1")
		}
		await("the end of the first job", timeStart(d.system.name, first, run("key")).Ended)
		timeStart(advisory, first, d.lockHolder()).Kill()
		timeStart(d.system.name+", Go program", first, []string{value(os.Executable()), copyCommand, d.newURL()}).Kill()
		await("the end of the next job", timeStart(d.system.name, "start of omnirelay run until it leads, in an existing registry", run("next")).Ended)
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
		d.replaced(d.system.name, f, began, next("the successor", acts).began)
		directRest()
		d.report.add(advisory, f, ms(passOn()))
	}
}

// failures leaves out a paused holder of an advisory lock, because it is never replaced.
func (d *directBench) failures() {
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
		d.replaced(d.system.name, f, began, next("the successor", acts).began)
	}
}

// restarts counts from when the server answers. The advisory lock is taken by a client that connects at that moment. A
// leader that still acts a whole TTL later has renewed its lease, and counts as 0.
func (d *directBench) restarts() {
	const ttl = 10 * time.Second // longer than a restart
	f := figure{What: "the database is back until a copy leads", Unit: "ms"}
	stops := figure{What: "a restart of the database stops the leader", Unit: "1 if so"}
	c := value(pgdirect.Open(context.Background(), d.newURL(), client.Options{TTL: ttl, Logger: slog.New(slog.DiscardHandler)}))
	defer c.Close()
	acts, _ := campaign(c)
	leader := next("the first leader", acts)
	for range d.times(5, 2) {
		d.server.Kill()
		time.Sleep(time.Second)
		must(d.server.Restart(context.Background()))
		back := time.Now()
		d.advisoryLock(d.server).take()
		d.report.add(advisory, f, ms(time.Since(back)))
		select {
		case <-time.After(ttl):
			d.report.add(d.system.name, f, 0)
			d.report.add(d.system.name, stops, 0)
		case <-leader.ended:
			leader = next("a leader after the restart", acts)
			d.replaced(d.system.name, f, back, leader.began)
			d.report.add(d.system.name, stops, 1)
		}
	}
}
