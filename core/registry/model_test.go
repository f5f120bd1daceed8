package registry_test

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/apply"
	"github.com/omnirelay/leadership/core/registry/internal/registrytest"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// registryMachine applies random entries to a registry that is sometimes restored from its
// snapshot, to one that never is (steady), and to a simple model (twin).
type registryMachine struct {
	g, steady *registry.Registry
	twin      *twin
	term      uint64
	number    uint64
	requests  int
	sent      []*logpb.Command

	// State according to the records alone.
	leaders map[string]*core.Record
	terms   map[string]uint64
	fence   uint64
	last    *core.Record

	members map[core.SessionID]*viewedMember

	frozen   *logpb.State // a snapshot of steady, which must not change later
	frozenAs []byte       // its encoding when it was taken
}

func TestRegistryAgreesWithItsTwin(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		limit := rapid.IntRange(2, 40).Draw(t, "replies kept")
		m := &registryMachine{
			g: registry.New(0), steady: registry.New(0), twin: newTwin(limit), term: 1,
			leaders: map[string]*core.Record{}, terms: map[string]uint64{},
		}
		registrytest.Machine(m.g).Replies.Limit, registrytest.Machine(m.steady).Replies.Limit = limit, limit
		records := rapid.IntRange(1, 20).Draw(t, "records kept")
		registrytest.Machine(m.g).History.Limit, registrytest.Machine(m.steady).History.Limit = records, records
		m.begin(t)
		t.Repeat(map[string]func(*rapid.T){
			"":         m.check,
			"entry":    m.entry,
			"entries":  m.entry, // again, to draw it more often
			"retry":    m.retry,
			"snapshot": m.snapshot,
			"term":     func(t *rapid.T) { m.term++; m.number = 0 },
		})
		m.compare(t)
	})
}

func (m *registryMachine) someSession(t *rapid.T) uint64 {
	return rapid.Uint64Range(max(1, registrytest.Machine(m.g).State.NextSession-min(registrytest.Machine(m.g).State.NextSession-1, 5)), registrytest.Machine(m.g).State.NextSession).Draw(t, "session")
}

func (m *registryMachine) command(t *rapid.T) *logpb.Command {
	return m.commandOf(t, rapid.SampledFrom([]string{
		"bootstrap", "announce", "open", "open", "open", "close", "stand", "stand", "stand", "withdraw", "resign", "resign", "resign",
		"transfer", "transfer", "transfer", "cancel", "declare", "declare", "retire", "cordon", "uncordon", "observe", "report", "form", "elect", "keeper", "keeper", "keeper", "read",
	}).Draw(t, "command"))
}

