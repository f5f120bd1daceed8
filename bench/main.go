// Bench measures leaderd beside etcd, in the same run on the same machine, through the clients that
// applications use. `make bench` builds and runs all of it; README.md tells the rest.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/omnirelay/leadership/internal/network/transport"
)

// row is something that is measured: a few lines of the table.
type row struct {
	name  string
	about string
	run   func(*bench)
}

var rows = []row{
	{"handover", "the time from a resignation until the successor acts", handover},
	{"elections", "first elections and handovers with 1, 64 and 512 in flight", elections},
	{"registrar", "the Raft leader is killed or its host vanishes, together with the leader of a scope", registrarFails},
	{"kills", "the Raft leader is killed 50 times, while reads and commands go to every node", kills},
	{"short", "nodes are lost and leaders paused while members have a TTL of 200 ms", shortLeases},
	{"failover", "a leader's process is killed or paused, its host is gone or cut off", failover},
	{"witnessed", "a leader is killed and a witness reports it, beside a PostgreSQL advisory lock", witnessed},
	{"packages", "a Python or Node.js leader hands over or is killed, with a TTL of 60 s", packages},
	{"packages-direct", "the same in direct mode, with the first call and the memory of the child", onPostgres(directPackages)},
	{"slow", "the registrar is lost while round trips take 50 to 200 ms", slowLinks},
	{"crowd", "1,000 and 9,900 members connect at once (quick: 500); see -crowd", crowd},
	{"mass", "a member that leads 10,000 scopes dies among many others", mass},
	{"pooled", "a worker dies with one batch of shards, and with many; see -mesh-store and -mesh-rtt", pooled},
	{"assign", "a coordinator moves 1,000 shards among 20 processes while routed calls go on", assign},
	{"balance", "examples/coordinator balances a skewed load", balance},
	{"deploy", "the workers of examples/coordinator are replaced in turn, without and with its coordinator", deploy},
	{"mesh", "100 routing workers with 4,096 shards recover from five triggers of overload; see -mesh-*", mesh},
	{"fleet", "500 workers with 10,000 shards start, outlast a pause, and lose a third; see -mesh-*", fleet},
	{"steady", "CPU and memory without elections, by scopes and by members", steady},
	{"idle", "the CPU time of an idle leader in each language and of omnirelay run; see -baseline and -mesh-sdk", idle},
	{"capacity", "the cost of a member, a scope, a job, a subscriber and an election, each at two sizes", capacity},
	{"fanout", "an election reaches 1,000 and 10,000 subscribers (quick: 100 and 1,000)", fanout},
	{"direct", "copies that share only PostgreSQL, beside an advisory lock", onPostgres(directMode)},
	{"trips", "round trips of jobs in direct mode, in each language and of omnirelay run, beside an advisory lock", onPostgres(jobTrips)},
	{"jobs", "jobs a second in direct mode, with the database local, 1 ms and 20 ms away, beside an advisory lock", onPostgres(jobRates)},
	{"cron", "3 and 30 copies start the same job at once, beside an advisory lock", onPostgres(cronMinute)},
	{"run", "omnirelay run is killed, or skips a finished job, in direct mode; see -baseline", onPostgres(directRun)},
	{"mutex", "jobs a second on a cluster, beside etcd's Mutex", clusterJobs},
	{"packages-jobs", "the same from Python and Node.js", packageJobs},
	{"busy", "the leases that others lose while one member sends as many commands as it can", busyMember},
	{"start", "three servers start with empty disks", start},
	{"floors", "this machine's time for a disk sync and for a round trip", floors},
}

