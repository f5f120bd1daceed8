package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/cmd/internal/commandline"
	"github.com/omnirelay/leadership/internal/system/alarm"
)

// postponeCollection lets the heap grow to 16 MB during the first second, in which most starts end.
func postponeCollection() {
	if os.Getenv("GOGC") == "" {
		usual := debug.SetGCPercent(400)
		time.AfterFunc(time.Second, func() { debug.SetGCPercent(usual) })
	}
}

// prepareToIdle is for a process that only renews a lease after its first second. With one thread, passing a message between
// goroutines wakes no other.
func prepareToIdle() {
	alarm.UseKernelTimers()
	time.AfterFunc(time.Second, func() { runtime.GOMAXPROCS(1) })
}

// commandFor returns the root command. For omnirelay run, which schedulers start all the time, it builds no others.
func commandFor(args []string) *cobra.Command {
	var only *cobra.Command
	switch {
	case len(args) > 0 && args[0] == "run":
		only = newRunCommand()
	case len(args) > 1 && args[0] == "mesh" && args[1] == "run":
		only = newGroup("mesh", "", newRunCommand())
	default:
		return newCommand()
	}
	root := newRoot()
	root.AddCommand(only)
	commandline.Complete(root, "")
	return root
}
