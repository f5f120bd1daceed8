package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/adapters/gossip"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// addOldFlags adds the hidden flags of release a59a86e to a command.
//
// Deprecated: use --no-wait instead of --wait=false, and `mesh leaders status --watch` instead of
// `audit --follow`. Lists are polled once a second without --every.
func (a *asker) addOldFlags(cmd *cobra.Command) {
	f, wait := cmd.Flags(), true
	if f.Lookup("no-wait") != nil {
		f.BoolVar(&wait, "wait", true, "wait for the result")
		cmd.MarkFlagsMutuallyExclusive("wait", "no-wait")
	}
	if f.Lookup("watch") != nil && cmd.Name() == "list" {
		f.DurationVar(&a.every, "every", watchEvery, "with --watch, how often to poll")
	}
	if cmd.Name() == "audit" {
		f.BoolVar(&a.following, "follow", false, "keep printing new records")
	}
	for _, name := range []string{"wait", "every", "follow"} {
		_ = f.MarkHidden(name) // fails only where the command lacks the flag
	}
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if a.noWait = a.noWait || !wait; f.Changed("every") && a.every < 100*time.Millisecond {
			return fmt.Errorf("--every %v: must be at least 100ms", a.every)
		}
		return nil
	}
}

// followAudit prints the requested audit records and then every new one, until it is interrupted.
//
// Deprecated: it serves `audit --follow`.
func (a *asker) followAudit(ctx context.Context) error {
	after := uint64(max(a.after, 0))
	if a.after < 0 { // the scope may have no recent record to continue from
		newest, err := a.ReadAudit(ctx, &controlpb.ReadAuditRequest{Limit: proto.Uint32(1)})
		if err != nil {
			return unlessInterrupted(ctx, err)
		}
		for _, r := range newest.GetRecords() {
			after = r.GetSeq()
		}
	}
	table := a.newTable(auditHeads)
	var verified *core.Record
	show := func(records []*controlpb.AuditRecord) (err error) {
		if a.verify {
			if verified, err = verify(verified, records); err != nil {
				return err
			}
		}
		for _, r := range records {
			after = max(after, r.GetSeq())
		}
		l := a.auditList(records)
		if len(l.rows) > 0 && a.forPrograms() {
			return a.print(l.answer)
		}
		for _, cells := range l.rows {
			table.Add(cells...)
		}
		if len(l.rows) > 0 {
			return a.table(table)
		}
		return nil
	}
	records, err := a.readAudit(ctx)
	if err == nil {
		err = show(records)
	}
	if err != nil {
		return unlessInterrupted(ctx, err)
	}
	return unlessInterrupted(ctx, a.again(ctx, pollEvery, func(ctx context.Context) error {
		for {
			page, err := a.ReadAudit(ctx, &controlpb.ReadAuditRequest{After: proto.Uint64(after), Limit: proto.Uint32(auditBatch)})
			if err == nil {
				err = show(page.GetRecords())
			}
			if err != nil || len(page.GetRecords()) < auditBatch {
				return cmp.Or(err, errPending)
			}
		}
	}, a.note))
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
