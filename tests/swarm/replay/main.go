// Command replay runs seeds of the swarm so that each repeats line for line, and checks that the swarm catches its injected
// bugs. It builds the swarm with a changed Go runtime, which no other program gets. See docs/internals/swarm.md.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
)

const (
	bugsDir = "tests/swarm/bugs"
	usage   = `usage: go run ./tests/swarm/replay [FLAG...] [WORLD...]
       go run ./tests/swarm/replay -bugs [BUG...]
The first run compiles every dependency again, which takes a few minutes.
`
)

type options struct {
	seeds, bug                  string
	short, twice, verbose, bugs bool
	parallel                    int
}

func main() {
	var o options
	flag.StringVar(&o.seeds, "seeds", "", "a seed such as 7, or a `range` such as 100..199 (default: the seeds of go test)")
	flag.BoolVar(&o.short, "short", false, "default to the seeds of go test -short")
	flag.BoolVar(&o.verbose, "v", false, "print whole histories")
	flag.BoolVar(&o.twice, "twice", false, "run each seed twice, and compare the histories")
	flag.StringVar(&o.bug, "bug", "", "turn on the injected bug with this `name`")
	flag.BoolVar(&o.bugs, "bugs", false, "check that the bugs in "+bugsDir+" are caught")
	flag.IntVar(&o.parallel, "p", min(runtime.GOMAXPROCS(0), 4), "how many seeds run at once; each may use "+memoryLimit)
	flag.Usage = func() { fmt.Fprint(os.Stderr, usage); flag.PrintDefaults() }
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	ok, err := run(ctx, o, flag.Args())
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "replay:", err)
	}
	if !ok {
		os.Exit(1)
	}
}

func (o options) check() error {
	if o.parallel < 1 {
		return fmt.Errorf("invalid -p %d; use 1 or more", o.parallel)
	}
	if o.bugs && o != (options{bugs: true, parallel: o.parallel}) {
		return errors.New("-bugs takes no flag but -p; use -bug NAME to run chosen seeds with a bug")
	}
	return nil
}

// chooseBugs returns the bugs to compile in, and those to turn on. One build holds them all.
func (o options) chooseBugs(root string, args []string) (all, chosen []bug, err error) {
	if o.bug != "" {
		args = []string{o.bug}
	} else if !o.bugs {
		return nil, nil, nil
	}
	if all, err = readBugs(filepath.Join(root, bugsDir)); err != nil {
		return nil, nil, err
	}
	chosen, err = named(all, args...)
	return all, chosen, err
}

func run(ctx context.Context, o options, args []string) (ok bool, _ error) {
	g, err := findToolchain(ctx)
	if err = errors.Join(err, o.check()); err != nil {
		return false, err
	}
	all, chosen, err := o.chooseBugs(g.root(), args)
	if err != nil {
		return false, err
	}
	p, err := g.build(ctx, all, slices.Contains(args, "drill"))
	if err != nil {
		return false, err
	}
	if p.unrepeatable != nil {
		fmt.Fprintln(os.Stderr, "replay: seeds may not repeat, because", p.unrepeatable)
	}
	trials, err := p.list(ctx, o.seeds, o.short)
	if err != nil {
		return false, err
	}
	if len(trials) == 0 {
		return false, errors.New("TestSwarm lists no seeds; check forSeeds in tests/swarm")
	}
	r := &runner{options: o, play: p.play, repeatable: p.unrepeatable == nil, out: os.Stdout}
	if o.bugs {
		for _, b := range chosen {
			if _, err := inWorlds(trials, b.world); err != nil {
				return false, fmt.Errorf("%s: %w", b.file, err)
			}
		}
		return r.checkBugs(ctx, chosen), nil
	}
	if trials, err = inWorlds(trials, args...); err != nil {
		return false, err
	}
	for i := range trials {
		trials[i].bug = o.bug
	}
	return r.checkSeeds(ctx, trials), nil
}
