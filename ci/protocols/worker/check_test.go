//go:build setup

package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/ci/protocols/switches"
)

func TestExactlyTheUnnoticedChangesMustBeListed(t *testing.T) {
	changes := []switches.Change{{Name: "seen", Kind: switches.Rule}, {Name: "unseen", Kind: switches.Placement}, {Name: "other", Kind: switches.Other}}
	for list, want := range map[string]string{
		"A reason.\n\tunseen\n":         "<nil>",
		"":                              "no log notices\tunseen",
		"A reason.\n\tunseen\n\tseen\n": "listed, but noticed by a log\tseen",
		"A reason.\n\tunseen\n\tgone\n": "listed, but not in the source\tgone",
		"A reason.\n\n\tunseen\n":       "has no reason",
		"# A comment.\n\tunseen\n":      "has no reason",
	} {
		listed, err := parseList(list)
		if err == nil {
			err = judge(changes, listed, map[string]string{"seen": "a log"})
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("list %q: got %v, want %q", list, err, want)
		}
	}
}
