package main

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/storeserver"
)

// jobRates runs empty jobs, each in a scope of its own, from a pool of goroutines that share one client.
func jobRates(b *bench) {
	s := b.systems[0]
	if m, ours := b.join(b.start(s), "jobs", 4*time.Second).(*oursMember); ours {
		b.measureJobs(s.name, once(m.client))
	}
	d := &directBench{bench: b, system: s, server: b.startStore(storeserver.Postgres)}
	if d.server == nil {
		return
	}
	c := openCopy(d.newURL())
	defer c.Close()
	b.measureJobs(s.name+", direct mode", once(c))
	pool := value(pgxpool.New(context.Background(), d.server.URL()+"&pool_max_conns=20"))
	defer pool.Close()
	b.measureJobs(advisory, onceByLock(pool))
}

// A jobRunner runs a job, and returns its fencing token, or 0 if it has none.
type jobRunner func(name string) uint64

func once(c *client.Client) jobRunner {
	return func(name string) (fence uint64) {
		value(c.Once(context.Background(), client.Scope{ID: name}, "key", func(_ context.Context, t client.Token) error {
			fence = t.Fence
			return nil
		}))
		return fence
	}
}

// onceByLock takes an advisory lock, looks for the job's row, and writes it.
func onceByLock(pool *pgxpool.Pool) jobRunner {
	ctx := context.Background()
	value(pool.Exec(ctx, "create table done (name text primary key)"))
	return func(name string) uint64 {
		conn := value(pool.Acquire(ctx))
		defer conn.Release()
		value(conn.Exec(ctx, "select pg_advisory_lock(hashtext($1))", name))
		if value(conn.Exec(ctx, "select from done where name = $1", name)).RowsAffected() == 0 {
			value(conn.Exec(ctx, "insert into done values ($1)", name))
		}
		value(conn.Exec(ctx, "select pg_advisory_unlock(hashtext($1))", name))
		return 0
	}
}

// measureJobs counts elections by the fencing tokens, of which each takes the next.
func (b *bench) measureJobs(system string, run jobRunner) {
	n := b.size(1000, 200)
	for _, at := range []int{1, 10, 100} {
		first, began := run(fmt.Sprint("before/", at)), time.Now()
		each(n, at, func(i int) { run(fmt.Sprintf("job/%d-%d", at, i)) })
		f := figure{What: "jobs", Unit: "per second", Higher: true, By: "in flight", At: float64(at)}
		b.report.add(system, f, float64(n)/time.Since(began).Seconds())
		if last := run(fmt.Sprint("after/", at)); last != 0 {
			b.report.add(system, figure{What: "elections", Unit: "per job", By: f.By, At: f.At}, float64(last-first-1)/float64(n))
		}
	}
}