func (m *registryMachine) commandOf(t *rapid.T, kind string) *logpb.Command {
	c := &logpb.Command{Base: registrytest.Machine(m.g).State.Revision}
	m.requests++
	c.RequestId = fmt.Sprint("r", m.requests)
	if rapid.IntRange(0, 9).Draw(t, "older base") == 9 {
		c.Base = rapid.Uint64Range(0, registrytest.Machine(m.g).State.Revision).Draw(t, "base")
	}
	switch kind {
	case "bootstrap":
		c.Kind = &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c", Voters: []uint64{1, 2}, FormationMembers: rapid.Uint32Range(0, 3).Draw(t, "formation")}}
	case "announce":
		c.Kind = &logpb.Command_AnnounceVersion{AnnounceVersion: &logpb.AnnounceVersion{Replica: rapid.Uint64Range(1, 3).Draw(t, "replica"), MaxVersion: rapid.SampledFrom([]uint32{1, 2, 3, 3, 3, 3}).Draw(t, "version")}}
	case "open":
		o := &logpb.OpenSession{MemberId: coretest.SomeMember.Draw(t, "member"), Weight: rapid.Uint32Range(1, 3).Draw(t, "weight"), TtlNs: rapid.SampledFrom([]int64{3e8, 1e9, 2e9}).Draw(t, "ttl")}
		if coretest.OftenFalse.Draw(t, "replaces") {
			o.Replaces = m.someSession(t)
		}
		if coretest.OftenFalse.Draw(t, "opens standing") {
			o.Stands = []*logpb.Stand{{Selector: coretest.SomeSelector(t), Priority: rapid.Int32Range(-1, 1).Draw(t, "priority"), Declare: rapid.Bool().Draw(t, "declares")}}
		}
		c.Kind = &logpb.Command_OpenSession{OpenSession: o}
	case "close":
		c.Kind = &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: m.someSession(t)}}
	case "stand":
		c.Kind = &logpb.Command_Stand{Stand: &logpb.Stand{Session: m.someSession(t), Selector: coretest.SomeSelector(t), Priority: rapid.Int32Range(-1, 1).Draw(t, "priority"), Number: rapid.Uint64Range(0, 4).Draw(t, "wish"), Declare: rapid.Bool().Draw(t, "declares")}}
	case "withdraw":
		c.Kind = &logpb.Command_Withdraw{Withdraw: &logpb.Withdraw{Session: m.someSession(t), Selector: coretest.SomeSelector(t), Number: rapid.Uint64Range(0, 4).Draw(t, "wish")}}
	case "resign":
		c.Kind = &logpb.Command_Resign{Resign: m.someResignation(t)}
	case "transfer":
		tr := &logpb.Transfer{Scope: coretest.SomeScope.Draw(t, "scope"), Reason: rapid.SampledFrom([]string{core.AskTransfer, core.AskRebalance}).Draw(t, "reason")}
		if !coretest.OftenFalse.Draw(t, "by rule") {
			tr.ToMember = coretest.SomeMember.Draw(t, "to")
			if rapid.Bool().Draw(t, "to a session") {
				// Only the rebalancer names a session, and it plans with those that have been opened.
				tr.ToSession = min(m.someSession(t), registrytest.Machine(m.g).State.NextSession-1)
			}
		}
		if coretest.OftenFalse.Draw(t, "with fence") {
			tr.Fence = rapid.Uint64Range(1, registrytest.Machine(m.g).State.NextFence).Draw(t, "fence")
		}
		c.Kind = &logpb.Command_Transfer{Transfer: tr}
	case "cancel":
		c.Kind = &logpb.Command_CancelTransfer{CancelTransfer: &logpb.CancelTransfer{Scope: coretest.SomeScope.Draw(t, "scope")}}
	case "declare":
		c.Kind = &logpb.Command_DeclareScopes{DeclareScopes: someDeclaration(t)}
	case "retire":
		c.Kind = &logpb.Command_RetireScopes{RetireScopes: &logpb.RetireScopes{Scopes: rapid.SliceOfN(coretest.SomeScope, 1, 2).Draw(t, "scopes")}}
	case "cordon":
		c.Kind = &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: coretest.SomeMember.Draw(t, "member"), Cordoned: true, Drain: rapid.Bool().Draw(t, "drain")}}
	case "uncordon":
		c.Kind = &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: coretest.SomeMember.Draw(t, "member")}}
	case "observe":
		o := &logpb.ObserveMembers{}
		for _, id := range rapid.SliceOfNDistinct(coretest.SomeMember, 1, 3, rapid.ID).Draw(t, "members") {
			health := rapid.SampledFrom([]core.Health{core.HealthAlive, core.HealthAlive, core.HealthDead, core.HealthLeft}).Draw(t, "health")
			o.Members = append(o.Members, registry.Observation{MemberID: id, Health: health, Unsupported: coretest.OftenFalse.Draw(t, "unsupported")}.Proto())
		}
		c.Kind = &logpb.Command_ObserveMembers{ObserveMembers: o}
	case "report":
		c.Kind = &logpb.Command_ReportSplitBrain{ReportSplitBrain: &logpb.ReportSplitBrain{Reports: []*logpb.SplitBrain{{
			Scope: coretest.SomeScope.Draw(t, "scope"), MemberId: coretest.SomeMember.Draw(t, "member"), Fence: rapid.Uint64Range(1, 3).Draw(t, "fence"), Reason: registry.SplitBrainTwoClaimants,
		}}}}
	case "form":
		c.Kind = &logpb.Command_EndFormation{EndFormation: &logpb.EndFormation{Formation: rapid.Uint64Range(1, 3).Draw(t, "formation")}}
	case "read":
		c.Kind = &logpb.Command_Read{Read: &logpb.Read{}}
	case "elect":
		c.Kind = &logpb.Command_Elect{Elect: &logpb.Elect{Scopes: rapid.SliceOfN(coretest.SomeScope, 0, 3).Draw(t, "scopes")}}
	case "keeper":
		c.RequestId, c.Kind = "", &logpb.Command_Keeper{Keeper: m.someDecision(t)}
	}
	return c
}

