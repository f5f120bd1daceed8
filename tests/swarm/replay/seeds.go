package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// A runner plays trials and reports on them.
type runner struct {
	options
	play       func(ctx context.Context, t trial, verbose bool) (output string, failure error)
	repeatable bool // the program has the changed runtime
	out        io.Writer
}

// each runs n checks, several at a time, prints each report in one piece, and returns how many passed.
func (r *runner) each(ctx context.Context, n int, check func(i int) (report string, ok bool)) (passed int) {
	var (
		next    atomic.Int64
		mu      sync.Mutex
		workers sync.WaitGroup
	)
	for range min(r.parallel, n) {
		workers.Go(func() {
			for i := int(next.Add(1)); i <= n; i = int(next.Add(1)) {
				report, ok := check(i - 1)
				if ctx.Err() != nil {
					return
				}
				mu.Lock()
				if fmt.Fprint(r.out, report); ok {
					passed++
				}
				mu.Unlock()
			}
		})
	}
	workers.Wait()
	return passed
}

// checkSeeds reports whether all trials pass and, with -twice, repeat.
func (r *runner) checkSeeds(ctx context.Context, trials []trial) bool {
	var repeated atomic.Int64
	passed := r.each(ctx, len(trials), func(i int) (report string, ok bool) {
		t := trials[i]
		output, err := r.play(ctx, t, r.verbose || r.twice)
		if r.twice {
			second, secondErr := r.play(ctx, t, true)
			if d := difference(output, second); d == "" {
				repeated.Add(1)
			} else {
				report = fmt.Sprintf("%v does not repeat: %s\nagain: %s\n", t, d, t.command("-twice"))
			}
			if err == nil && secondErr != nil {
				output, err = second, secondErr
			}
		}
		if err != nil {
			return fmt.Sprintf("%s%v fails: %v\n%sagain: %s\n", report, t, err, output, t.command()), false
		}
		if r.verbose {
			report += fmt.Sprintf("%v\n%s", t, output)
		}
		return report, true
	})
	fmt.Fprintf(r.out, "%d of %d seeds pass\n", passed, len(trials))
	if r.twice {
		fmt.Fprintf(r.out, "%d of %d seeds repeat line for line\n", repeated.Load(), len(trials))
	}
	mustRepeat := r.twice && r.repeatable
	return passed == len(trials) && (!mustRepeat || int(repeated.Load()) == len(trials))
}

// difference describes the first line in which two histories differ, or returns "".
func difference(first, second string) string {
	a, b := strings.Split(first+"(the end)", "\n"), strings.Split(second+"(the end)", "\n")
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return fmt.Sprintf("line %d differs\n- %s\n+ %s", i+1, strings.TrimSpace(a[i]), strings.TrimSpace(b[i]))
		}
	}
	return ""
}

// inWorlds returns the trials of some worlds, or all if none is named.
func inWorlds(trials []trial, worlds ...string) ([]trial, error) {
	var known []string
	for _, t := range trials {
		known = append(known, t.world)
	}
	for _, w := range worlds {
		if !slices.Contains(known, w) {
			return nil, fmt.Errorf("unknown world %q; use any of: %s", w, strings.Join(slices.Compact(known), " "))
		}
	}
	return slices.DeleteFunc(slices.Clone(trials), func(t trial) bool { return len(worlds) > 0 && !slices.Contains(worlds, t.world) }), nil
}
