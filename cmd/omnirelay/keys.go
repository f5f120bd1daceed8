package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/gossip"
	"github.com/omnirelay/leadership/adapters/signing"
	"github.com/omnirelay/leadership/adapters/terminal"
	"github.com/omnirelay/leadership/adapters/watched"
)

// keyFile is a file with the keys that sign tokens, and what is done with it.
type keyFile struct {
	path           string
	id             string
	published, age time.Duration
}

// newKeysCommand holds the care of keys.
func newKeysCommand() *cobra.Command {
	k := &keyFile{}
	add := func(set *signing.KeySet) error {
		_, err := set.Add(time.Now())
		return err
	}
	promote := k.change("promote", "Sign with the next key from now on",
		"Signs with the next key from now on; the former one stays published, so that what it signed can be checked.", k.promote)
	drop := k.change("drop", "Remove keys: what they signed is refused from then on", "", func(set *signing.KeySet) error {
		if k.id != "" {
			return set.Drop(k.id)
		}
		return k.dropRetired(set)
	})
	rotate := k.change("rotate", "Promote the next key, publish another one, drop what is old",
		"Takes the file one key further: the next key signs, a new next one is published, and keys that\n"+
			"ceased to sign long ago are dropped. To be called regularly; then copy the file to every node.",
		func(set *signing.KeySet) error { return errors.Join(k.promote(set), k.dropRetired(set), add(set)) })
	for _, cmd := range []*cobra.Command{promote, rotate} { // twice as long as resources keep what they fetched
		cmd.Flags().DurationVar(&k.published, "published-for", 2*watched.DefaultMaxAge, "refuse a key that was published for less, since resources may not know it")
	}
	for _, cmd := range []*cobra.Command{drop, rotate} { // longer than the tokens that were signed last
		cmd.Flags().DurationVar(&k.age, "older-than", 2*signing.DefaultLife, "drop the keys that ceased to sign so long ago; longer than a token's life")
	}
	promote.Flags().StringVar(&k.id, "kid", "", "this key (default: the oldest that has not signed yet)")
	drop.Flags().StringVar(&k.id, "kid", "", "this key at once, as when it became known to others")
	drop.MarkFlagsMutuallyExclusive("kid", "older-than")
	return newGroup("keys", "The keys that sign leadership tokens, and those that encrypt gossip",
		k.command("new", "Make a key file", "Makes a key file with a key that signs and the next one, which is published already.", func(p *printer) error {
			set := signing.NewKeySet(time.Now())
			return listKeys(p, set, signing.CreateKeyFile(k.path, set))
		}),
		k.command("list", "Show the keys of a file, without their private parts", "", func(p *printer) error {
			set, err := signing.ReadKeyFile(k.path)
			return listKeys(p, set, err)
		}),
		k.command("public", "Print what may be published: the JWK Set for resources", "", func(p *printer) error {
			set, err := signing.ReadKeyFile(k.path)
			if err != nil {
				return err
			}
			e := json.NewEncoder(p.out)
			e.SetIndent("", "  ")
			return e.Encode(set.Public())
		}),
		k.change("add", "Publish a new key that does not sign yet", "", add),
		promote, drop, rotate, newGossipKeysCommand())
}

func (k *keyFile) command(use, short, long string, run func(p *printer) error) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Long: long, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return run((&printer{}).printTo(cmd)) }}
	cmd.Flags().StringVar(&k.path, "file", "", "private key file (a JWK Set, mode 0600)")
	_ = cmd.MarkFlagRequired("file") // it is there
	return cmd
}

// change is a command that changes the file and shows what became of it.
func (k *keyFile) change(use, short, long string, change func(*signing.KeySet) error) *cobra.Command {
	return k.command(use, short, long, func(p *printer) error {
		var changed *signing.KeySet
		err := signing.ChangeKeyFile(k.path, func(set *signing.KeySet) error {
			changed = set
			return change(set)
		})
		return listKeys(p, changed, err)
	})
}

func (k *keyFile) promote(set *signing.KeySet) error {
	id := k.id
	if k.published < 0 {
		return fmt.Errorf("--published-for %v: want 0 or more", k.published)
	}
	if id == "" {
		id = set.Next()
	}
	if id == "" {
		return errors.New("no key that has not signed yet; publish one with omnirelay keys add")
	}
	return set.Promote(id, time.Now(), k.published)
}

func (k *keyFile) dropRetired(set *signing.KeySet) error {
	if k.age < 0 {
		return fmt.Errorf("--older-than %v: want 0 or more", k.age)
	}
	set.DropRetired(time.Now().Add(-k.age))
	return nil
}

// listKeys prints the keys, the signing one first, unless there is an error.
func listKeys(p *printer, set *signing.KeySet, err error) error {
	if err != nil {
		return err
	}
	t := terminal.NewTable("KID", "STATE", "CREATED", "RETIRED")
	for i, key := range set.Keys() {
		state, retired := "published", "-"
		if !key.Retired.IsZero() {
			state, retired = "retired", stamp(key.Retired)
		}
		if i == 0 {
			state = "signing"
		}
		t.Add(terminal.Text(key.ID, state, stamp(key.Created), retired)...)
	}
	return p.table(t)
}

// newGossipKeysCommand holds the care of the keys that gossip is encrypted with.
func newGossipKeysCommand() *cobra.Command {
	group := newGroup("gossip", "The keys that gossip is encrypted with", &cobra.Command{
		Use: "new FILE", Short: "Make a key file with one fresh key", Args: cobra.ExactArgs(1),
		Long: `Makes a key file with one fresh key. A file has a key on each line: the first is used for sending, all are
understood. Nodes take a change up within two seconds.

To replace a key without a node being unheard, make each step on every node before the next one:
put the new line behind the old one; put it first; remove the old one.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := gossip.CreateKeyFile(args[0]); err != nil {
				return err
			}
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s: one key, to be copied to every node. Whoever has it is a member.\n", args[0])
			return err
		},
	})
	group.AddCommand(oldGossipKeyCommands()...)
	return group
}