// someResignation resigns one to three scopes. Mostly the session leads them, and scopes whose
// leader was asked to hand them over are drawn more often.
func (m *registryMachine) someResignation(t *rapid.T) *logpb.Resign {
	first := m.someLeadership(t)
	r := &logpb.Resign{Session: uint64(first.Session), GivenUp: []*logpb.Leadership{{Scope: first.Scope, Fence: first.Fence}}}
	for range rapid.IntRange(0, 2).Draw(t, "more") {
		tok := m.someLeadership(t)
		r.GivenUp = append(r.GivenUp, &logpb.Leadership{Scope: tok.Scope, Fence: tok.Fence})
	}
	return r
}

func (m *registryMachine) someLeadership(t *rapid.T) core.Token {
	for _, sc := range m.g.Scopes() {
		if sc.Ask != nil && rapid.Bool().Draw(t, "asked") {
			return sc.Leader
		}
	}
	if tokens := m.g.Tokens(); len(tokens) > 0 && !coretest.OftenFalse.Draw(t, "void") {
		return rapid.SampledFrom(tokens).Draw(t, "token")
	}
	return core.Token{Session: core.SessionID(m.someSession(t)), Scope: coretest.SomeScope.Draw(t, "scope"), Fence: rapid.Uint64Range(1, registrytest.Machine(m.g).State.NextFence).Draw(t, "fence")}
}

func someDeclaration(t *rapid.T) *logpb.DeclareScopes {
	d := &logpb.DeclareScopes{OnlyNew: coretest.OftenFalse.Draw(t, "only new")}
	for _, id := range rapid.SliceOfNDistinct(coretest.SomeScope, 1, 3, rapid.ID).Draw(t, "scopes") {
		spec := coretest.Spec(id)
		if coretest.OftenFalse.Draw(t, "preferred") {
			spec.PreferredMember = coretest.SomeMember.Draw(t, "member")
		}
		if id == "t" {
			spec.Labels = map[string]string{"tier": rapid.SampledFrom([]string{"gold", "gold", "iron"}).Draw(t, "tier")}
		}
		spec.Failover = logpb.ScopeSpec_Failover(rapid.Int32Range(0, 2).Draw(t, "failover"))
		d.Scopes = append(d.Scopes, spec)
	}
	return d
}

func (m *registryMachine) someDecision(t *rapid.T) *logpb.KeeperDecision {
	k := &logpb.KeeperDecision{
		Term: m.term, Kind: logpb.KeeperDecision_Kind(rapid.Int32Range(1, 3).Draw(t, "kind")), Session: m.someSession(t),
		AgeNs: int64(rapid.IntRange(1, 3).Draw(t, "age")) * int64(time.Second),
	}
	m.number++
	k.Number = m.number
	if coretest.OftenFalse.Draw(t, "odd") {
		k.Term = rapid.Uint64Range(m.term-1, m.term+1).Draw(t, "term")
		k.Number = rapid.Uint64Range(1, m.number).Draw(t, "number")
	}
	return k
}

