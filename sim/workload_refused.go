package sim

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
)

// invalidCommand is a command that a replica must refuse without putting it into the log.
type invalidCommand struct {
	field string // that the refusal must name
	kind  proto.Message
}

// commandOf wraps one of the messages of Command.kind in a command.
func commandOf(kind proto.Message) *logpb.Command {
	c := &logpb.Command{}
	kinds := c.ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	for i := range kinds.Len() {
		if f := kinds.Get(i); f.Message() == kind.ProtoReflect().Descriptor() {
			c.ProtoReflect().Set(f, protoreflect.ValueOfMessage(proto.Clone(kind).ProtoReflect()))
		}
	}
	return c
}

// invalidCommands has at least one entry for each kind of command that has a field.
var invalidCommands = slices.Concat(invalidOfMembers(), invalidOfOperators(), invalidOfJobs(), invalidOfCoordinators(), invalidOfZones(), []invalidCommand{
	// Only replicas may propose these.
	{"kind", &logpb.Bootstrap{ClusterId: "other"}},
	{"kind", &logpb.AnnounceVersion{Replica: 1, MaxVersion: 99}},
	{"kind", &logpb.ActivateVersion{Version: 99}},
	{"kind", &logpb.KeeperDecision{Kind: logpb.KeeperDecision_KIND_EXPIRE, Session: 1}},
	{"kind", &logpb.EndFormation{Formation: 1}},
	{"kind", &logpb.ObserveMembers{}},
	{"kind", &logpb.ReportSplitBrain{}},
	{"kind", &logpb.JumpFence{To: 1 << 40}},
	{"kind", &logpb.Elect{}},
	{"kind", &logpb.Insist{}},
	{"kind", &logpb.CollectScopes{}},
})

func invalidOfMembers() []invalidCommand {
	open := func(change func(o *logpb.OpenSession)) *logpb.OpenSession {
		o := &logpb.OpenSession{MemberId: "invalid", TtlNs: int64(sec)}
		change(o)
		return o
	}
	manyLabels := map[string]string{}
	for i := range core.MaxLabels + 1 {
		manyLabels[fmt.Sprint("key", i)] = ""
	}
	stand := func(sel *logpb.Selector) *logpb.Stand { return &logpb.Stand{Session: 1, Selector: sel} }
	return []invalidCommand{
		{"memberId", open(func(o *logpb.OpenSession) { o.MemberId = "two words" })},
		{"weight", open(func(o *logpb.OpenSession) { o.Weight = core.MaxWeight + 1 })},
		{"ttl", open(func(o *logpb.OpenSession) { o.TtlNs = int64(core.MinTTL) - 1 })},
		{"ttl", open(func(o *logpb.OpenSession) { o.TtlNs = int64(core.MaxTTL) + 1 })},
		{"address", open(func(o *logpb.OpenSession) { o.Address = "host:0" })},
		{"labels", open(func(o *logpb.OpenSession) { o.Labels = manyLabels })},
		{"labels", open(func(o *logpb.OpenSession) { o.Labels = map[string]string{"": "no key"} })},
		{"labels", open(func(o *logpb.OpenSession) { o.Labels = map[string]string{"key": "two\nlines"} })},
		{"scope", open(func(o *logpb.OpenSession) { o.Rests = []string{""} })},
		{"priority", open(func(o *logpb.OpenSession) { o.Stands = []*logpb.Stand{{Priority: -core.MaxPriority - 1}} })},
		{"stands", open(func(o *logpb.OpenSession) { o.Stands = slices.Repeat([]*logpb.Stand{{}}, core.MaxStands+1) })},
		{"session", &logpb.CloseSession{}},
		{"session", &logpb.Stand{}},
		{"priority", &logpb.Stand{Session: 1, Priority: core.MaxPriority + 1}},
		{"scope", stand(&logpb.Selector{Id: "shard/incomplete"})},
		{"selector.kind", stand(&logpb.Selector{Kind: "a/b"})},
		{"selector.namespace", stand(&logpb.Selector{Namespace: "a/b"})},
		{"selector.labels", &logpb.Withdraw{Session: 1, Selector: &logpb.Selector{Labels: manyLabels}}},
		{"session", &logpb.Resign{Ready: []string{"a"}}},
		{"givenUp", &logpb.Resign{Session: 1}},
		{"fence", &logpb.Resign{Session: 1, GivenUp: []*logpb.Leadership{{Scope: "a"}}}},
		{"scope", &logpb.Resign{Session: 1, GivenUp: []*logpb.Leadership{{Scope: "a//b", Fence: 1}}}},
		{"ready", &logpb.Resign{Session: 1, Ready: slices.Repeat([]string{"a"}, core.MaxResigns+1)}},
		{"scope", &logpb.WriteLease{Action: logpb.WriteLease_ACTION_STORE, Scope: "not/a/lease"}},
		{"scope", &logpb.WriteLease{Action: logpb.WriteLease_ACTION_STORE, Scope: "lease//a"}},
		{"action", &logpb.WriteLease{Scope: leaseScope(0)}},
		{"identity", &logpb.WriteLease{Action: logpb.WriteLease_ACTION_TAKE, Scope: leaseScope(0), MemberId: "a", TtlNs: int64(sec)}},
		{"ttl", &logpb.WriteLease{Action: logpb.WriteLease_ACTION_TAKE, Scope: leaseScope(0), MemberId: "a", Identity: "a"}},
		{"memberId", &logpb.WriteLease{Action: logpb.WriteLease_ACTION_WAIT, Scope: leaseScope(0)}},
	}
}

