package conform_test

import (
	"context"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/cmd/omnirelay/internal/conform"
)

// asMember is the first argument with which the test binary is a member. The second says which.
const asMember = "-member"

func TestMain(m *testing.M) {
	switch {
	case len(os.Args) != 3 || os.Args[1] != asMember:
		os.Exit(m.Run())
	case os.Args[2] == "sdk":
		runSDKMember()
	default:
		runHTTPMember(os.Args[2])
	}
}

func options(member string, rules ...string) conform.Options {
	return conform.Options{Command: []string{os.Args[0], asMember, member}, Rules: rules, TTL: 500 * time.Millisecond,
		Timeout: 5 * time.Minute, Parallel: 4}
}

func run(t *testing.T, o conform.Options) (results []conform.Result) {
	t.Helper()
	if err := conform.Run(t.Context(), o, func(r conform.Result) { results = append(results, r) }); err != nil || len(results) == 0 {
		t.Fatal(results, err)
	}
	return results
}

// together runs subtests that mostly wait, more of them than -parallel would.
func together[Case any](t *testing.T, cases map[string]Case, test func(*testing.T, string, Case)) {
	var all sync.WaitGroup
	running := make(chan struct{}, 6)
	for name, c := range cases {
		all.Go(func() {
			running <- struct{}{}
			defer func() { <-running }()
			t.Run(name, func(t *testing.T) { test(t, name, c) })
		})
	}
	all.Wait()
}

func wantPassed(t *testing.T, results []conform.Result) {
	t.Helper()
	for _, r := range results {
		if r.Verdict > conform.Skipped {
			t.Errorf("%+v", r)
		}
	}
}

func TestTheSDKPasses(t *testing.T) {
	t.Parallel()
	wantPassed(t, run(t, options("sdk")))
}

// On a cluster the SDK opens its own sessions, so it skips the scenarios about those that TakeRun opens.
func TestCorrectCallersOfJobsPass(t *testing.T) {
	t.Parallel()
	together(t, map[string]conform.Verdict{"sdk": conform.Skipped, "correct": conform.Passed}, func(t *testing.T, member string, worst conform.Verdict) {
		o := options(member)
		o.Jobs = true
		for _, r := range run(t, o) {
			if r.Verdict > worst {
				t.Errorf("%+v", r)
			}
		}
	})
}

func TestTheSDKsTryLockPasses(t *testing.T) {
	t.Parallel()
	o := options("sdk")
	o.TryLocks = true
	wantPassed(t, run(t, o))
}

func TestAMemberThatDoesNotCooperateGetsNoVerdict(t *testing.T) {
	together(t, map[string]string{
		"exits":          "before it opened a session",
		"logs to stdout": `printed "hello"`,
		"missing":        "cannot start the member",
		"hangs":          "opened no session",
	}, func(t *testing.T, member, want string) {
		o := options(member, "keepalives")
		switch member {
		case "missing":
			o.Command = []string{"./no-such-member"}
		case "hangs":
			o.Timeout = time.Millisecond
		}
		r := run(t, o)[0]
		if r.Verdict != conform.Undecided || !strings.Contains(r.Detail, want) || member == "exits" && r.Log != "out of luck" {
			t.Errorf("got %+v, want no verdict and %q", r, want)
		}
	})
}

func TestInvalidOptionsAndInterruptsAreErrors(t *testing.T) {
	for want, edit := range map[string]func(*conform.Options){
		"no command":       func(o *conform.Options) { o.Command = nil },
		"invalid TTL":      func(o *conform.Options) { o.TTL = time.Millisecond },
		"invalid timeout":  func(o *conform.Options) { o.Timeout = 0 },
		"0 scenarios":      func(o *conform.Options) { o.Parallel = 0 },
		"unknown rule":     func(o *conform.Options) { o.Rules = []string{"speed"} },
		"use --jobs":       func(o *conform.Options) { o.Rules = []string{"job-next"} },
		"needs at least":   func(o *conform.Options) { o.Direct, o.TTL = true, time.Second/2 },
		"does not apply":   func(o *conform.Options) { o.Direct, o.TTL, o.Rules = true, time.Second, []string{"renewal"} },
		"was interrupted:": func(*conform.Options) {},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		o := options("correct")
		edit(&o)
		if err := conform.Run(ctx, o, func(r conform.Result) { t.Errorf("got %+v", r) }); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