// begin starts most cases with members that campaign and scopes that have leaders.
func (m *registryMachine) begin(t *rapid.T) {
	if coretest.OftenFalse.Draw(t, "from nothing") {
		return
	}
	var commands []*logpb.Command
	for _, kind := range []string{"bootstrap", "declare", "declare", "open", "open", "open", "stand", "stand", "stand"} {
		c := m.commandOf(t, kind)
		if st := c.GetStand(); st != nil {
			st.Session, st.Selector = uint64(len(commands)-5), &logpb.Selector{}
		}
		commands = append(commands, c)
	}
	m.apply(t, commands)
}

func (m *registryMachine) entry(t *rapid.T) {
	var commands []*logpb.Command
	for range rapid.IntRange(0, 4).Draw(t, "commands") {
		commands = append(commands, m.command(t))
	}
	m.sent = append(m.sent, commands...)
	m.apply(t, commands)
}

func (m *registryMachine) retry(t *rapid.T) {
	if len(m.sent) > 0 {
		m.apply(t, []*logpb.Command{rapid.SampledFrom(m.sent).Draw(t, "again")})
	}
}

// snapshot replaces g by a registry restored from its encoded snapshot.
func (m *registryMachine) snapshot(t *rapid.T) {
	m.frozen = m.steady.Snapshot()
	m.frozenAs = tables.EncodeState(m.frozen)
	data := coretest.Must(registry.EncodeSnapshot(m.g.Snapshot()))
	if again := coretest.Must(registry.EncodeSnapshot(m.g.Snapshot())); string(again) != string(data) {
		t.Fatal("two snapshots of one state differ")
	}
	restored, err := registry.ReadSnapshot(data, 0)
	if err != nil {
		t.Fatal(err)
	}
	registrytest.Machine(restored).Replies.Limit, registrytest.Machine(restored).History.Limit = registrytest.Machine(m.g).Replies.Limit, registrytest.Machine(m.g).History.Limit
	m.g = restored
	m.compare(t)
}

// compare fails if the restored registry differs from the steady one in any field.
func (m *registryMachine) compare(t *rapid.T) {
	if diff := cmp.Diff(registrytest.Machine(m.steady), registrytest.Machine(m.g), fieldByField...); diff != "" {
		t.Fatalf("the steady registry (-) and the restored one (+) differ:\n%s", diff)
	}
}

func (m *registryMachine) apply(t *rapid.T, commands []*logpb.Command) {
	e := &logpb.Entry{Proposer: 1, WallNs: int64(registrytest.Machine(m.g).State.Revision) * 1e9, Commands: commands}
	payload := coretest.Must(proto.Marshal(e))
	index := registrytest.Machine(m.g).State.Revision + 1
	out, err := m.g.Apply(index, m.term, payload)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.steady.Apply(index, m.term, payload); err != nil {
		t.Fatal(err)
	}
	for i, want := range m.twin.apply(index, m.term, proto.Clone(e).(*logpb.Entry)) {
		if got := (twinResult{core.Code(out.Results[i].Code), out.Results[i].Session, out.Results[i].Fence}); got != want {
			t.Fatalf("%v\nreplied %+v (%s), the twin %+v", commands[i], got, out.Results[i].Message, want)
		}
	}
	m.replay(t, out)
	m.follow(t, out)
}

// viewedMember tracks what a session leads, as its member knows it from views and its own
// resignations.
type viewedMember struct {
	position uint64
	grants   map[string]string
	unshown  map[string]string
}

// take applies a view and reports whether more parts follow.
func (m *viewedMember) take(v *core.View) bool {
	if v == nil {
		return false
	}
	if v.After == 0 {
		m.unshown = maps.Clone(m.grants)
	}
	m.position = v.Position
	for _, g := range v.Grants {
		delete(m.unshown, g.Scope)
		m.grants[g.Scope] = fmt.Sprintf("%s/%d%s", g.Scope, g.Fence, coretest.Ask(g.Ask))
	}
	if !v.More {
		maps.DeleteFunc(m.grants, func(scope, _ string) bool { _, gone := m.unshown[scope]; return gone })
		m.unshown = nil
	}
	return v.More
}

