package registry

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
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
	if err := ValidateCommand(c); err != nil {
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
		err := checkProposed(c.command)
		if c.command.GetBootstrap() != nil {
			err = ValidateCommand(c.command)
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

// At the registry's limits commands are refused with CodeLimit, and accepted again once there is
// room.
func TestFullTablesRefuseByType(t *testing.T) {
	g := New(0)
	id := 0
	do := func(line string) *core.Result {
		id++
		l := coretest.Parse(t, line)
		c := coretest.Commands[l.Verb](l)
		c.RequestId, c.Base = fmt.Sprint("r", id), g.state.Revision
		return apply(t, g, c).Results[0]
	}
	limited := func(r *core.Result, field string) {
		t.Helper()
		if r.Code != string(core.CodeLimit) || r.Field != field {
			t.Errorf("want a limit of %q, got %v", field, r)
		}
	}
	do("bootstrap")
	for i := range core.MaxSessions {
		do(fmt.Sprint("open m", i))
	}
	limited(do("open one-more"), "sessions")
	if r := do("open m0 replaces=1"); r.Code != "" {
		t.Errorf("a session that replaces another was refused: %v", r)
	}
	for i := range core.MaxStands {
		do(fmt.Sprint("stand 2 scope=s", i))
	}
	limited(do("stand 2 scope=one-more"), "stands")
	if r := do("stand 2 scope=s0 priority=3"); r.Code != "" {
		t.Errorf("another priority for a selector was refused: %v", r)
	}
	for i := range core.MaxSessions {
		do(fmt.Sprint("cordon c", i))
	}
	limited(do("cordon one-more"), "cordoned")
	if r := do("cordon c0"); r.Code != "" {
		t.Errorf("a cordon that stands was refused: %v", r)
	}
	g = New(0) // no sessions, since elections would only slow this down
	const each = 1000
	for i := range core.MaxScopes / each {
		line := "declare"
		for j := range each {
			line += fmt.Sprintf(" s/%d/%d", i, j)
		}
		if r := do(line); r.Code != "" {
			t.Fatal(r)
		}
	}
	limited(do("declare one-more"), "scopes")
	do("retire s/0/0")
	if r := do("declare one-more"); r.Code != "" {
		t.Errorf("a scope in a freed place was refused: %v", r)
	}
}

// What each may hold would be too much if all did.
func TestWhatAllHoldTogetherIsBounded(t *testing.T) {
	b := newRegistryBench(t)
	b.declare("a", "b")
	open := func(labels map[string]string) *core.Result {
		return b.do(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
			MemberId: "m", Weight: 1, TtlNs: int64(core.DefaultTTL), Labels: labels, Stands: []*logpb.Stand{{Selector: &logpb.Selector{Id: "a"}}}}}})
	}
	one := open(nil)
	limited := func(what, field string, r *core.Result) {
		t.Helper()
		if r.Code != string(core.CodeLimit) || r.Field != field {
			t.Errorf("%s: want a limit of %q, got %v", what, field, r)
		}
	}
	had := b.g.heldBytes
	b.g.heldBytes = core.MaxSessionBytes - had // room for another one like it
	limited("labels", "stands", open(map[string]string{"k": "v"}))
	if r := open(nil); r.Code != "" {
		t.Error(r)
	}
	limited("a stand", "stands", b.do(&logpb.Command{Kind: &logpb.Command_Stand{Stand: &logpb.Stand{Session: one.Session, Selector: &logpb.Selector{Id: "b"}}}}))
	b.g.askBytes = core.MaxAskBytes
	limited("a transfer", "handOvers", b.transfer(&logpb.Transfer{Scope: "a", Reason: core.AskTransfer}))
	limited("a retirement", "handOvers", b.do(&logpb.Command{Kind: &logpb.Command_RetireScopes{RetireScopes: &logpb.RetireScopes{Scopes: []string{"a"}}}}))
}

func TestADamagedStateIsRefused(t *testing.T) {
	g := New(0)
	apply(t, g, coretest.Declare("d", "s", "t"))
	for name, damage := range map[string]func(*logpb.State){
		"format":        func(s *logpb.State) { s.Format++ },
		"record":        func(s *logpb.State) { s.History[0].Scope = "other" },
		"address":       func(s *logpb.State) { s.History[0].Address = "other:80" },
		"nobody rests":  func(s *logpb.State) { s.Scopes[0].Rests = []uint64{s.NextSession} },
		"no spec":       func(s *logpb.State) { s.Scopes[0].Spec = nil },
		"no result":     func(s *logpb.State) { s.Replies[0].Result = nil },
		"no leader":     func(s *logpb.State) { s.Scopes[0].Leader = 77 },
		"no fence":      func(s *logpb.State) { s.NextFence = 0 },
		"fence again":   func(s *logpb.State) { s.Scopes[0].Fence = s.NextFence },
		"no session":    func(s *logpb.State) { s.NextSession = 0 },
		"session again": func(s *logpb.State) { s.Sessions = []*logpb.Session{{Id: s.NextSession}} },
		"no record":     func(s *logpb.State) { s.NextAuditSeq = 0 },
		"newer field":   func(s *logpb.State) { s.Scopes[0].ProtoReflect().SetUnknown([]byte{0xa0, 0x38, 1}) },
		"newer mode":    func(s *logpb.State) { s.Scopes[0].Spec.Failover = 9 },
		"another chain": func(s *logpb.State) { s.AuditHead = []byte("head") },
	} {
		s := proto.CloneOf(g.Snapshot())
		damage(s)
		if _, err := Restore(s, 0); err == nil {
			t.Errorf("%s: restored", name)
		}
	}
	data := coretest.Must(EncodeSnapshot(g.Snapshot()))
	if _, err := ReadSnapshot(data, 0); err != nil {
		t.Error(err)
	}
	for i := range data {
		data[i]++
		if _, err := ReadSnapshot(data, 0); err == nil {
			t.Errorf("restored although byte %d was changed", i)
		}
		data[i]--
	}
}
