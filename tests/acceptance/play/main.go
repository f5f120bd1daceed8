//go:build unix

// Command play is the cast of the acceptance test: members compete to lead shards, and the leader of each
// issues its assignments to a resource that is guarded by fences.
//
//	member    one member
//	resource  the guarded resource
//	play      many members and one resource on a cluster that runs; leaders are killed and paused
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
)

const usage = "usage: play member|resource|play [flags]"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return errors.New(usage)
	}
	commands := map[string]func(context.Context, []string) error{"member": runMember, "resource": runResource, "play": runPlay}
	command := commands[args[0]]
	if command == nil {
		return fmt.Errorf("%q is no command; %s", args[0], usage)
	}
	return command(ctx, args[1:])
}

func newFlags(name string) *flag.FlagSet {
	return flag.NewFlagSet(name, flag.ContinueOnError)
}