// follow sends views, each with one or two scopes, to the members of the sessions that an entry
// names. Afterwards every member must know exactly what its session leads.
func (m *registryMachine) follow(t *rapid.T, out *registry.Outcome) {
	registrytest.Machine(m.g).ViewBytes = 300
	if m.members == nil {
		m.members = map[core.SessionID]*viewedMember{}
	}
	for _, r := range out.Records {
		if who := m.members[core.SessionID(r.Session)]; who != nil && core.EventKind(r.Kind).EndsLeadership() && r.Reason != core.ReasonSuspected {
			delete(who.grants, r.Scope)
		}
	}
	for _, id := range out.Sessions {
		if _, live := m.g.Session(id); !live {
			delete(m.members, id)
			continue
		}
		if m.members[id] == nil {
			m.members[id] = &viewedMember{grants: map[string]string{}}
		}
		for more := true; more; {
			v, _ := m.g.View(id, m.members[id].position)
			more = m.members[id].take(v)
		}
	}
	led := map[core.SessionID]map[string]string{}
	for _, s := range m.g.Sessions() {
		led[s.ID] = map[string]string{}
	}
	for _, sc := range m.g.Scopes() {
		if sc.Led {
			led[sc.Leader.Session][sc.Spec.Id] = fmt.Sprintf("%s/%d%s", sc.Spec.Id, sc.Leader.Fence, coretest.Ask(sc.Ask))
		}
	}
	for _, id := range core.SortedKeys(led) {
		if !maps.Equal(led[id], m.members[id].grants) {
			t.Fatalf("at revision %d session %d leads %v, its member was told %v", out.Revision, id, led[id], m.members[id].grants)
		}
	}
}

// replay derives the leaders from the records, as a reader of the stream does.
func (m *registryMachine) replay(t *rapid.T, out *registry.Outcome) {
	for i, r := range out.Records {
		if r.Revision != out.Revision || r.Ordinal != uint32(i+1) {
			t.Fatalf("record %d of revision %d is at %d.%d", i, out.Revision, r.Revision, r.Ordinal)
		}
		was := m.leaders[r.Scope]
		switch k := core.EventKind(r.Kind); {
		case k == core.EventElected:
			if was != nil {
				t.Fatalf("%s elected while %s leads", coretest.Record(r), coretest.Record(was))
			}
			if r.Fence <= m.fence || r.Term != m.terms[r.Scope]+1 {
				t.Fatalf("%s after fence %d and term %d", coretest.Record(r), m.fence, m.terms[r.Scope])
			}
			m.leaders[r.Scope], m.fence, m.terms[r.Scope] = r, r.Fence, r.Term
		case k.EndsLeadership():
			if was == nil || was.Fence != r.Fence || was.Session != r.Session {
				t.Fatalf("%s ends nothing", coretest.Record(r))
			}
			delete(m.leaders, r.Scope)
		case k == core.EventScopeRetired:
			delete(m.terms, r.Scope)
		}
	}
	if err := registry.VerifyChain(m.last, out.Records); err != nil {
		t.Fatal(err)
	}
	if n := len(out.Records); n > 0 {
		m.last = out.Records[n-1]
	}
}

