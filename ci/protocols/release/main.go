// Command release is the part of ci/protocols that is compiled in the source of the last release.
//
//	release simulate LOG SCENARIO SEED   runs the release's simulator, if it has that log and scenario
//	release record FILE                  gives the logs in FILE the digests of the release's registry
package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"

	"github.com/omnirelay/leadership/ci/protocols/recorded"
	"github.com/omnirelay/leadership/sim"
)

func main() {
	err := errors.New("usage: release simulate LOG SCENARIO SEED | record FILE")
	switch args := os.Args[1:]; {
	case len(args) == 4 && args[0] == "simulate":
		err = simulate(sim.Log(args[1]), args[2], args[3])
	case len(args) == 2 && args[0] == "record":
		err = record(args[1])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func simulate(log sim.Log, scenario, seed string) error {
	n, err := strconv.ParseUint(seed, 10, 64)
	if err != nil {
		return err
	}
	all := sim.Scenarios()
	i := slices.IndexFunc(all, func(s sim.Scenario) bool { return s.Name == scenario })
	if i >= 0 && all[i].On(log) == nil {
		sim.Run(sim.Options{Seed: n, Scenario: all[i], Log: log})
	}
	return nil
}

func record(path string) error {
	logs, err := recorded.Read(path)
	if err != nil {
		return err
	}
	for i := range logs {
		if err := logs[i].Record(func() {}); err != nil {
			fmt.Println("Cutting a log where the release stops:", err)
			logs[i] = logs[i].Prefix(len(logs[i].Digests))
		}
	}
	return recorded.Write(path, slices.DeleteFunc(logs, func(l recorded.Log) bool { return len(l.Entries) == 0 }))
}
