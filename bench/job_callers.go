package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/omnirelay/leadership/adapters/client"
)

// A jobRunner runs an empty job unless it is done, and reports whether it ran.
type jobRunner func(name string) (ran bool)

// A jobBatch runs n new jobs, each in a scope of its own, and fails unless all of them ran.
type jobBatch func(n, atOnce int)

func newJobName() string { return "job/" + rand.Text()[:10] }

func wantRuns(ran, want int) {
	if ran != want {
		must(fmt.Errorf("%d jobs ran instead of %d", ran, want))
	}
}

// countRuns is like [each], and returns how many calls ran a job.
func countRuns(n, atOnce int, run func(i int) bool) int {
	var ran atomic.Int64
	each(n, atOnce, func(i int) {
		if run(i) {
			ran.Add(1)
		}
	})
	return int(ran.Load())
}

func (run jobRunner) batch(n, atOnce int) {
	prefix := newJobName()
	wantRuns(countRuns(n, atOnce, func(i int) bool { return run(fmt.Sprint(prefix, "-", i)) }), n)
}

func once(c *client.Client) jobRunner {
	return func(name string) (ran bool) {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		value(c.Once(ctx, client.Scope{ID: name}, "key", func(context.Context, client.Token) error {
			ran = true
			return nil
		}))
		return ran
	}
}

// lockPool is the usual size of the pool from which jobs take advisory locks. A job holds its connection while it runs.
const lockPool = 20

// pool holds connections whose statements are prepared. Unlike pgxpool, it spends no round trips on health checks.
type pool chan *pgx.Conn

func openPool(url string, connections int) pool {
	p := make(pool, connections)
	each(connections, connections, func(int) {
		conn := value(pgx.Connect(context.Background(), url))
		onceByLock(conn, newJobName())
		p <- conn
	})
	return p
}

func (p pool) close() {
	for range cap(p) {
		_ = (<-p).Close(context.Background())
	}
}

func (p pool) runner() jobRunner {
	return func(name string) bool {
		conn := <-p
		defer func() { p <- conn }()
		return onceByLock(conn, name)
	}
}

// onceByLock takes an advisory lock, looks for the job's row, inserts it, and unlocks.
func onceByLock(conn *pgx.Conn, name string) (ran bool) {
	ctx := context.Background()
	value(conn.Exec(ctx, "select pg_advisory_lock(hashtext($1))", name))
	if ran = value(conn.Exec(ctx, "select from done where name = $1", name)).RowsAffected() == 0; ran {
		value(conn.Exec(ctx, "insert into done values ($1)", name))
	}
	value(conn.Exec(ctx, "select pg_advisory_unlock(hashtext($1))", name))
	return ran
}

// lockJobCommand makes this program run an empty job under an advisory lock. Its arguments are the URL and the job's name.
const lockJobCommand = "lock-job"

func runLockJob(url, name string) {
	conn := value(pgx.Connect(context.Background(), url+"&default_query_exec_mode=exec")) // preparing would cost round trips
	if onceByLock(conn, name) {
		fmt.Println("ran")
	}
	must(conn.Close(context.Background()))
}

// onceByProcess starts a process for each job. The process prints "ran" if it runs the job.
func onceByProcess(command func(name string) []string) jobRunner {
	return func(name string) bool {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		args := command(name)
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.Stderr = os.Stderr
		return string(value(cmd.Output())) == "ran\n"
	}
}

func onceByLockProcess(url string) jobRunner {
	return onceByProcess(func(name string) []string { return []string{value(os.Executable()), lockJobCommand, url, name} })
}

func (d *directBench) onceByRun(url string) jobRunner {
	return onceByProcess(func(name string) []string { return d.meshRun(url, "--once", filepath.Base(name), "--", "echo", "ran") })
}

// onceByMutex takes etcd's Mutex under a session that all jobs share. With record, it writes the job's key unless that
// exists, in the two steps between which the work would run.
func onceByMutex(m *etcdMember, record bool) jobRunner {
	return func(name string) (ran bool) {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		mutex := concurrency.NewMutex(value(m.live()), name)
		must(mutex.Lock(ctx))
		if ran = !record || value(m.client.Get(ctx, "done/"+name)).Count == 0; ran && record {
			value(m.client.Put(ctx, "done/"+name, ""))
		}
		must(mutex.Unlock(ctx))
		return ran
	}
}

// startJobCaller starts a process that runs jobs with a package. env tells it where.
func (b *bench) startJobCaller(l language, env ...string) (run jobBatch, stop func()) {
	cmd := exec.Command("env", slices.Concat([]string{"-u", "OMNIRELAY_WITNESS"}, env, l.jobs)...)
	log := value(os.Create(filepath.Join(value(os.MkdirTemp(b.dir, l.scope)), "jobs.log")))
	defer log.Close()
	cmd.Stderr = log
	requests, answers := value(cmd.StdinPipe()), value(cmd.StdoutPipe())
	must(cmd.Start())
	kill := func() { cmd.Process.Kill() }
	return func(n, atOnce int) {
		defer time.AfterFunc(patience, kill).Stop()
		value(fmt.Fprintln(requests, newJobName(), n, atOnce))
		var ran int
		if _, err := fmt.Fscanln(answers, &ran); err != nil {
			must(fmt.Errorf("%s did not finish %d jobs, %d at once: %w", l.name, n, atOnce, err))
		}
		wantRuns(ran, n)
	}, func() { kill(); _ = cmd.Wait() }
}
