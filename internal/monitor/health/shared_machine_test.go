package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestAMajorityOfVotersOnOneMachineIsOnlyANote(t *testing.T) {
	for name, c := range map[string]struct {
		store    string
		machines string // one letter for each node; upper case for a learner, and ? if it is unknown
		want     string
	}{
		"apart":                     {"raft", "xyz", ""},
		"two of three":              {"raft", "xyx", "2 of the 3 voters (n0, n2) share the machine x,"},
		"all":                       {"raft", "xxx", "3 of the 3 voters"},
		"beside an older release":   {"raft", "xx?", "2 of the 3 voters"},
		"a local cluster":           {"raft", "???", ""},
		"a single node":             {"raft", "x", ""},
		"two of five":               {"raft", "xxyyz", ""},
		"three of five":             {"raft", "xxyyx", "3 of the 5 voters"},
		"learners do not add":       {"raft", "xyzXX", ""},
		"learners do not dilute":    {"raft", "xxyZZ", "2 of the 3 voters"},
		"a store needs no majority": {"postgres", "xxx", ""},
	} {
		status := &controlpb.ReadStatusResponse{Node: "n0", Store: c.store}
		for i, letter := range strings.Split(c.machines, "") {
			n := &controlpb.Node{Name: fmt.Sprint("n", i), Stage: "voter", Reachable: new(true), Machine: strings.Trim(strings.ToLower(letter), "?")}
			if letter != strings.ToLower(letter) {
				n.Stage = "learner"
			}
			status.Nodes = append(status.Nodes, n)
		}
		for _, a := range []Advisor{{}, {OnlyNodes: true}} {
			v := a.Judge([]View{{Name: "n0", Status: status}}, time.Now())
			if notes := strings.Join(v.Notes, "\n"); v.State != Healthy || !strings.HasPrefix(notes, c.want) || (notes == "") != (c.want == "") {
				t.Errorf("%s: the cluster is %s with the notes %q, want healthy with %q", name, v.State, notes, c.want)
			}
		}
	}
}
