package registry_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/registrytest"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// Relations that must hold between limits, each with its reason.
func TestLimitsAgree(t *testing.T) {
	for _, relation := range []struct {
		holds bool
		what  string
	}{
		{core.MaxBatchBytes >= core.MaxCommandBytes, "the largest command fits a batch"},
		{core.MaxUncommitted >= 4*core.MaxBatchBytes, "several batches may be under way"},
		{core.MaxBatch <= core.MaxPending, "a batch is made of what is pending"},
		{core.MaxReplies >= 2*core.MaxPending, "a retry of anything still pending finds its reply"},
		{core.MaxReplies >= core.MaxBatch, "one entry does not forget its own replies"},
		{core.MaxScopesPerCmd <= core.MaxScopes, "one command can not ask for more than there may be"},
		{core.MaxElections >= core.MaxScopesPerCmd, "what one command declares is led at once"},
		{core.MaxLeads <= core.MaxScopes, "no member has to lead more than there may be"},
		{core.MaxAttached >= core.MaxSessions, "one replica can serve every member"},
		{core.MaxGuardScopes >= core.MaxScopes, "a guard can keep every scope"},
		{core.MaxScopeID >= len("shard/")+2*core.MaxScopeSegment+1, "the longest shard id is a scope id"},
		{core.MaxScopeSegments >= 3, "a shard has three segments"},
		{core.MaxInFlight >= 5*5, "a member remembers every keepalive of a whole TTL, also at five times the rate"},
		{core.MaxMessagesPerTurn >= core.MaxAttached, "one turn takes a keepalive of every member"},
		{core.MaxAppendBytes >= core.MaxBatchBytes, "the largest entry fits an append"},
		{core.MaxFetchBytes >= core.MaxAppendBytes, "one fetch takes the largest append"},
		{core.MaxLogBytes >= core.MaxUncommitted, "what is under way fits the log"},
		{uint64(core.MaxScopes+1)*core.MaxWeight < 1<<53, "loads times weights do not overflow"},
		{core.DefaultTTL >= core.MinTTL && core.DefaultTTL <= core.MaxTTL, "the default TTL is a TTL"},
		{core.DefaultElectionTimeout >= 3*core.DefaultHeartbeatInterval, "a lost heartbeat deposes nobody"},
	} {
		if !relation.holds {
			t.Errorf("does not hold: %s", relation.what)
		}
	}
	for _, ttl := range []time.Duration{core.MinTTL, core.DefaultTTL, core.MaxTTL} {
		if core.KeepaliveInterval(ttl) >= core.NoteAfter(ttl) {
			t.Errorf("TTL %v: a keepalive every %v is noted as silence after %v", ttl, core.KeepaliveInterval(ttl), core.NoteAfter(ttl))
		}
		e := core.DefaultEpsilon
		if n := e.Stretch(core.NoteAfter(ttl)); n >= ttl/2 {
			t.Errorf("TTL %v: a note after %v leaves no room for its commit before TTL/2", ttl, n)
		}
		if e.Shrink(ttl) >= ttl || e.Stretch(ttl) <= ttl {
			t.Errorf("TTL %v: a member believes for %v, a registrar waits for %v", ttl, e.Shrink(ttl), e.Stretch(ttl))
		}
	}
	if worst := core.DefaultEpsilon.Stretch(core.DefaultEpsilon.Stretch(core.DefaultTTL)) + 2*core.DefaultElectionTimeout; worst >= core.DefaultMaxElectionWindow {
		t.Errorf("by default an election may take %v of %v", worst, core.DefaultMaxElectionWindow)
	}
}

// Rounding never removes the margin for clock drift, whatever the duration and bound.
func TestTheDriftMarginIsNeverRoundedAway(t *testing.T) {
	for _, e := range []core.Epsilon{0, 1, 10, 83, 499} {
		for _, d := range []time.Duration{1, 2, 99, 999, 1001, time.Second, core.MaxTTL} {
			if e.Shrink(d) >= d || e.Stretch(d) <= d || e.Shrink(d) < 0 {
				t.Errorf("ε %d: %v shrinks to %v and stretches to %v", e, d, e.Shrink(d), e.Stretch(d))
			}
		}
	}
	if core.Never.Add(time.Second) != core.Never || (core.Never-1).Add(2) != core.Never || core.Time(5).Add(-3) != 2 {
		t.Error("time overflows")
	}
}

// A node accepts requests of 64 KiB by default.
func TestAFullResignationFitsOneRequest(t *testing.T) {
	r := &logpb.Resign{Session: 1 << 52}
	for range core.MaxResigns {
		r.GivenUp = append(r.GivenUp, &logpb.Leadership{Scope: strings.Repeat("x", core.MaxScopeID), Fence: 1 << 52})
	}
	if n := proto.Size(r); n > 60<<10 {
		t.Errorf("%d bytes", n)
	}
}

