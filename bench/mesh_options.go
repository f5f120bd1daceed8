package main

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/shards"
)

const (
	meshZones        = 3
	maxMeshWorkers   = 500
	unrelatedLeaders = 5
)

// meshOptions are the flags of the mesh row.
type meshOptions struct {
	workers, shards int // 0: the default, which depends on -quick
	triggers        []meshTrigger
	program         string // another build of this program
	patience        time.Duration
	store           string // empty: the embedded registry
	rtt             time.Duration
	trace           bool
	logs            string
}

func (o *meshOptions) register(flags *flag.FlagSet) {
	o.triggers = meshTriggers
	flags.Func("mesh-workers", "number of workers in the mesh row (default 100; quick: 12) and the fleet row (500; 30)", numberFlag(&o.workers, meshZones, maxMeshWorkers))
	flags.Func("mesh-shards", "number of shards in the mesh row (default 4096; quick: 256), the fleet row (10000; 1024) and the pooled row", numberFlag(&o.shards, meshZones, shards.Max))
	flags.Func("mesh-triggers", "triggers of the mesh row, separated by commas: zone, pause, node, cold, greedy (default all)", o.setTriggers)
	flags.StringVar(&o.program, "mesh-sdk", "", "program from bench/build-with that runs the workers, the coordinator and the router of the mesh row, and the baseline's Go member in the idle row")
	flags.DurationVar(&o.patience, "mesh-patience", 20*time.Second, "how long the mesh may take to recover from a trigger")
	flags.StringVar(&o.store, "mesh-store", "", "store of the mesh, fleet and pooled rows: postgres or etcd (default: the embedded registry)")
	flags.DurationVar(&o.rtt, "mesh-rtt", 0, "round-trip time in those rows: to the store, or else between all hosts, which needs root")
	flags.BoolVar(&o.trace, "mesh-trace", false, "print the state of the mesh every second")
	flags.StringVar(&o.logs, "mesh-logs", "", "directory that keeps the logs of the mesh's nodes and clients")
}

func numberFlag(to *int, least, most int) func(string) error {
	return func(text string) (err error) {
		if *to, err = strconv.Atoi(text); err != nil || *to < least || *to > most {
			return fmt.Errorf("want a number from %d to %d", least, most)
		}
		return nil
	}
}

func (o *meshOptions) setTriggers(names string) error {
	o.triggers = nil
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(meshTriggers, func(t meshTrigger) bool { return t.name == name })
		if i < 0 {
			return fmt.Errorf("there is no trigger %q; -h lists them", name)
		}
		o.triggers = append(o.triggers, meshTriggers[i])
	}
	return nil
}

// flags returns the flags that change what the row measures.
func (o *meshOptions) flags() (flags string) {
	if o.workers != 0 {
		flags += fmt.Sprint(" -mesh-workers ", o.workers)
	}
	if o.shards != 0 {
		flags += fmt.Sprint(" -mesh-shards ", o.shards)
	}
	if o.store != "" {
		flags += " -mesh-store " + o.store
	}
	if o.rtt != 0 {
		flags += fmt.Sprint(" -mesh-rtt ", o.rtt)
	}
	if o.program != "" {
		flags += " -mesh-sdk " + o.program
	}
	return flags
}

// meshSize returns the numbers of workers and shards.
func (b *bench) meshSize() (workers, count int) {
	return cmp.Or(b.mesh.workers, b.size(100, 12)), cmp.Or(b.mesh.shards, b.size(4096, 256))
}
