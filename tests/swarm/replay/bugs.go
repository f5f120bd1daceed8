package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// furtherSeeds are tried after a bug's own seed, because any change to the product shifts the histories.
const furtherSeeds = 40

// A bug is a file in tests/swarm/bugs, in the format of sim/plants.
type bug struct {
	trial // that catches it
	file  string
	rule  string // the start of the rule that it must break
}

var breaks = regexp.MustCompile(`(?m)^Breaks "(.+)" in (\S+) with seed (\d+)\.$`)

func readBugs(dir string) (bugs []bug, _ error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		name, isBug := strings.CutSuffix(entry.Name(), ".plant")
		if !isBug {
			continue
		}
		file := filepath.Join(dir, entry.Name())
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		m := breaks.FindStringSubmatch(string(text))
		if m == nil {
			return nil, fmt.Errorf(`%s does not say what catches it; add a line such as: Breaks "fencing tokens rise" in mixed with seed 0.`, file)
		}
		seed, err := strconv.ParseUint(m[3], 10, 64)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		bugs = append(bugs, bug{trial{m[2], seed, name}, file, m[1]})
	}
	return bugs, nil
}

// named returns the bugs with the names, or all if none is named.
func named(bugs []bug, names ...string) (found []bug, _ error) {
	if len(names) == 0 {
		return bugs, nil
	}
	for _, name := range names {
		i := slices.IndexFunc(bugs, func(b bug) bool { return b.bug == name })
		if i < 0 {
			return nil, fmt.Errorf("unknown bug %q; use the name of a file in %s, without .plant", name, bugsDir)
		}
		found = append(found, bugs[i])
	}
	return found, nil
}

// checkBugs reports whether the swarm catches all bugs.
func (r *runner) checkBugs(ctx context.Context, bugs []bug) bool {
	caught := r.each(ctx, len(bugs), func(i int) (string, bool) { return r.hunt(ctx, bugs[i]) })
	fmt.Fprintf(r.out, "%d of %d injected bugs are caught\n", caught, len(bugs))
	return caught == len(bugs)
}

var brokenRule = regexp.MustCompile(`broken rule: (.*)`)

// hunt looks for a seed that breaks the bug's rule, and that passes without the bug.
func (r *runner) hunt(ctx context.Context, b bug) (report string, caught bool) {
	others := map[string]int{}
	for t := b.trial; t.seed-b.seed <= furtherSeeds; t.seed++ {
		output, err := r.play(ctx, t, false)
		if err != nil && !brokenRule.MatchString(output) {
			others["a crash or another error"]++
		}
		for _, m := range brokenRule.FindAllStringSubmatch(output, -1) {
			if !strings.HasPrefix(m[1], b.rule) {
				others[m[1]]++
				continue
			}
			clean := trial{world: t.world, seed: t.seed}
			if output, err := r.play(ctx, clean, false); err != nil {
				return fmt.Sprintf("%s: %v also fails without the bug\n%sagain: %s\n", b.bug, t, output, clean.command()), false
			}
			if t.seed != b.seed {
				return fmt.Sprintf("%s: caught in %v; name that seed in its file to save time\n", b.bug, t), true
			}
			return fmt.Sprintf("%s: caught in %v\n", b.bug, t), true
		}
	}
	return fmt.Sprintf("%s: NOT CAUGHT: %v and the next %d seeds keep the rule %q; other failures: %v\nagain: %s\n",
		b.bug, b.trial, furtherSeeds, b.rule, others, b.command()), false
}
