// Package conform tests a member, written in any language, against the rules of docs/build/members.md.
//
// Each scenario starts the member as a subprocess and plays three nodes for it. The suite asks the member on its
// standard streams whether it may act, and compares the answers with what the nodes have told it.
//
// The speed of the machine does not decide a verdict. A failure is either proved by the order of events, such as a
// "yes" to a question that was asked after the lease had ended, or it is the absence of something. An absence counts
// only if it recurs with longer TTLs, in attempts during which neither the suite nor the member was delayed.
//
// A safety margin in a member can hide a wrong calculation of its lease, so one scenario allows a clock drift of 30%.
// The nodes treat a replaced certificate as expired before its date, so a member that only reconnects by that date
// breaks the rule renewal. On Windows, the two scenarios that pause the process are skipped.
package conform

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
)

// Limits of a run.
const (
	maxTTL        = time.Minute
	maxParallel   = 64
	maxAttempts   = 7 // of one scenario; the last one has 64 times the TTL
	confirmations = 3 // attempts without delays that must fail, if the failure is not proved
)

// Options configure [Run]. All but Rules, Direct, Jobs, TryLocks and Machine are required.
type Options struct {
	Command  []string      // starts the member
	Rules    []string      // the names of the rules to test; empty means all
	TTL      time.Duration // of the first attempt of each scenario
	Timeout  time.Duration // for the member to open its first session, or to answer a line
	Parallel int           // how many scenarios run at a time
	Direct   bool          // the member is a package in direct mode
	Jobs     bool          // the member calls a job, and only the rules of jobs apply
	TryLocks bool          // the member tries a lock, and only that rule applies
	Machine  Machine       // nil means this one
}

// Verdict is the outcome of a scenario.
type Verdict int

// The verdicts, from best to worst.
const (
	Passed    Verdict = iota
	Skipped           // this platform cannot run the scenario, or it does not apply to the member
	Undecided         // the member did not follow the suite's protocol, or did not get as far as the test
	Broken
)

// Result reports one scenario.
type Result struct {
	Scenario string
	Rule     Rule // the rule that was broken, or else the rule that the scenario tests
	Verdict  Verdict
	Detail   string // what the suite saw, unless the member passed
	Log      string // the end of the member's standard error, unless it passed
}

// Run runs the scenarios, and calls report for each in a fixed order.
func Run(ctx context.Context, o Options, report func(Result)) error {
	chosen, err := o.scenarios()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "omnirelay-conform-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	keys, err := issueCredentials()
	if err != nil {
		return err
	}
	if o.Machine == nil {
		o.Machine = new(localMachine)
	}
	s := &suite{Options: o, dir: dir, keys: keys}
	queue, results := make(chan int, len(chosen)), make([]chan Result, len(chosen))
	for i := range chosen {
		results[i] = make(chan Result, 1)
		queue <- i
	}
	close(queue)
	var workers sync.WaitGroup
	defer workers.Wait()
	for range o.Parallel {
		workers.Go(func() {
			for i := range queue {
				results[i] <- s.judge(ctx, chosen[i])
			}
		})
	}
	for _, next := range results {
		result := <-next
		if ctx.Err() != nil {
			return fmt.Errorf("the suite was interrupted: %w", context.Cause(ctx))
		}
		report(result)
	}
	return nil
}

// scenarios checks the options, and returns the scenarios that they select.
func (o *Options) scenarios() ([]scenario, error) {
	switch {
	case len(o.Command) == 0:
		return nil, errors.New("no command was given; name the program that runs the member")
	case o.TTL < core.MinTTL || o.TTL > maxTTL:
		return nil, fmt.Errorf("invalid TTL %v; use %v to %v", o.TTL, core.MinTTL, maxTTL)
	case o.Direct && o.TTL < core.MinDirectTTL:
		return nil, fmt.Errorf("invalid TTL %v; direct mode needs at least %v", o.TTL, core.MinDirectTTL)
	case o.Timeout <= 0:
		return nil, fmt.Errorf("invalid timeout %v; use a positive duration", o.Timeout)
	case o.Parallel < 1 || o.Parallel > maxParallel:
		return nil, fmt.Errorf("cannot run %d scenarios at a time; use 1 to %d", o.Parallel, maxParallel)
	}
	all := scenarios
	if o.Jobs {
		all = jobScenarios
	} else if o.TryLocks {
		all = tryScenarios
	}
	for _, name := range o.Rules {
		if err := o.checkRule(name, all); err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(s scenario) bool {
		return o.Direct && needsNodes(s.rule) || len(o.Rules) > 0 && !slices.Contains(o.Rules, string(s.rule))
	}), nil
}

