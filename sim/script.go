package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	maxSteps = 256
	// firstStepAt is when all processes have started.
	firstStepAt = sec

	targetRegistrar, targetStore, targetLeader = "registrar", "store", "leader of "
)

// step is one line of a script, such as "20s pause leader of global-control".
type step struct {
	at      time.Duration
	signed  bool // the time has a plus sign, and so looks as if it counted from the previous step
	action  string
	scope   string // of a transfer
	targets []string
}

func (st *step) isFault() bool { return slices.Contains([]string{"cut", "pause", "kill"}, st.action) }

func (s *Scenario) scripted() bool { return len(s.Script) > 0 }

// parseStep reads a line, but does not check its names.
func parseStep(line string) (step, error) {
	words := strings.Fields(line)
	if len(words) < 2 {
		return step{}, fmt.Errorf(`invalid step %.80q; want a time and an action, like "15s cut node-2"`, line)
	}
	at, err := time.ParseDuration(strings.TrimSuffix(words[0], ":"))
	if err != nil || at < firstStepAt || at > maxLength {
		return step{}, fmt.Errorf(`invalid time %.80q; want %v to %v, like "15s" or "1m30s"`, words[0], firstStepAt, maxLength)
	}
	st, rest := step{at: at, signed: strings.HasPrefix(words[0], "+"), action: words[1]}, strings.Join(words[2:], " ")
	switch st.action {
	case "heal":
	case "transfer":
		st.scope, rest, _ = strings.Cut(rest, " to ")
	case "cut", "pause", "kill", "cordon", "drain", "uncordon":
		if rest == "" {
			return st, fmt.Errorf(`%s needs a target, like "m1" or "leader of global-control"`, st.action)
		}
	default:
		return st, fmt.Errorf("no action is named %.80q; want cut, pause, kill, heal, transfer, cordon, drain or uncordon", st.action)
	}
	if strings.Count(rest, ",") >= maxMembers {
		return st, fmt.Errorf("too many targets; want at most %d", maxMembers)
	}
	if rest != "" {
		for target := range strings.SplitSeq(rest, ",") {
			st.targets = append(st.targets, strings.TrimSpace(target))
		}
	}
	return st, nil
}

// steps returns the lines of the script that can be read.
func (s *Scenario) steps() (all []step) {
	for _, line := range s.Script {
		if st, err := parseStep(line); err == nil {
			all = append(all, st)
		}
	}
	return all
}

// plusSign explains the time of a signed step.
const plusSign = `a time counts from the start of the run, even with a "+"`

// Warnings describes the parts of a valid scenario that may not mean what their author thinks.
func (s *Scenario) Warnings() (warnings []string) {
	for i, line := range s.Script {
		if st, err := parseStep(line); err == nil && st.signed {
			warnings = append(warnings, fmt.Sprintf("script[%d]: %s, so this step happens at %v; write that time without the sign, or a later one", i, plusSign, st.at))
		}
	}
	return warnings
}

func (s *Scenario) scriptsStore() bool {
	return slices.ContainsFunc(s.steps(), func(st step) bool { return slices.Contains(st.targets, targetStore) })
}

// useScriptDefaults changes the fields that a file does not set, so that nothing happens but its script.
func (s *Scenario) useScriptDefaults(sets func(field string) bool) {
	quiet, last := max(15*sec, 3*s.unledFor(s.longestTTL())).Truncate(sec), time.Duration(0)
	for _, st := range s.steps() {
		last = max(last, st.at)
	}
	w := &s.Workload
	for _, d := range []struct {
		field string
		apply func()
	}{
		{"workload.resignEvery", func() { w.ResignEvery = 0 }},
		{"workload.transferEvery", func() { w.TransferEvery = 0 }},
		{"workload.cancelEvery", func() { w.CancelEvery = 0 }},
		{"workload.cordonEvery", func() { w.CordonEvery = 0 }},
		{"workload.retireEvery", func() { w.RetireEvery = 0 }},
		{"uniform", func() { s.Uniform = true }},
		{"viewBytes", func() { s.ViewBytes = 0 }},
		{"formationMembers", func() { s.FormationMembers = max(s.Members, 0) }},
		{"patience", func() { s.Patience = Duration(maxLength) }}, // the model of the SDK decides
		{"quiet", func() { s.Quiet = Duration(quiet) }},
		{"duration", func() { s.Duration = Duration(min(last+quiet+s.Quiet.D(), maxLength)) }},
	} {
		if !sets(d.field) {
			d.apply()
		}
	}
}

