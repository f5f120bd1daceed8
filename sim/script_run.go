package sim

import (
	"fmt"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
)

// scriptProperty is undecided if a step found no target. A run without its fault must not pass.
const scriptProperty check.Property = "Script"

// scriptRun drives a world through a script, with all the checks of a random run.
type scriptRun struct {
	randomRun
	sdk      driver // only for its model of the client library
	names    scriptNames
	active   []scriptedFault
	killed   map[*process]bool
	timeline incident
}

// scriptedFault lasts until a step heals one of its targets, as they were written.
type scriptedFault struct {
	targets []string
	undo    func()
}

// machine is what a target means at one moment.
type machine struct {
	name    string
	at      []endpoint
	process *process // nil for the store
	kill    func()
	boot    func()
}

func (w *World) driveScript() {
	w.network.silentCuts = true
	w.driver = &scriptRun{
		randomRun: randomRun{w: w, failovers: newFailoverMeter(w)}, sdk: w.sdkMembers(), names: w.scenario.scriptNames(),
		killed: map[*process]bool{}, timeline: incident{w: w},
	}
}

func (r *scriptRun) begin() {
	r.randomRun.begin()
	r.play(r.w.scenario.steps())
	r.w.After(r.w.nemesis.left(), r.end)
}

func (r *scriptRun) play(steps []step) {
	if len(steps) > 0 {
		r.w.At(int64(steps[0].at), func() {
			r.do(&steps[0])
			r.play(steps[1:])
		})
	}
}

// end heals what the script has not, because the last checks need a whole cluster. The script does not ask for that, so the
// timeline and the measurements stop first.
func (r *scriptRun) end() {
	if len(r.active) > 0 {
		r.finish()
		r.heal(nil)
	}
}

func (r *scriptRun) finish() {
	if !r.timeline.closed {
		r.failovers.finish()
		r.timeline.close()
	}
}

func (r *scriptRun) clientOf(c *conn) client { return r.sdk.clientOf(c) }

func (r *scriptRun) configureMember(c *lease.MemberConfig) { c.Weight, c.Manual = 1, true }

func (r *scriptRun) replicaEnded(ended *replica) {
	if !r.killed[&ended.process] {
		r.randomRun.replicaEnded(ended)
	}
}

func (r *scriptRun) memberEnded(m *member) {
	if r.sdk.memberEnded(m); r.killed[&m.process] {
		r.failovers.ended(m)
	} else {
		r.randomRun.memberEnded(m)
	}
}

func (r *scriptRun) gained(m *member, t core.Token) {
	if former := r.failovers.terms[t.Scope]; !r.timeline.closed && (former == nil || former.fence < t.Fence) {
		r.failovers.gained(m, t)
		r.timeline.gained(m, t.Scope, former)
	}
}

func (r *scriptRun) do(st *step) {
	if st.action == "heal" {
		r.timeline.note(strings.TrimSpace("heal " + strings.Join(st.targets, ", ")))
		r.heal(st.targets)
		return
	}
	machines := make([]machine, len(st.targets))
	for i, target := range st.targets {
		m, found := r.find(target)
		if !found || st.action == "pause" && !m.process.Up {
			r.w.checks.violated(check.Violation{Property: scriptProperty, At: r.w.Now, Unknown: true,
				Text: fmt.Sprintf("cannot %s %q at %v, because no such process is running; move the step, or name another target", st.action, target, st.at)})
			return
		}
		machines[i] = m
	}
	r.timeline.note(st.describe(machines))
	if st.isFault() {
		r.w.nemesis.began.Note(r.w.Now)
		r.inject(st, machines)
		r.w.healthChanged()
	} else {
		r.operate(st, machines)
	}
}

// describe returns a step with the machines that its targets mean.
func (st *step) describe(machines []machine) string {
	names := slices.Clone(st.targets)
	for i, m := range machines {
		if m.name != names[i] {
			names[i] += " (" + m.name + ")"
		}
	}
	if st.scope != "" {
		return strings.Join(append([]string{"transfer " + st.scope}, names...), " to ")
	}
	return st.action + " " + strings.Join(names, ", ")
}