func invalidOfOperators() []invalidCommand {
	declare := func(specs ...*logpb.ScopeSpec) *logpb.DeclareScopes { return &logpb.DeclareScopes{Scopes: specs} }
	node := &logpb.Node{Name: "other", PeerAddress: "other:7413"}
	return []invalidCommand{
		{"scope", &logpb.Transfer{Scope: strings.Repeat("a", core.MaxScopeID+1)}},
		{"toMember", &logpb.Transfer{Scope: "a", ToMember: strings.Repeat("a", core.MaxMemberID+1)}},
		{"reason", &logpb.Transfer{Scope: "a", Reason: core.AskDrain}},
		{"within", &logpb.Transfer{Scope: "a", WithinNs: new(int64(-1))}},
		{"scope", &logpb.CancelTransfer{Scope: strings.Repeat("a/", core.MaxScopeSegments) + "a"}},
		{"scopes", declare()},
		{"scopes", declare(&logpb.ScopeSpec{Id: "a"}, &logpb.ScopeSpec{Id: "a"})},
		{"scope", declare(&logpb.ScopeSpec{})},
		{"kind", declare(&logpb.ScopeSpec{Id: core.GlobalControl, Kind: core.KindCustom})},
		{"kind", declare(&logpb.ScopeSpec{Id: "a", Kind: "a b"})},
		{"labels", declare(&logpb.ScopeSpec{Id: "a", Labels: map[string]string{"key": strings.Repeat("a", core.MaxLabelValue+1)}})},
		{"failover", declare(&logpb.ScopeSpec{Id: "a", Failover: 7})},
		{"preferredMember", declare(&logpb.ScopeSpec{Id: "a", PreferredMember: "a b"})},
		{"scopes", &logpb.RetireScopes{Scopes: slices.Repeat([]string{"a"}, core.MaxScopesPerCmd+1)}},
		{"within", &logpb.RetireScopes{Scopes: []string{"a"}, WithinNs: new(int64(core.MaxTTL) + 1)}},
		{"memberId", &logpb.Cordon{Cordoned: true}},
		{"drain", &logpb.Cordon{MemberId: "a", Drain: true}},
		{"within", &logpb.Cordon{MemberId: "a", Cordoned: true, WithinNs: new(int64(1))}},
		{"within", &logpb.CordonScopes{Scopes: []string{"a"}, WithinNs: new(int64(1))}},
		{"node", &logpb.AddNode{}},
		{"node.name", &logpb.AddNode{Node: &logpb.Node{Name: "-a", PeerAddress: "a:1"}}},
		{"node.peerAddress", &logpb.AddNode{Node: &logpb.Node{Name: "a"}}},
		{"node.httpAddress", &logpb.AddNode{Node: &logpb.Node{Name: "a", PeerAddress: "a:1", HttpAddress: "a"}}},
		{"name", &logpb.RemoveNode{}},
		{"name", &logpb.ReplaceNode{By: node}},
		{"by.name", &logpb.ReplaceNode{Name: node.Name, By: node}},
		{"to", &logpb.MoveRegistrar{To: "a_b"}},
	}
}