func TestAFullDeclarationFitsOneCommand(t *testing.T) {
	d := &logpb.DeclareScopes{}
	for i := range core.MaxScopesPerCmd {
		d.Scopes = append(d.Scopes, coretest.LongSpec(i))
	}
	c := &logpb.Command{RequestId: "r", Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}}
	if err := registry.ValidateCommand(c); err != nil {
		t.Errorf("%d typical scopes: %v", core.MaxScopesPerCmd, err)
	}
}

// Input that is too long, too numerous or malformed is refused with the right code and field.
func TestRefusalsNameTheField(t *testing.T) {
	long := func(n int) string { return strings.Repeat("x", n) }
	manyLabels := map[string]string{}
	for i := range core.MaxLabels + 1 {
		manyLabels[fmt.Sprint("k", i)] = "v"
	}
	stand := func(s *logpb.Stand) *logpb.Command {
		return &logpb.Command{RequestId: "r", Kind: &logpb.Command_Stand{Stand: s}}
	}
	open := func(edit func(*logpb.OpenSession)) *logpb.Command {
		o := &logpb.OpenSession{MemberId: "m", Weight: 1, TtlNs: int64(core.DefaultTTL)}
		edit(o)
		return &logpb.Command{RequestId: "r", Kind: &logpb.Command_OpenSession{OpenSession: o}}
	}
	spec := func(edit func(*logpb.ScopeSpec)) *logpb.Command {
		s := &logpb.ScopeSpec{Id: "s"}
		edit(s)
		return &logpb.Command{RequestId: "r", Kind: &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: []*logpb.ScopeSpec{s}}}}
	}
	read := &logpb.Command_Read{Read: &logpb.Read{}}
	manyScopes, bigScopes := coretest.Declare("r"), coretest.Declare("r")
	for i := range core.MaxScopesPerCmd + 1 {
		manyScopes.GetDeclareScopes().Scopes = append(manyScopes.GetDeclareScopes().Scopes, &logpb.ScopeSpec{Id: fmt.Sprint("s", i)})
	}
	for i := range 200 {
		labels := map[string]string{}
		for k := range core.MaxLabels {
			labels[fmt.Sprint("k", k)] = long(core.MaxLabelValue)
		}
		bigScopes.GetDeclareScopes().Scopes = append(bigScopes.GetDeclareScopes().Scopes, &logpb.ScopeSpec{Id: fmt.Sprint("s", i), Labels: labels})
	}
	for name, c := range map[string]struct {
		command *logpb.Command
		code    core.Code
		field   string
	}{
		"no request id":         {&logpb.Command{Kind: read}, core.CodeInvalid, "requestId"},
		"long request id":       {&logpb.Command{RequestId: long(core.MaxRequestID + 1), Kind: read}, core.CodeInvalid, "requestId"},
		"control in request id": {&logpb.Command{RequestId: "a\nb", Kind: read}, core.CodeInvalid, "requestId"},
		"long correlation id":   {&logpb.Command{RequestId: "r", CorrelationId: long(core.MaxCorrelationID + 1), Kind: read}, core.CodeInvalid, "correlationId"},
		"long actor":            {&logpb.Command{RequestId: "r", Actor: long(core.MaxActor + 1), Kind: read}, core.CodeInvalid, "actor"},
		"nothing said":          {&logpb.Command{RequestId: "r"}, core.CodeInvalid, "kind"},
		"a replica's own":       {&logpb.Command{RequestId: "r", Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{}}}, core.CodeInvalid, "kind"},
		"no member id":          {open(func(o *logpb.OpenSession) { o.MemberId = "" }), core.CodeInvalid, "memberId"},
		"long member id":        {open(func(o *logpb.OpenSession) { o.MemberId = long(core.MaxMemberID + 1) }), core.CodeInvalid, "memberId"},
		"address without port":  {open(func(o *logpb.OpenSession) { o.Address = "host" }), core.CodeInvalid, "address"},
		"URL as address":        {open(func(o *logpb.OpenSession) { o.Address = "http://host:80" }), core.CodeInvalid, "address"},
		"control in address":    {open(func(o *logpb.OpenSession) { o.Address = "\x1b[2J:80" }), core.CodeInvalid, "address"},
		"long address":          {open(func(o *logpb.OpenSession) { o.Address = long(core.MaxAddress) + ":80" }), core.CodeInvalid, "address"},
		"heavy member":          {open(func(o *logpb.OpenSession) { o.Weight = core.MaxWeight + 1 }), core.CodeInvalid, "weight"},
		"short ttl":             {open(func(o *logpb.OpenSession) { o.TtlNs = int64(core.MinTTL) - 1 }), core.CodeInvalid, "ttl"},
		"long ttl":              {open(func(o *logpb.OpenSession) { o.TtlNs = int64(core.MaxTTL) + 1 }), core.CodeInvalid, "ttl"},
		"negative ttl":          {open(func(o *logpb.OpenSession) { o.TtlNs = -1 }), core.CodeInvalid, "ttl"},
		"many labels":           {open(func(o *logpb.OpenSession) { o.Labels = manyLabels }), core.CodeInvalid, "labels"},
		"long label key":        {open(func(o *logpb.OpenSession) { o.Labels = map[string]string{long(core.MaxLabelKey + 1): "v"} }), core.CodeInvalid, "labels"},
		"long label value":      {open(func(o *logpb.OpenSession) { o.Labels = map[string]string{"k": long(core.MaxLabelValue + 1)} }), core.CodeInvalid, "labels"},
		"broken label value":    {open(func(o *logpb.OpenSession) { o.Labels = map[string]string{"k": "\xff"} }), core.CodeInvalid, "labels"},
		"many stands at once":   {open(func(o *logpb.OpenSession) { o.Stands = make([]*logpb.Stand, core.MaxStands+1) }), core.CodeLimit, "stands"},
		"stand without session": {stand(&logpb.Stand{}), core.CodeInvalid, "session"},
		"high priority":         {stand(&logpb.Stand{Session: 1, Priority: core.MaxPriority + 1}), core.CodeInvalid, "priority"},
		"low priority":          {stand(&logpb.Stand{Session: 1, Priority: -core.MaxPriority - 1}), core.CodeInvalid, "priority"},
		"odd kind":              {stand(&logpb.Stand{Session: 1, Selector: &logpb.Selector{Kind: "a b"}}), core.CodeInvalid, "selector.kind"},
		"odd namespace":         {stand(&logpb.Stand{Session: 1, Selector: &logpb.Selector{Namespace: "a/b"}}), core.CodeInvalid, "selector.namespace"},
		"odd selector id":       {stand(&logpb.Stand{Session: 1, Selector: &logpb.Selector{Id: "a//b"}}), core.CodeInvalid, "scope"},
		"selector labels":       {stand(&logpb.Stand{Session: 1, Selector: &logpb.Selector{Labels: manyLabels}}), core.CodeInvalid, "selector.labels"},
		"nothing declared":      {coretest.Declare("r"), core.CodeInvalid, "scopes"},
		"too much declared":     {manyScopes, core.CodeInvalid, "scopes"},
		"a command too large":   {bigScopes, core.CodeLimit, "command"},
		"empty scope id":        {spec(func(s *logpb.ScopeSpec) { s.Id = "" }), core.CodeInvalid, "scope"},
		"long scope id":         {spec(func(s *logpb.ScopeSpec) { s.Id = long(core.MaxScopeID + 1) }), core.CodeInvalid, "scope"},
		"long segment":          {spec(func(s *logpb.ScopeSpec) { s.Id = long(core.MaxScopeSegment + 1) }), core.CodeInvalid, "scope"},
		"many segments":         {spec(func(s *logpb.ScopeSpec) { s.Id = strings.Repeat("a/", core.MaxScopeSegments) + "a" }), core.CodeInvalid, "scope"},
		"odd failover":          {spec(func(s *logpb.ScopeSpec) { s.Failover = 7 }), core.CodeInvalid, "failover"},
		"odd preferred member":  {spec(func(s *logpb.ScopeSpec) { s.PreferredMember = "a b" }), core.CodeInvalid, "preferredMember"},
		"nothing retired":       {&logpb.Command{RequestId: "r", Kind: &logpb.Command_RetireScopes{RetireScopes: &logpb.RetireScopes{}}}, core.CodeInvalid, "scopes"},
		"cordon nobody":         {&logpb.Command{RequestId: "r", Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{Cordoned: true}}}, core.CodeInvalid, "memberId"},
		"close nothing":         {&logpb.Command{RequestId: "r", Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{}}}, core.CodeInvalid, "session"},
	} {
		err := registrytest.CheckProposed(c.command)
		if c.command.GetBootstrap() != nil {
			err = registry.ValidateCommand(c.command)
		}
		if err == nil {
			t.Errorf("%s: accepted", name)
			continue
		}
		if code, field := coretest.Refusal(t, err); code != c.code || field != c.field {
			t.Errorf("%s: refused as %s of %q: %v", name, code, field, err)
		}
	}
}

