package main

import (
	"regexp"
	"slices"
	"testing"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/internal/member/shardset"
)

func TestTheHelpNamesOnlyShardsThatASetHas(t *testing.T) {
	numbered, found := regexp.MustCompile(`shard/[\w.-]+/\d+`), 0
	for commands := []*cobra.Command{newCommand()}; len(commands) > 0; commands = slices.Concat(commands[1:], commands[0].Commands()) {
		c := commands[0]
		for _, id := range numbered.FindAllString(c.Long+"\n"+c.Example+"\n"+c.Flags().FlagUsages(), -1) {
			found++
			if _, ok := shardset.Number(id); !ok {
				t.Errorf("the help of %s names %s, but a shard's number has four digits", c.CommandPath(), id)
			}
		}
	}
	if found == 0 {
		t.Error("no help names a shard")
	}
}
