package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/ci/protocols/recorded"
	"github.com/omnirelay/leadership/ci/protocols/switches"
)

const listPath = "ci/protocols/unnoticed.txt"

// parseList returns the names of the changes that need not be noticed. Each is indented, and follows its reason.
func parseList(text string) (map[string]bool, error) {
	listed, explained := map[string]bool{}, false
	for i, line := range strings.Split(text, "\n") {
		switch name, indented := strings.CutPrefix(line, "\t"); {
		case !indented:
			explained = strings.TrimSpace(line) != "" && line[0] != '#'
		case !explained:
			return nil, fmt.Errorf("%s:%d: %q has no reason; write one on the line above", listPath, i+1, name)
		default:
			listed[name] = true
		}
	}
	return listed, nil
}

// check replays the recorded logs with each change.
func check(changes []switches.Change, listed map[string]bool) error {
	releases, err := recorded.Releases(".")
	if err != nil {
		return err
	}
	noticedBy := map[string]string{}
	for _, r := range slices.Backward(releases) {
		trials, err := readTrials(r.Protocol)
		if err != nil {
			return fmt.Errorf("protocol %d: %w", r.Protocol, err)
		}
		for _, t := range trials {
			groups := [][]int{nil} // the listed changes have no effect, so they can share replays; any other is tried alone
			for n, c := range changes {
				switch {
				case !required(c, r.Protocol) || t.differs[n] == 0 || noticedBy[c.Name] != "":
				case listed[c.Name]:
					groups[0] = append(groups[0], n)
				default:
					groups = append(groups, []int{n})
				}
			}
			for _, group := range groups {
				for n := range t.notices(group) {
					noticedBy[changes[n].Name] = fmt.Sprintf("%s of protocol %d", t.Name, r.Protocol)
				}
			}
		}
	}
	summarize(changes, noticedBy)
	return judge(changes, listed, noticedBy)
}

// required reports whether the logs of a protocol can notice a change.
func required(c switches.Change, protocol uint32) bool {
	return c.Protocol == protocol || c.Kind == switches.Placement
}

func summarize(changes []switches.Change, noticedBy map[string]string) {
	all, noticed := map[switches.Kind]int{}, map[switches.Kind]int{}
	for _, c := range changes {
		if all[c.Kind]++; noticedBy[c.Name] != "" {
			noticed[c.Kind]++
		}
	}
	for _, kind := range []switches.Kind{switches.Rule, switches.Use, switches.Placement} {
		fmt.Printf("The logs notice %d of %d %s.\n", noticed[kind], all[kind], kind)
	}
}

// judge returns an error unless exactly the unnoticed changes are listed.
func judge(changes []switches.Change, listed map[string]bool, noticedBy map[string]string) error {
	var problems []string
	unknown := maps.Clone(listed)
	for _, c := range changes {
		if c.Kind == switches.Other {
			continue
		}
		delete(unknown, c.Name)
		if log := noticedBy[c.Name]; log == "" && !listed[c.Name] {
			problems = append(problems, fmt.Sprintf("%s: no log notices\t%s", c.Place, c.Name))
		} else if log != "" && listed[c.Name] {
			problems = append(problems, fmt.Sprintf("%s: listed, but noticed by %s\t%s", c.Place, log, c.Name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(unknown)) {
		problems = append(problems, "listed, but not in the source\t"+name)
	}
	if len(problems) == 0 {
		return nil
	}
	return errors.New(strings.Join(problems, "\n") + "\nRecord more logs or update " + listPath + "; see docs/internals/protocols.md")
}
