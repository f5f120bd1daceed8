//go:build unix

// Command worker runs one seed of the simulator for the command mutants, and prints the outcome as JSON.
package main

import (
	"encoding/json"
	"flag"
	"log"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"syscall"
	"time"

	"github.com/omnirelay/leadership/ci/mutants/active"
	"github.com/omnirelay/leadership/sim"
)

// maxHeapBytes is far more than a run needs without a mutant.
const maxHeapBytes = 2 << 30

func main() {
	seed := flag.Uint64("seed", 1, "seed of the run")
	logName := flag.String("log", "raft", "raft, cas or direct")
	name := flag.String("scenario", "default", "name of the scenario")
	limit := flag.Duration("cpu", time.Minute, "CPU time after which the run counts as a hang")
	flag.Parse()
	kind, err := sim.ParseLog(*logName)
	if err != nil {
		log.Fatal(err)
	}
	scenario, err := sim.ScenarioByName(*name)
	if err != nil {
		log.Fatal(err)
	}
	debug.SetGCPercent(400) // as simrun does
	debug.SetMemoryLimit(maxHeapBytes / 2)
	done := make(chan active.Outcome, 2)
	go func() { done <- active.Outcome{Failure: watch(*limit)} }()
	go func() { done <- run(sim.Options{Seed: *seed, Log: kind, Scenario: scenario}) }()
	if err := json.NewEncoder(os.Stdout).Encode(<-done); err != nil {
		log.Fatal(err)
	}
}

func run(o sim.Options) active.Outcome {
	r := sim.Run(o)
	out := active.Outcome{Hash: r.Hash}
	out.Reached, out.Different = active.Reached()
	for _, v := range r.Violations {
		if !v.Unknown && out.Failure == "" { // a checker that gave up has caught nothing
			out.Failure = string(v.Property)
		}
	}
	return out
}

// watch returns when the process has used too much CPU time or memory. Wall-clock time would blame a busy machine on the mutant.
func watch(limit time.Duration) (failure string) {
	heap := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	for {
		time.Sleep(50 * time.Millisecond)
		var usage syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
			log.Fatal(err)
		}
		metrics.Read(heap)
		switch {
		case time.Duration(usage.Utime.Nano()+usage.Stime.Nano()) > limit:
			return "hang"
		case heap[0].Value.Uint64() > maxHeapBytes:
			return "memory"
		}
	}
}