// sendRefused sends a command that must be refused, either because it is invalid or because it contradicts the state.
func (l *workload) sendRefused() {
	if l.rng.IntN(4) == 0 {
		l.overstep()
	}
	if l.rng.IntN(3) == 0 {
		sent := l.order(commandOf(l.impossible()))
		sent.invalid = len(l.w.checks.reference.statuses) == 0 // then it may name no session
		sent.then = func(r *core.Result) {
			if r.Code == "" {
				l.w.checks.failf(check.RefusalProperty, "", "an impossible command was accepted at revision %d", r.Revision)
			}
		}
		return
	}
	invalid := pick(l.rng, invalidCommands...)
	sent := l.order(commandOf(invalid.kind))
	sent.invalid = true
	sent.then = func(r *core.Result) {
		l.w.probe("invalid command")
		if r.Code == "" || r.Revision != 0 || r.Field != invalid.field {
			l.w.checks.failf(check.RefusalProperty, "", "%T has an invalid %s, but was answered {%v}", invalid.kind, invalid.field, r)
		}
	}
}

// impossible returns a valid command that no state of this world allows.
func (l *workload) impossible() proto.Message {
	const unknown = 1 << 60
	var session uint64
	if live := l.w.checks.reference.statuses; len(live) > 0 {
		session = uint64(pick(l.rng, live...).ID)
	}
	return pick[proto.Message](l.rng,
		&logpb.CloseSession{Session: unknown},
		&logpb.Stand{Session: unknown},
		&logpb.Withdraw{Session: session, Selector: &logpb.Selector{Id: "unknown"}},
		&logpb.Resign{Session: session, GivenUp: []*logpb.Leadership{{Scope: l.anyScope(), Fence: unknown}}},
		&logpb.Transfer{Scope: l.anyScope(), Fence: unknown},
		&logpb.Transfer{Scope: l.anyScope(), ToMember: "unknown"},
		&logpb.CancelTransfer{Scope: "unknown"},
		&logpb.RetireScopes{Scopes: []string{l.anyScope(), "unknown"}},
		&logpb.WriteLease{Action: logpb.WriteLease_ACTION_DELETE, Scope: leaseScope(0), Version: unknown},
		&logpb.WriteLease{Action: logpb.WriteLease_ACTION_WAIT, Scope: "lease/sim/unknown", MemberId: "a"},
		&logpb.RemoveNode{Name: "unknown"},
		&logpb.ReplaceNode{Name: "unknown", By: &logpb.Node{Name: "other", PeerAddress: "other:7413"}},
		&logpb.MoveRegistrar{To: "unknown"},
	)
}

// overstepping begins the request id of an operator's command that a member sends.
const overstepping = "overstep-"

// overstep makes a request about something that belongs to somebody else. The state may change before it is executed, so
// its answer is checked where its entry is applied.
func (l *workload) overstep() {
	w, ref := l.w, &l.w.checks.reference
	m, scope := pick(l.rng, w.members...), l.rng.IntN(w.scenario.Scopes)
	leader, led := ref.leaders[w.scenario.scopeName(scope)]
	if !led || m.conn == nil || m.session == 0 || m.member == leader.LeaderID {
		return
	}
	switch l.rng.IntN(4) {
	case 0:
		c := commandOf(&logpb.Cordon{MemberId: leader.LeaderID, Cordoned: true})
		c.RequestId = fmt.Sprint(overstepping, w.Now)
		m.conn.toReplica(core.MemberMessage{Command: c})
	case 1:
		l.order(commandOf(&logpb.OpenSession{MemberId: "stranger", TtlNs: int64(w.scenario.TTL), Replaces: uint64(leader.Session)}))
	case 2:
		l.order(commandOf(&logpb.Resign{
			Session: uint64(m.session), GivenUp: []*logpb.Leadership{{Scope: leader.Scope, Fence: leader.Fence}},
			Finished: []*logpb.RunOutcome{{Scope: leader.Scope, Fence: leader.Fence, Succeeded: true}},
		}))
	case 3:
		if w.scenario.Workload.RetireEvery == 0 && w.scenario.Electors == 0 { // otherwise it could be the first declaration
			spec := l.spec(scope)
			spec.Labels = map[string]string{tierLabel: "other"}
			l.order(declaration(spec))
		}
	}
}
