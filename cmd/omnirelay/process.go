package main

import (
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/internal/system/stderr"
)

// Annotations of a command that change how its process behaves.
const (
	// outlivesReader marks a command that must go on if its standard error cannot be written.
	outlivesReader = "outlives-reader"
	// wrapsCommand marks a command whose child must inherit the signals that the caller has ignored.
	wrapsCommand = "wraps-command"
)

// prepareProcess returns the signals that end the context of cmd, the writer for its messages, and a function to call
// before the exit.
func prepareProcess(cmd *cobra.Command, out io.Writer) (ending []os.Signal, messages io.Writer, flush func()) {
	ending, messages, flush = []os.Signal{os.Interrupt, syscall.SIGTERM}, out, func() {}
	if _, marked := cmd.Annotations[wrapsCommand]; marked {
		ending = notIgnored(ending)
	}
	if _, marked := cmd.Annotations[outlivesReader]; marked {
		messages, flush = stderr.Detach(out)
	}
	return ending, messages, flush
}

// notIgnored leaves out the signals that this process was started to ignore, as under nohup or in the background of a
// script. Catching such a signal would end that, for the children too. Go keeps only SIGHUP and SIGINT ignored.
func notIgnored(signals []os.Signal) []os.Signal {
	return slices.DeleteFunc(slices.Clone(signals), signal.Ignored)
}