// fieldByField compares registries including all derived fields.
var fieldByField = []cmp.Option{
	cmp.Exporter(func(reflect.Type) bool { return true }), cmpopts.EquateEmpty(),
	// Sessions and scopes embed a message and so count as messages. Their derived fields are compared in the registry's own maps.
	cmp.FilterPath(func(p cmp.Path) bool {
		return len(p) > 7 || p.String() != "Elector.Tables.Sessions" && p.String() != "Elector.Tables.Scopes"
	}, cmp.Comparer(sameMessage)),
	cmpopts.IgnoreFields(apply.Machine{}, "examined"), cmpopts.IgnoreFields(tables.Tables{}, "ViewBytes", "ScopeList"),
	cmpopts.IgnoreFields(tables.Session{}, "CopiedAt"), cmpopts.IgnoreFields(tables.Scope{}, "CopiedAt", "position"),
	// The trait by which a candidacy list is indexed depends on earlier lists.
	cmpopts.IgnoreFields(tables.CandidacyList{}, "indexedBy"), cmpopts.IgnoreFields(tables.CandidacyIndex{}, "byTrait"),
	cmp.FilterValues(func(a, b []tables.ViewChange) bool {
		return slices.ContainsFunc(a, isOutdated) || slices.ContainsFunc(b, isOutdated)
	},
		cmp.Transformer("current", func(all []tables.ViewChange) []tables.ViewChange {
			return slices.DeleteFunc(slices.Clone(all), isOutdated)
		})),
}

// sameMessage ignores the order of a state's scopes. Package protocmp does the same sixteen times slower.
func sameMessage(a, b proto.Message) bool {
	sorted := func(m proto.Message) proto.Message {
		if reflect.ValueOf(m).IsNil() {
			return nil
		}
		if s, ok := m.(*logpb.State); ok {
			s = proto.CloneOf(s)
			slices.SortFunc(s.Scopes, func(a, b *logpb.Scope) int { return strings.Compare(a.Spec.Id, b.Spec.Id) })
			return s
		}
		return m
	}
	return proto.Equal(sorted(a), sorted(b))
}

func isOutdated(n tables.ViewChange) bool {
	return n.Scope.LeaderSession == nil || n.Scope.Changed != n.Change
}

func (m *registryMachine) check(t *rapid.T) {
	if got, want := registrytest.Describe(m.g), m.twin.String(); got != want {
		t.Fatalf("the registry:\n%s\nthe twin:\n%s", got, want)
	}
	if m.frozen != nil && !bytes.Equal(tables.EncodeState(m.frozen), m.frozenAs) {
		t.Fatal("a frozen state has changed with later entries")
	}
	seen := map[string]uint64{}
	for _, tok := range m.g.Tokens() {
		if _, live := m.g.Session(tok.Session); !live {
			t.Fatalf("session %d leads %s and is not live", tok.Session, tok.Scope)
		}
		seen[tok.Scope] = tok.Fence
	}
	told := map[string]uint64{}
	for scope, r := range m.leaders {
		told[scope] = r.Fence
	}
	if !maps.Equal(seen, told) {
		t.Fatalf("the records tell of leaders %v, the registry has %v", told, seen)
	}
	m.checkVacancies(t)
}

// checkVacancies fails if a scope has no leader although it has an eligible candidate and no formation
// is under way.
func (m *registryMachine) checkVacancies(t *rapid.T) {
	if forming, _ := m.g.Forming(); forming {
		return
	}
	for _, sc := range m.g.Scopes() {
		for id, s := range registrytest.Machine(m.g).Sessions {
			selects := func(st *logpb.Stand) bool { return tables.HasTraits(sc.Spec, tables.SelectorTraits(st.Selector)) }
			if !sc.Led && !registrytest.Machine(m.g).MemberBarred(s.MemberId) && slices.ContainsFunc(s.Stands, selects) {
				t.Fatalf("%s is vacant although session %d stands for it", sc.Spec.Id, id)
			}
		}
	}
}