func (r *scriptRun) find(target string) (machine, bool) {
	w := r.w
	if scope, ok := strings.CutPrefix(target, targetLeader); ok {
		t := r.failovers.terms[scope]
		if t == nil || !w.led(scope) {
			return machine{}, false
		}
		target = t.member.member
	}
	switch target {
	case targetStore:
		return machine{name: target, at: w.storePlaces()}, true
	case targetRegistrar:
		node := w.nemesis.registrar()
		return r.machineOf(node), node.status.IsRegistrar
	}
	if i, ok := r.names.nodes[target]; ok {
		return r.machineOf(w.replicas[i]), true
	}
	m := w.members[r.names.members[target]]
	return machine{m.member, []endpoint{m.at}, &m.process, func() { w.nemesis.kill(m) }, m.boot}, true
}

func (r *scriptRun) machineOf(node *replica) machine {
	return machine{scriptedNode(int(node.at)), []endpoint{node.at}, &node.process, func() { r.w.nemesis.crash(node) }, node.boot}
}

func (r *scriptRun) inject(st *step, machines []machine) {
	if st.action == "cut" {
		var side []endpoint
		for _, m := range machines {
			side = append(side, m.at...)
		}
		r.w.stats.Cuts++
		r.active = append(r.active, scriptedFault{st.targets, r.w.network.partition(side, func(endpoint) bool { return true })})
		return
	}
	for i, m := range machines {
		strike := r.pause
		if st.action == "kill" {
			strike = r.kill
		}
		r.active = append(r.active, scriptedFault{st.targets[i : i+1], strike(m)})
	}
}

func (r *scriptRun) pause(m machine) (undo func()) {
	m.process.Pause(maxLength)
	return func() {
		if m.process.Up && m.process.Paused {
			m.process.Continue()
		}
	}
}

func (r *scriptRun) kill(m machine) (undo func()) {
	r.killed[m.process] = true
	m.kill()
	return func() {
		delete(r.killed, m.process)
		m.boot()
	}
}

// heal ends the faults that name one of the targets, or all faults if there are no targets.
func (r *scriptRun) heal(targets []string) {
	var left []scriptedFault
	for _, f := range r.active {
		if len(targets) == 0 || slices.ContainsFunc(f.targets, func(t string) bool { return slices.Contains(targets, t) }) {
			f.undo()
		} else {
			left = append(left, f)
		}
	}
	r.active = left
	r.w.healthChanged()
}

func (r *scriptRun) operate(st *step, members []machine) {
	if st.action == "transfer" {
		t := &logpb.Transfer{Scope: st.scope, Reason: core.AskTransfer}
		if len(members) > 0 {
			t.ToMember = members[0].name
		}
		r.submit(st, &logpb.Command{Kind: &logpb.Command_Transfer{Transfer: t}})
		return
	}
	for _, m := range members {
		cordon := &logpb.Cordon{MemberId: m.name, Cordoned: st.action != "uncordon", Drain: st.action == "drain"}
		r.submit(st, &logpb.Command{Kind: &logpb.Command_Cordon{Cordon: cordon}})
	}
}

// submit sends an operator's command. The timeline says if it is refused or late.
func (r *scriptRun) submit(st *step, c *logpb.Command) {
	request := r.w.workload.submit(c, 0)
	request.then = func(result *core.Result) {
		if core.Code(result.Code) != core.CodeOK {
			r.timeline.note(fmt.Sprintf("the %s at %v is refused: %s", st.action, st.at, result.Message))
		}
	}
	r.w.After(r.w.scenario.electionWindow(), func() {
		if !request.done {
			r.timeline.note(fmt.Sprintf("the %s at %v has had no answer yet", st.action, st.at))
		}
	})
}
