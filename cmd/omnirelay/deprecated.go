package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/gossip"
)

// addOldFlags adds the hidden flags of release 0.1 to a command.
//
// Deprecated: use --no-wait instead of --wait=false. Lists are polled once a second without --every.
func (a *asker) addOldFlags(cmd *cobra.Command) {
	f, wait := cmd.Flags(), true
	if f.Lookup("no-wait") != nil {
		f.BoolVar(&wait, "wait", true, "wait for the result")
	}
	if f.Lookup("watch") != nil && cmd.Name() == "list" {
		f.DurationVar(&a.every, "every", watchEvery, "with --watch, how often to poll")
	}
	for _, name := range []string{"wait", "every"} {
		_ = f.MarkHidden(name) // fails only where the command lacks the flag
	}
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if f.Changed("wait") && f.Changed("no-wait") {
			return errors.New("--wait and --no-wait cannot be combined; pass only one of them")
		}
		if a.noWait = a.noWait || !wait; f.Changed("every") && a.every < 100*time.Millisecond {
			return fmt.Errorf("--every %v: must be at least 100ms", a.every)
		}
		return nil
	}
}

// oldGossipKeyCommands returns the hidden commands that edit a gossip key file.
//
// Deprecated: edit the file instead, as `omnirelay keys gossip new --help` describes.
func oldGossipKeyCommands() []*cobra.Command {
	var stdin bool
	command := func(use, short string, run func(cmd *cobra.Command, args []string) error) *cobra.Command {
		cmd := newLeaf(use, short, "", "", run)
		cmd.Hidden = true
		return cmd
	}
	change := func(use, short string, edit func(file, id string) error) *cobra.Command {
		return command(use, short, func(cmd *cobra.Command, args []string) error {
			return listGossipKeys(cmd, args[0], edit(args[0], args[1]))
		})
	}
	add := command("add FILE", "Add a key that is accepted but not yet used for sending", func(cmd *cobra.Command, args []string) error {
		secret := ""
		if stdin {
			line, err := bufio.NewReader(io.LimitReader(cmd.InOrStdin(), 1<<10)).ReadString('\n')
			if err != nil && !errors.Is(err, io.EOF) {
				return err
			}
			if secret = strings.TrimSpace(line); secret == "" {
				return errors.New("--stdin: no key on standard input; pipe in the output of `omnirelay keys gossip show`")
			}
		}
		_, err := gossip.AddKeyTo(args[0], secret)
		return listGossipKeys(cmd, args[0], err)
	})
	add.Flags().BoolVar(&stdin, "stdin", false, "read the key, in base64, from standard input instead of generating one")
	return []*cobra.Command{
		add,
		change("promote FILE ID", "Send with this key from now on", gossip.PromoteKey),
		change("remove FILE ID", "Remove a key", gossip.RemoveKey),
		command("list FILE", "List the key ids", func(cmd *cobra.Command, args []string) error { return listGossipKeys(cmd, args[0], nil) }),
		command("show FILE ID", "Print a secret key, to add it on other nodes", func(cmd *cobra.Command, args []string) error {
			secret, err := gossip.KeySecret(args[0], args[1])
			if err == nil {
				_, err = fmt.Fprintln(cmd.OutOrStdout(), secret)
			}
			return err
		}),
	}
}

// listGossipKeys prints the ids of the keys in a file, unless the command has already failed.
//
// Deprecated: it serves the hidden `keys gossip` commands.
func listGossipKeys(cmd *cobra.Command, file string, failed error) error {
	keys, err := gossip.ListKeys(file)
	if err = cmp.Or(failed, err); err != nil {
		return err
	}
	p := (&printer{}).printTo(cmd)
	t := p.newTable("KEY STATE BITS")
	for _, key := range keys {
		use := state("understood")
		if key.Primary {
			use = "sends"
		}
		t.Add(row(key.ID, use, 8*key.Bytes)...)
	}
	return p.table(t)
}