// Carrying out planned moves leads to an empty plan after a bounded number of rounds.
func TestRebalanceConverges(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &registryMachine{g: registry.New(0), steady: registry.New(0), twin: newTwin(core.MaxReplies), term: 1, leaders: map[string]*core.Record{}, terms: map[string]uint64{}}
		m.begin(t)
		for range rapid.IntRange(1, 12).Draw(t, "entries") {
			m.entry(t)
		}
		for range 4 * len(registrytest.Machine(m.g).Scopes) {
			moves := m.g.PlanRebalance()
			if len(moves) == 0 {
				return
			}
			for _, mv := range moves[:min(len(moves), 4)] {
				m.carryOut(t, mv)
			}
		}
		if moves := m.g.PlanRebalance(); len(moves) > 0 {
			t.Fatalf("scopes are still in motion: %v\n%s", moves, registrytest.Describe(m.g))
		}
	})
}

func (m *registryMachine) carryOut(t *rapid.T, mv *logpb.Transfer) {
	tok, led := m.g.Token(mv.Scope)
	if !led || tok.Fence != mv.Fence || tok.Session == core.SessionID(mv.ToSession) {
		t.Fatalf("a move that makes no sense: %+v of %+v", mv, tok)
	}
	m.requests++
	ask := &logpb.Command{RequestId: fmt.Sprint("ask", m.requests), Base: registrytest.Machine(m.g).State.Revision, Kind: &logpb.Command_Transfer{
		Transfer: mv,
	}}
	acknowledge := &logpb.Command{RequestId: fmt.Sprint("ack", m.requests), Base: registrytest.Machine(m.g).State.Revision, Kind: &logpb.Command_Resign{
		Resign: &logpb.Resign{Session: uint64(tok.Session), GivenUp: []*logpb.Leadership{{Scope: mv.Scope, Fence: mv.Fence}}},
	}}
	m.apply(t, []*logpb.Command{ask, acknowledge})
	if now, _ := m.g.Token(mv.Scope); now.Session != core.SessionID(mv.ToSession) {
		t.Fatalf("%+v ends with %+v", mv, now)
	}
}

// A plan is empty only if no candidate should replace a leader.
func TestRebalanceFindsAMoveIfThereIsOne(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &registryMachine{g: registry.New(0), steady: registry.New(0), twin: newTwin(core.MaxReplies), term: 1, leaders: map[string]*core.Record{}, terms: map[string]uint64{}}
		m.begin(t)
		for range rapid.IntRange(1, 12).Draw(t, "entries") {
			m.entry(t)
			if forming, _ := m.g.Forming(); forming {
				continue
			}
			if moves, should := m.g.PlanRebalance(), m.shouldMove(); len(moves) > 0 != (should != "") {
				t.Fatalf("planned %v, %q should move, of\n%s", moves, should, registrytest.Describe(m.g))
			}
		}
	})
}

// shouldMove returns a scope that another session should lead, empty if there is none.
func (m *registryMachine) shouldMove() string {
	loads := registrytest.Machine(m.g).ForecastHandovers(0).Loads
	for _, sc := range registrytest.Machine(m.g).Scopes {
		if sc.LeaderSession == nil || sc.Ask != nil {
			continue
		}
		leader, stands := registrytest.Machine(m.g).CandidateFor(sc.LeaderSession, sc)
		for _, s := range registrytest.Machine(m.g).Sessions {
			c, ok := registrytest.Machine(m.g).CandidateFor(s, sc)
			if !ok || !stands || s.Barred || !c.MayReplaceLeader() || s == sc.LeaderSession || registry.BacksOffFromLedScope(s) || sc.LeaderSession.MemberId == sc.Spec.PreferredMember {
				continue
			}
			wish := registry.ComparePreference(&c, &leader)
			if wish > 0 || wish == 0 && (loads.Of(s)+1)*leader.Weight < (loads.Of(sc.LeaderSession)-1)*c.Weight {
				return sc.Spec.Id
			}
		}
	}
	return ""
}