// validateScript must come last, because names and times depend on the other fields.
func (s *Scenario) validateScript(v *validator) {
	if !s.scripted() {
		return
	}
	v.require(len(s.Script) <= maxSteps, "script", "%d steps; want at most %d", len(s.Script), maxSteps)
	v.require(len(s.Faults) == 0 && s.Spares+s.Twins == 0 && !s.CPU.limited(), "script", "cannot be combined with faults, spares, twins or cpu; remove those")
	if len(v.problems) > 0 {
		return
	}
	names, struck := s.scriptNames(), map[string]bool{}
	previous, end := time.Duration(0), (s.Duration - s.Quiet).D()
	for i, line := range s.Script {
		st, err := parseStep(line)
		switch {
		case err != nil && names.checkTarget(&step{action: "cut"}, line) == nil:
			err = fmt.Errorf(`%q is a target without a step; between [ and ], a comma ends the step, so put quotes around a step with several targets`, line)
		case err != nil:
		case st.at < previous && st.signed:
			err = fmt.Errorf("%v is before the previous step, at %v, because %s; write %v", st.at, previous, plusSign, previous+st.at)
		case st.at < previous:
			err = fmt.Errorf("%v is before the previous step, at %v; list the steps in order", st.at, previous)
		case st.at >= end:
			err = fmt.Errorf("%v is too late, because the run's quiet part begins at %v; raise the duration, or leave it out", st.at, end)
		default:
			err = names.check(&st, struck)
		}
		v.require(err == nil, fmt.Sprintf("script[%d]", i), "%v", err)
		for _, target := range st.targets {
			struck[target] = struck[target] || st.isFault()
		}
		previous = st.at
	}
}

// scriptNames holds the index of everything that a script can name.
type scriptNames struct {
	scenario               *Scenario
	nodes, members, scopes map[string]int
}

func scriptedNode(index int) string { return fmt.Sprint("node-", index+1) }

func (s *Scenario) scriptNames() scriptNames {
	index := func(n int, name func(int) string) map[string]int {
		all := make(map[string]int, n)
		for i := range n {
			all[name(i)] = i
		}
		return all
	}
	return scriptNames{s, index(s.Replicas, scriptedNode), index(s.Members, s.memberName), index(s.Scopes, s.scopeName)}
}

// check checks the names in a step. struck holds the targets of the earlier faults.
func (n *scriptNames) check(st *step, struck map[string]bool) error {
	if st.action == "transfer" {
		if len(st.targets) > 1 {
			return errors.New(`a transfer has at most one successor, as in "transfer global-control to m2"`)
		}
		if err := n.checkScope(st.scope); err != nil {
			return err
		}
	}
	for _, target := range st.targets {
		if st.action != "heal" {
			if err := n.checkTarget(st, target); err != nil {
				return err
			}
		} else if !struck[target] {
			return fmt.Errorf(`no earlier fault names %.80q; repeat its target, or write only "heal" to end all faults`, target)
		}
	}
	return nil
}

func (n *scriptNames) checkTarget(st *step, target string) error {
	if scope, ok := strings.CutPrefix(target, targetLeader); ok {
		return n.checkScope(scope)
	}
	_, member := n.members[target]
	_, node := n.nodes[target]
	if member || st.isFault() && (node || target == targetRegistrar) || st.action == "cut" && target == targetStore {
		return nil
	}
	s := n.scenario
	want := fmt.Sprintf(`%s to %s, or "leader of SCOPE"`, s.memberName(0), s.memberName(s.Members-1))
	if st.isFault() {
		want = fmt.Sprintf("node-1 to node-%d, registrar, %s", s.Replicas, want)
	}
	return fmt.Errorf("invalid target %.80q for %s; want %s, with commas between targets", target, st.action, want)
}

func (n *scriptNames) checkScope(scope string) error {
	if _, known := n.scopes[scope]; known {
		return nil
	}
	all := make([]string, n.scenario.Scopes)
	for i := range all {
		all[i] = n.scenario.scopeName(i)
	}
	return fmt.Errorf("no scope is named %.80q; the scenario has %s", scope, firstFew(all))
}

// firstFew lists up to three names, and counts the rest.
func firstFew(names []string) string {
	const few = 3
	if len(names) <= few {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:few], ", "), len(names)-few)
}