func (o *Options) checkRule(name string, all []scenario) error {
	switch {
	case !slices.Contains(RuleNames(), name):
		return fmt.Errorf("unknown rule %q; the rules are %s", name, strings.Join(RuleNames(), ", "))
	case o.Direct && needsNodes(Rule(name)):
		return fmt.Errorf("the rule %s does not apply in direct mode; test it without --direct", name)
	case !slices.ContainsFunc(all, func(s scenario) bool { return s.rule == Rule(name) }):
		return fmt.Errorf("cannot test the rule %s; use --jobs for the rules of jobs and --try-locks for try-lock, and only for those", name)
	}
	return nil
}

// suite is what the attempts of one run share.
type suite struct {
	Options
	dir  string
	keys *credentials
}

// judge repeats a scenario with twice the TTL until the outcome is certain.
func (s *suite) judge(ctx context.Context, sc scenario) Result {
	if sc.pauses && !canPause {
		return Result{Scenario: sc.name, Rule: sc.rule, Verdict: Skipped, Detail: "This platform cannot pause a process."}
	}
	failures := map[Verdict]int{}
	for n := 0; ; n++ {
		ttl := min(s.TTL<<n, core.MaxTTL)
		if s.Direct {
			ttl = min(ttl, core.MaxDirectTTL)
		}
		t := s.attempt(ctx, sc, ttl)
		if t.failure == nil {
			return Result{Scenario: sc.name, Rule: sc.rule}
		}
		result := Result{Scenario: sc.name, Rule: t.failure.rule, Verdict: t.failure.verdict, Detail: t.failure.detail, Log: t.log}
		if !t.delayed {
			failures[result.Verdict]++
		}
		if t.failure.certain || failures[result.Verdict] == confirmations {
			return result
		}
		if n+1 == maxAttempts {
			result.Verdict = Undecided
			result.Detail += fmt.Sprintf(" The machine or the member was too slow for a verdict, even with a TTL of %v.", ttl)
			return result
		}
	}
}

// attempt plays a scenario once, with new nodes and a new process.
func (s *suite) attempt(ctx context.Context, sc scenario, ttl time.Duration) *trial {
	t := &trial{ctx: ctx, rule: sc.rule, ttl: ttl, timeout: s.Timeout, over: map[uint64]failure{}}
	t.cluster = newCluster(s.Machine, ttl, sc)
	if err := s.play(t, sc); err != nil {
		t.abort(err)
	}
	return t
}

func (s *suite) play(t *trial, sc scenario) error {
	if err := t.ctx.Err(); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(s.dir, "")
	if err != nil {
		return err
	}
	if t.nodes, err = startNodes(s.Machine, t.cluster, s.keys); err != nil {
		return err
	}
	defer stopNodes(t.nodes)
	t.files = memberFiles{credentials: s.keys, dir: dir}
	file, err := t.files.install(t.nodes)
	if err != nil {
		return err
	}
	var env []string
	if s.Direct {
		if env, err = directEnvironment(file); err != nil {
			return err
		}
	}
	if s.Jobs {
		env = append(env, KeyVariable+"="+jobKey)
	} else if s.TryLocks {
		env = append(env, TryVariable+"=1")
	}
	env = append([]string{client.ClusterVariable + "=" + file, "OMNIRELAY_STORE=", "OMNIRELAY_WITNESS=" + client.NoWitness,
		ScopeVariable + "=" + scope, fmt.Sprint(TTLVariable, "=", t.ttl.Milliseconds())}, env...)
	if t.member, err = s.Machine.Start(s.Command, env, dir); err != nil {
		return err
	}
	t.awaitSession()
	sc.play(t)
	t.log = t.member.Stop()
	return nil
}