// However low the limits on elections per entry and leaderships per session are, the registrar learns of every vacancy that
// can be filled, each of its commands fills some, and a restored registry agrees.
func TestElectionsWithinLimits(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		lim := registry.Limits{Leads: rapid.IntRange(1, 4).Draw(t, "leads"), Elections: rapid.IntRange(1, 4).Draw(t, "elections")}
		m := &registryMachine{g: registry.New(0), steady: registry.New(0), term: 1}
		m.g.Limit(300, lim)
		m.steady.Limit(300, lim)
		clean := true
		applyEntry := func(commands []*logpb.Command) *registry.Outcome {
			e := &logpb.Entry{Proposer: 1, WallNs: int64(registrytest.Machine(m.g).State.Revision) * 1e9, Commands: commands}
			payload := coretest.Must(proto.Marshal(e))
			index := registrytest.Machine(m.g).State.Revision + 1
			out, err := m.g.Apply(index, m.term, payload)
			if err != nil {
				t.Fatal(err)
			}
			out2, err := m.steady.Apply(index, m.term, payload)
			if err != nil {
				t.Fatal(err)
			}
			if out.Unfilled != out2.Unfilled {
				t.Fatal("unfilled differs")
			}
			if m.g.Hash() != m.steady.Hash() {
				t.Fatal("hash differs")
			}
			found, _ := m.g.PlanElections(0)
			if clean && len(found) > 0 && !out.Unfilled {
				t.Fatalf("nobody is told that %v are vacant after %v", found, commands)
			}
			clean = len(found) == 0
			for _, s := range registrytest.Machine(m.g).Sessions {
				if len(s.Leads) > lim.Leads {
					t.Fatalf("session leads %d", len(s.Leads))
				}
			}
			return out
		}
		var first []*logpb.Command
		for _, kind := range []string{"bootstrap", "declare", "declare", "open", "open", "open", "stand", "stand", "stand"} {
			c := m.commandOf(t, kind)
			if st := c.GetStand(); st != nil {
				st.Session, st.Selector = uint64(len(first)-5), &logpb.Selector{}
			}
			first = append(first, c)
		}
		applyEntry(first)
		for range rapid.IntRange(1, 25).Draw(t, "entries") {
			if rapid.IntRange(0, 3).Draw(t, "snapshot") == 0 {
				data := coretest.Must(registry.EncodeSnapshot(m.g.Snapshot()))
				g, err := registry.ReadSnapshot(data, 0)
				if err != nil {
					t.Fatal(err)
				}
				g.Limit(300, lim)
				m.g = g
				if a, b := m.steady, m.g; registrytest.Machine(a).HandoverBytes != registrytest.Machine(b).HandoverBytes || registrytest.Machine(a).SessionBytes != registrytest.Machine(b).SessionBytes || registrytest.Machine(a).ScopeBytes != registrytest.Machine(b).ScopeBytes || registrytest.Machine(a).LedScopes != registrytest.Machine(b).LedScopes || len(registrytest.Machine(a).Vacant.ByID) != len(registrytest.Machine(b).Vacant.ByID) {
					t.Fatalf("sizes drift: %d %d %d, %d %d %d", registrytest.Machine(a).HandoverBytes, registrytest.Machine(a).SessionBytes, registrytest.Machine(a).ScopeBytes, registrytest.Machine(b).HandoverBytes, registrytest.Machine(b).SessionBytes, registrytest.Machine(b).ScopeBytes)
				}
			}
			var commands []*logpb.Command
			for range rapid.IntRange(1, 4).Draw(t, "commands") {
				commands = append(commands, m.command(t))
			}
			applyEntry(commands)
			if rapid.Bool().Draw(t, "duty") {
				for found, _ := m.g.PlanElections(0); len(found) > 0; found, _ = m.g.PlanElections(0) {
					led := registrytest.Machine(m.g).LedScopes
					m.requests++
					applyEntry([]*logpb.Command{{RequestId: fmt.Sprint("el", m.requests), Base: registrytest.Machine(m.g).State.Revision, Kind: &logpb.Command_Elect{Elect: &logpb.Elect{Scopes: found}}}})
					if registrytest.Machine(m.g).LedScopes == led {
						t.Fatalf("%v are found for ever", found)
					}
				}
			}
		}
	})
}
