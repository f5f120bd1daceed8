package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

var killedFigure = figure{What: "kill -9 of a leader until its successor acts", Unit: "ms"}

// witnessed kills leaders whose exit is reported: by a witness, or to PostgreSQL by the end of a connection.
// The successor is an SDK member; a mesh run would also have to start its helpers and its command. For a killed node, the
// time ends when a subscriber learns of the successor.
func witnessed(b *bench) {
	var kills []func(round int)
	for _, s := range b.recommended() {
		if s.omnirelay == "" {
			continue
		}
		c := b.start(s).(*oursCluster)
		successor := b.join(c, "successor", 10*time.Second)
		kills = append(kills, b.killSDK(s, c, successor), b.killMeshRun(s, c, successor))
	}
	if server := b.startStore(storeserver.Postgres); server != nil {
		kills = append(kills, b.killLockHolder(server))
	}
	b.watchPauses()
	for round := range b.times(100, 5) {
		for _, kill := range kills {
			kill(round)
		}
	}
	b.cleanUp()
	b.watchPauses()
	for _, s := range b.recommended() {
		if s.omnirelay != "" {
			b.killNodes(s)
		}
	}
}

// timeKill kills a leader, and reports when the successor that stands for its scope acts.
func (b *bench) timeKill(system string, leader *process, successor member, scope string) {
	stands := successor.stand(scope, newActs(1))
	defer stands.withdraw()
	rest()
	began := time.Now()
	leader.Kill()
	b.succeeded(system, began, next("the successor", stands.acts[0]))
}

func (b *bench) succeeded(system string, killed, acts time.Time) {
	b.replaced(system, killedFigure, killed, acts)
	b.explainDelay(system, killed, acts)
}

func (b *bench) killSDK(s *system, c *oursCluster, successor member) func(round int) {
	p := c.pass("holder", 2*time.Second)
	p.Witness = filepath.Join(b.dir, s.name+".sock")
	w := &process{name: "the witness", log: p.Witness + ".log", command: append([]string{s.omnirelay, "witness", "--socket", p.Witness}, p.flags()...)}
	w.start()
	b.cleanup = append(b.cleanup, w.Kill)
	await("the witness's socket", func() bool { w.mustRun(); _, err := os.Stat(p.Witness); return err == nil })
	return func(round int) {
		scope := fmt.Sprint("sdk-", round)
		b.timeKill(s.name, hold(b, post{p, scope, 1}, nil), successor, scope)
	}
}

func (b *bench) killMeshRun(s *system, c *oursCluster, successor member) func(round int) {
	p := c.pass("runner", 0)
	// Each command starts some rounds before its kill, so that its witness has connected, as for any command that has
	// run for a few seconds.
	const ahead = 3
	var holders []*process
	var started []time.Time
	return func(round int) {
		for len(holders) <= round+ahead {
			command := append([]string{s.omnirelay, "mesh", "run", "--quiet", "--scope", fmt.Sprint("run-", len(holders)), "--cert", p.Cert, "--key", p.Key}, p.flags()...)
			holder := b.startHolder("mesh run", append(command, "--", "sh", "-c", "echo held; exec sleep 300"))
			b.cleanup = append(b.cleanup, holder.Kill)
			holders, started = append(holders, holder), append(started, time.Now())
		}
		time.Sleep(time.Until(started[round].Add(3 * time.Second)))
		b.timeKill(s.name+", mesh run", holders[round], successor, fmt.Sprint("run-", round))
	}
}

// flags are those with which omnirelay reaches the cluster.
func (p pass) flags() []string {
	flags := []string{"--ca", p.CA}
	for _, endpoint := range p.Endpoints {
		flags = append(flags, "--grpc-url", endpoint)
	}
	return flags
}

// lockHolderCommand makes this program take the advisory lock in the database that its argument names.
const lockHolderCommand = "hold-lock"

func holdLockUntilKilled(url string) {
	value(value(pgx.Connect(context.Background(), url)).Exec(context.Background(), "select pg_advisory_lock(1)"))
	stayHeld()
}

func (b *bench) killLockHolder(server *storeserver.Server) func(round int) {
	successor := b.advisoryLock(server)
	return func(int) {
		holder := b.startHolder("the lock's holder", []string{value(os.Executable()), lockHolderCommand, server.URL()})
		var began, acts time.Time
		together(func() { successor.take(); acts = time.Now() }, func() { rest(); began = time.Now(); holder.Kill() })
		successor.release()
		b.replaced(advisory, killedFigure, began, acts)
	}
}
