package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/internal/text/inputfile"
)

const (
	watchVariable = "LEADERD_WATCH_CONFIG"
	watchInterval = time.Second
)

// withConfigWatch makes the serve command send itself SIGHUP when its configuration file changes, if [watchVariable] is
// true. Kubernetes updates the file of a config map in a running pod, but sends no signal.
func withConfigWatch(serve *cobra.Command) *cobra.Command {
	serve.Long += "\n\nWith " + watchVariable + "=true in the environment, the node also reloads the file when its contents change."
	serve.PreRunE = func(cmd *cobra.Command, _ []string) error {
		value := cmp.Or(os.Getenv(watchVariable), "false")
		watch, err := strconv.ParseBool(value)
		if err != nil {
			return fmt.Errorf("invalid value %q for %s; use true or false", value, watchVariable)
		}
		if watch {
			signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP) // the signal must not end a node that is still starting
			watchFile(cmd.Context(), cmd.Flag("config").Value.String(), hangUp)
		}
		return nil
	}
	return serve
}

// watchFile reads a file, and from then on calls changed in the background whenever the contents differ. It compares
// contents because Kubernetes replaces a link in the file's path, and does so for a change to any file of the volume.
func watchFile(ctx context.Context, path string, changed func()) {
	read := func() []byte {
		text, _ := inputfile.Read(path, config.MaxFile) // an unreadable file counts as a change, and the reload reports the error
		return text
	}
	last := read()
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(watchInterval):
			}
			if now := read(); !bytes.Equal(now, last) {
				last = now
				changed()
			}
		}
	}()
}

func hangUp() {
	self, err := os.FindProcess(os.Getpid())
	if err == nil {
		err = self.Signal(syscall.SIGHUP)
		_ = self.Release() // it only frees a handle
	}
	if err != nil {
		slog.Error("cannot reload the changed configuration; restart the node", "error", err)
	}
}