// Any bytes from a log, a peer or a client lead to an error or an effect, never to a panic. The
// state after an effect can be saved and restored.
func FuzzApply(f *testing.F) {
	for _, what := range []string{"kind-of-command", "field-of-entry", "field-of-selector", "failover-mode", "kind-of-decision"} {
		f.Add(coretest.NewerPayload(f, what))
	}
	f.Add([]byte{})
	f.Add([]byte{0xff, 0x01})
	for _, c := range []*logpb.Command{
		coretest.Declare("d", "s", "s"),
		{RequestId: "o", Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: "m", Replaces: 1, Stands: []*logpb.Stand{{Priority: -1}}}}},
		{Kind: &logpb.Command_Keeper{Keeper: &logpb.KeeperDecision{Term: 1, Number: 1, Kind: logpb.KeeperDecision_KIND_EXPIRE, Session: 1}}},
		{Kind: &logpb.Command_Keeper{Keeper: &logpb.KeeperDecision{Term: 1, Number: ^uint64(0), Kind: logpb.KeeperDecision_KIND_NOTE, Session: 1, AgeNs: -1}}},
		{RequestId: "r", Kind: &logpb.Command_Resign{Resign: &logpb.Resign{Session: 1, GivenUp: []*logpb.Leadership{{Scope: "s", Fence: 1}}}}},
		{RequestId: "t", Kind: &logpb.Command_Transfer{Transfer: &logpb.Transfer{Scope: "s", ToMember: "b", Reason: "retire"}}},
		{RequestId: "x", Kind: &logpb.Command_RetireScopes{RetireScopes: &logpb.RetireScopes{Scopes: []string{"s", "s"}}}},
		{RequestId: "c", Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "a", Cordoned: true, Drain: true}}},
		{RequestId: "b", Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c", Voters: []uint64{0, 0, 7}, FormationMembers: 9}}},
	} {
		f.Add(coretest.MustMarshal(f, &logpb.Entry{Commands: []*logpb.Command{c, c}}))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		g := registry.New(0)
		registrytest.ApplyCommand(t, g, coretest.Declare("declared", "s", "t"))
		for _, line := range []string{"open a stands=custom", "open b stands=custom", "transfer s to=b"} {
			l := coretest.Parse(t, line)
			c := coretest.Commands[l.Verb](l)
			c.RequestId = line
			registrytest.ApplyCommand(t, g, c)
		}
		before := g.Hash()
		if _, err := g.Apply(registrytest.Machine(g).State.Revision+1, 1, payload); err != nil {
			if g.Hash() != before {
				t.Fatal("an entry that was refused changed the state")
			}
			return
		}
		registrytest.RestoreCopy(t, g)
	})
}

