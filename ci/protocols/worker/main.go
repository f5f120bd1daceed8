// Command worker is the part of ci/protocols that is compiled with a switch for each change to the registry.
//
//	worker -changes FILE check
//	worker -changes FILE -protocol N choose OUTPUT [TAP...]
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime/debug"

	"github.com/omnirelay/leadership/ci/protocols/switches"
)

var (
	changesFile = flag.String("changes", "", "the file that lists the switches")
	protocol    = flag.Uint("protocol", 0, "the protocol for which logs are chosen")
	firstSeed   = flag.Uint64("first", 0, "the first seed of the generated logs")
	seeds       = flag.Uint64("seeds", 0, "how many logs to generate")
)

func main() {
	flag.Parse()
	debug.SetGCPercent(400) // replays make much garbage and keep little
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run() error {
	var changes []switches.Change
	data, err := os.ReadFile(*changesFile)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(data, &changes); err != nil {
		return err
	}
	if data, err = os.ReadFile(listPath); err != nil {
		return err
	}
	listed, err := parseList(string(data))
	switch {
	case err != nil:
		return err
	case flag.Arg(0) == "check":
		return check(changes, listed)
	case flag.Arg(0) == "choose" && flag.NArg() > 1:
		from := sources{protocol: uint32(*protocol), taps: flag.Args()[2:], first: *firstSeed, seeds: *seeds}
		return choose(flag.Arg(1), from, changes, listed)
	}
	return errors.New("usage: worker [FLAG...] check | choose OUTPUT [TAP...]")
}
