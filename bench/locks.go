package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/redis/go-redis/v9"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// lock is a leadership in one server, with a fence that is on its disk. It does not outlive that server, so it is
// compared only where nothing fails.
type lock struct{ take, release func() }

// lockHandOvers returns, for each such server that is installed, a function that hands a lock over and tells how long that took.
func (b *bench) lockHandOvers() map[string]func() time.Duration {
	all := map[string]func() time.Duration{}
	for kind, connect := range map[storeserver.Kind]func(*storeserver.Server) lock{storeserver.Postgres: b.advisoryLock, storeserver.Redis: b.redisLock} {
		if server := b.startStore(kind); server != nil {
			all[string(kind)+", one server"] = passLock(connect(server), connect(server))
		}
	}
	if locks, ok := b.zooKeeperLocks(); ok {
		all["zookeeper"] = passLock(locks[0], locks[1])
	}
	return all
}

// passLock returns a function that hands a lock to the other client and tells how long that took.
func passLock(holder, successor lock) func() time.Duration {
	holder.take()
	return func() time.Duration {
		var began, acts time.Time
		together(func() { successor.take(); acts = time.Now() }, func() { rest(); began = time.Now(); holder.release() })
		holder, successor = successor, holder
		return acts.Sub(began)
	}
}

// startStore starts a server that ends with the row. It returns nil if that is not installed.
func (b *bench) startStore(kind storeserver.Kind) *storeserver.Server {
	dir := value(os.MkdirTemp("", "bench-lock-")) // not within b.dir: PostgreSQL may run as another user
	b.cleanup = append(b.cleanup, func() { os.RemoveAll(dir) })
	server, err := storeserver.Start(context.Background(), storeserver.Options{Kind: kind, Dir: dir})
	if err != nil {
		b.report.remark(b.report.row, fmt.Sprintf("%s: skipped: %v", kind, err))
		return nil
	}
	b.cleanup = append(b.cleanup, server.Stop)
	return server
}

func (b *bench) advisoryLock(s *storeserver.Server) lock {
	ctx := context.Background()
	c := value(pgx.Connect(ctx, s.URL()))
	b.cleanup = append(b.cleanup, func() { _ = c.Close(ctx) })
	b.report.Systems["postgres"] = c.PgConn().ParameterStatus("server_version") + "; an advisory lock and a row that counts"
	value(c.Exec(ctx, "create table if not exists fence as select 0 as n"))
	return lock{
		take:    func() { value(c.Exec(ctx, "select pg_advisory_lock(1); update fence set n = n + 1 returning n")) },
		release: func() { value(c.Exec(ctx, "select pg_advisory_unlock(1)")) },
	}
}

func (b *bench) redisLock(s *storeserver.Server) lock {
	ctx := context.Background()
	c := redis.NewClient(&redis.Options{Addr: s.Address()})
	freed := c.Subscribe(ctx, "freed")
	b.cleanup = append(b.cleanup, func() { _, _ = freed.Close(), c.Close() })
	b.report.Systems["redis"] = c.InfoMap(ctx, "server").Item("Server", "redis_version") + "; SET NX PX, INCR and PUBLISH, appendfsync always"
	return lock{
		take: func() {
			for value(c.Eval(ctx, "return redis.call('set', 'lock', 1, 'nx', 'px', 60000) and redis.call('incr', 'fence') or 0", nil).Int()) == 0 {
				value(freed.ReceiveMessage(ctx))
			}
		},
		release: func() {
			must(c.Eval(ctx, "redis.call('del', 'lock') return redis.call('publish', 'freed', '')", nil).Err())
		},
	}
}