func FuzzRestore(f *testing.F) {
	g := registry.New(0)
	registrytest.ApplyCommand(f, g, coretest.Declare("d", "s", "shard/x/1"))
	f.Add(coretest.MustMarshal(f, g.Snapshot()))
	f.Add(coretest.MustMarshal(f, registry.New(0).Snapshot()))
	f.Add(coretest.MustMarshal(f, &logpb.State{Format: tables.StateFormat, Scopes: []*logpb.Scope{{}}, Replies: []*logpb.Reply{{}}}))
	f.Add([]byte("noise"))
	f.Fuzz(func(t *testing.T, data []byte) {
		s := &logpb.State{}
		if proto.Unmarshal(data, s) != nil {
			return
		}
		restored, err := registry.Restore(s, 0)
		if err != nil {
			return
		}
		registrytest.ApplyCommand(t, restored, coretest.Declare("after", "after"))
		restored.Tokens()
		restored.PlanRebalance()
		if _, err := registry.EncodeSnapshot(restored.Snapshot()); err != nil {
			t.Fatal(err)
		}
	})
}

func FuzzParseCursor(f *testing.F) {
	for _, s := range []string{"1.0", "18446744073709551615.4294967295", "01.1", "+1.1", "1.", ".1", "1.4294967296", "", "1.1.1", "-0.0"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		c, err := core.ParseCursor(s)
		if err == nil && c.String() != s {
			t.Fatalf("%q was read as %v", s, c)
		}
	})
}

func FuzzParseScopeID(f *testing.F) {
	for _, s := range []string{core.GlobalControl, "shard/x/1", "shard/x", "a//b", "/", "", "ä", "a b", "shard"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if core.ParseScopeID(s) != nil {
			return
		}
		spec := &logpb.ScopeSpec{Id: s}
		err := core.CompleteSpec(spec)
		if err != nil || spec.Kind == "" || len(s) > core.MaxScopeID {
			t.Fatalf("%q is a scope id, but %v of kind %q", s, err, spec.GetKind())
		}
		if !tables.HasTraits(spec, tables.SelectorTraits(&logpb.Selector{Id: s})) {
			t.Fatalf("a selector for %q does not select it", s)
		}
	})
}