func main() {
	if len(os.Args) == 3 && os.Args[1] == holderCommand {
		holdUntilKilled(os.Args[2])
		return
	}
	if len(os.Args) == 7 && os.Args[1] == pingerCommand {
		pingUntilKilled(os.Args[2], os.Args[3], transport.Files{CA: os.Args[4], Cert: os.Args[5], Key: os.Args[6]})
	}
	if len(os.Args) == 3 && os.Args[1] == lockHolderCommand {
		holdLockUntilKilled(os.Args[2])
	}
	if len(os.Args) == 3 && os.Args[1] == copyCommand {
		leadUntilKilled(os.Args[2])
	}
	if len(os.Args) > 3 && os.Args[1] == bareCommand {
		serveBare(os.Args[2], os.Args[3], os.Args[4:])
	}
	if len(os.Args) == 2 && os.Args[1] == workerCommand {
		workUntilKilled()
		return
	}
	if len(os.Args) == 4 && os.Args[1] == lockJobCommand {
		runLockJob(os.Args[2], os.Args[3])
		return
	}
	if len(os.Args) == 3 && os.Args[1] == meshCommand {
		playMeshRole(os.Args[2])
		return
	}
	b := &bench{}
	b.mesh.register(flag.CommandLine)
	only := flag.String("rows", "", "measure only these, separated by commas; empty: all")
	flag.BoolVar(&b.quick, "quick", false, "fewer repetitions and smaller sizes")
	flag.IntVar(&b.percent, "percent", 100, "percentage of the repetitions and observation times, at the full sizes")
	flag.IntVar(&b.samples, "samples", 0, "least number of repetitions, also with -quick or -percent, and in the mesh row")
	flag.Func("crowd", "numbers of members in the crowd row, separated by commas", b.setCrowds)
	flag.Func("leaderd", "program to measure, PATH or NAME=PATH; several are compared (default ../bin/leaderd)", b.addLeaderd)
	etcd := flag.String("etcd", "../.tools/bin/etcd", "etcd server; empty: none")
	out := flag.String("out", "out", "directory for text, JSON and plots")
	flag.StringVar(&b.baseline, "baseline", "", "another build of omnirelay, for the run and idle rows; mesh, fleet, pooled and packages-jobs use the leaderd beside it")
	page := flag.String("page", "", "Markdown page whose tables to replace, such as RESULTS.md")
	saved := flag.Bool("saved", false, "measure nothing, and fill -page with the results in -out")
	flag.Usage = usage
	flag.Parse()
	var err error
	switch {
	case !*saved:
		err = measureAll(b, *only, *etcd, *out, *page)
	case *page == "":
		err = errors.New("-saved needs -page")
	default:
		err = publish(filepath.Join(*out, "bench.json"), *page)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func usage() {
	fmt.Fprintln(os.Stderr, "usage: go run . [flags]\n\nrows:")
	for _, r := range rows {
		fmt.Fprintf(os.Stderr, "  %-10s %s\n", r.name, r.about)
	}
	fmt.Fprintln(os.Stderr, "\nflags:")
	flag.PrintDefaults()
}

func measureAll(b *bench, only, etcd, out, page string) error {
	chosen, err := choose(only)
	if err != nil {
		return err
	}
	if page != "" { // a bad page must not show only after a long run
		if _, err := b.report.fillFile(page); err != nil {
			return err
		}
	}
	if err := enterOwnNetwork(); err != nil {
		return err
	}
	if len(b.systems) == 0 {
		if err := b.addLeaderd("../bin/leaderd"); err != nil {
			return err
		}
	}
	if etcd != "" {
		if err := b.addEtcd(etcd); err != nil {
			return err
		}
	}
	if b.dir, err = os.MkdirTemp("", "bench-"); err != nil {
		return err
	}
	defer os.RemoveAll(b.dir)
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, os.Interrupt, syscall.SIGTERM)
	go func() {
		<-stop
		endAll() // or they would write on
		os.RemoveAll(b.dir)
		os.Exit(1)
	}()
	b.report.describe(b)
	b.report.AllRows = only == ""
	failed := false
	for _, r := range chosen {
		began := time.Now()
		if err := b.measure(r); err != nil {
			failed = true
			b.report.remark(r.name, "FAILED: "+err.Error())
		}
		fmt.Fprintf(os.Stderr, "bench: %s took %.0f s\n", r.name, time.Since(began).Seconds())
	}
	if err := b.report.write(out); err != nil {
		return err
	}
	if page != "" {
		if err := publish(filepath.Join(out, "bench.json"), page); err != nil {
			return err
		}
	}
	if failed {
		return errors.New("not everything could be measured")
	}
	return nil
}

func choose(only string) ([]row, error) {
	if only == "" {
		return rows, nil
	}
	var chosen []row
	for name := range strings.SplitSeq(only, ",") {
		i := slices.IndexFunc(rows, func(r row) bool { return r.name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no row %q; -h lists them", name)
		}
		chosen = append(chosen, rows[i])
	}
	return chosen, nil
}
