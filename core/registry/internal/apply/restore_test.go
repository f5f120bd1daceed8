package apply_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/apply"
	"github.com/omnirelay/leadership/core/registry/internal/registrytest"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

func TestADamagedStateIsRefused(t *testing.T) {
	g := registry.New(0)
	registrytest.ApplyCommand(t, g, coretest.Declare("d", "s", "t"))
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
		if _, err := registry.Restore(s, 0); err == nil {
			t.Errorf("%s: restored", name)
		}
	}
	data := coretest.Must(registry.EncodeSnapshot(g.Snapshot()))
	if _, err := registry.ReadSnapshot(data, 0); err != nil {
		t.Error(err)
	}
	for i := range data {
		data[i]++
		if _, err := registry.ReadSnapshot(data, 0); err == nil {
			t.Errorf("restored although byte %d was changed", i)
		}
		data[i]--
	}
}

// Each bit of a state is flipped in turn, which yields unknown fields, wire types and enum values at every depth.
func TestTheQuickCheckOfASnapshotMissesNothingUnknown(t *testing.T) {
	b := registrytest.NewFixture(t)
	b.Declare("shard/a/1")
	b.Open("m")
	state := b.Reg.Snapshot()
	state.History = state.History[len(state.History)-1:]
	state.Jobs = []*logpb.Job{{Scope: "job", LastRun: &logpb.Run{Fence: 1, Result: logpb.Run_RESULT_INTERRUPTED}}}
	whole, unknown := tables.EncodeState(state), 0
	if !apply.KnowsState(whole) {
		t.Fatal("an ordinary state needs the slow check")
	}
	for bit := range 8 * len(whole) {
		data, decoded := bytes.Clone(whole), &logpb.State{}
		data[bit/8] ^= 1 << (bit % 8)
		if proto.Unmarshal(data, decoded) != nil || decoded.Format != tables.StateFormat || !apply.HasUnknown(decoded.ProtoReflect()) {
			continue
		}
		unknown++
		hash := sha256.Sum256(data)
		_, err := registry.ReadSnapshot(coretest.MustMarshal(t, &logpb.Snapshot{State: data, Hash: hash[:]}), 0)
		if err == nil || !strings.Contains(err.Error(), "a newer build wrote it") {
			t.Fatalf("bit %d: %v", bit, err)
		}
	}
	if unknown < 50 {
		t.Errorf("only %d changes made something unknown", unknown)
	}
}

// A registry at all limits fits into a snapshot, with 5 % to spare, and can be restored from it.
func TestAFullRegistryFitsASnapshot(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-large runs it")
	}
	data := coretest.Must(registry.EncodeSnapshot(apply.FullState(t)))
	t.Logf("%d of %d MiB", len(data)>>20, core.MaxSnapshotBytes>>20)
	if len(data) > core.MaxSnapshotBytes*95/100 {
		t.Errorf("%d bytes, at most %d are taken", len(data), core.MaxSnapshotBytes)
	}
	g := coretest.Must(registry.ReadSnapshot(data, 0))
	id := registrytest.Machine(g).State.Sessions[0].Id
	out := registrytest.ApplyCommand(t, g, &logpb.Command{RequestId: "r", Base: registrytest.Machine(g).State.Revision, Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: id}}})
	if led := core.MaxScopes / core.MaxSessions; out.Results[0].Code != "" || len(out.Records) != led+1 {
		t.Errorf("a leader of %d scopes leaves, and others stand for one of them: %v, %d records", led, out.Results[0], len(out.Records))
	}
}

// Scopes with many labels and many changes of leader keep their whole history in a small snapshot,
// and restoring it recovers all labels.
func TestLabelsDoNotFillASnapshot(t *testing.T) {
	b := registrytest.NewFixture(t)
	b.Open("a")
	b.Open("b")
	const scopes, note = 64, 2000
	d := &logpb.DeclareScopes{}
	for i := range scopes {
		spec := coretest.LongSpec(i)
		for k := range note / 200 {
			spec.Labels[fmt.Sprint("note-", k)] = strings.Repeat("x", 200)
		}
		d.Scopes = append(d.Scopes, spec)
	}
	b.Do(&logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}})
	b.Do(&logpb.Command{Kind: &logpb.Command_RetireScopes{RetireScopes: &logpb.RetireScopes{Scopes: []string{d.Scopes[0].Id}}}})
	for b.Reg.History().Len() < core.MaxHistory {
		givenUp := map[core.SessionID][]*logpb.Leadership{}
		for _, tok := range b.Reg.Tokens() {
			givenUp[tok.Session] = append(givenUp[tok.Session], &logpb.Leadership{Scope: tok.Scope, Fence: tok.Fence})
		}
		for _, id := range core.SortedKeys(givenUp) {
			b.Do(&logpb.Command{Kind: &logpb.Command_Resign{Resign: &logpb.Resign{Session: uint64(id), GivenUp: givenUp[id]}}})
		}
	}
	data := coretest.Must(registry.EncodeSnapshot(b.Reg.Snapshot()))
	if len(data) > 12<<20 {
		t.Errorf("the snapshot has %d bytes, for %d records", len(data), b.Reg.History().Len())
	}
	restored := coretest.Must(registry.ReadSnapshot(data, 0))
	for i, r := range registrytest.Machine(restored).History.State.History {
		if !proto.Equal(r, b.Machine().History.State.History[i]) {
			t.Fatalf("record %v was restored as %v", b.Machine().History.State.History[i], r)
		}
	}
	if registrytest.Machine(restored).ScopeBytes != b.Machine().ScopeBytes || registrytest.Machine(restored).History.Bytes != b.Machine().History.Bytes {
		t.Error("what counts for the limits differs")
	}
}

// The total size of the specifications of all scopes is limited; the error names the labels.
func TestTooManyLabelsAreRefused(t *testing.T) {
	b := registrytest.NewFixture(t)
	declare := func(i int) *core.Result {
		d := &logpb.DeclareScopes{}
		for j := range 100 {
			spec := &logpb.ScopeSpec{Id: fmt.Sprintf("s/%d/%d", i, j), Kind: core.KindCustom, Labels: map[string]string{}}
			for k := range core.MaxLabels {
				spec.Labels[fmt.Sprint("note-", k)] = strings.Repeat("x", core.MaxLabelValue)
			}
			d.Scopes = append(d.Scopes, spec)
		}
		return b.Do(&logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}})
	}
	i := 0
	r := declare(i)
	for ; r.Code == "" && i < 100; i++ {
		r = declare(i + 1)
	}
	if r.Code != string(core.CodeLimit) || r.Field != "labels" || len(b.Machine().Scopes) != i*100 {
		t.Fatalf("%d scopes, then %v", len(b.Machine().Scopes), r)
	}
	if again := declare(0); again.Code != "" {
		t.Errorf("what is declared was refused when it was declared again: %v", again)
	}
	b.Do(&logpb.Command{Kind: &logpb.Command_RetireScopes{RetireScopes: &logpb.RetireScopes{Scopes: core.SortedKeys(b.Machine().Scopes)[:100]}}})
	if r := declare(i); r.Code != "" {
		t.Errorf("refused in a freed place: %v", r)
	}
}

func TestARestoreWaitsOnlyForLiveSessions(t *testing.T) {
	for name, jump := range map[string]func(s *registrytest.Script, given time.Duration){
		"restore": func(s *registrytest.Script, given time.Duration) {
			s.Reg.Relocate(registry.Relocation{JumpTo: registry.JumpTo(s.Reg.HighestGiven(), 0), LongestTTL: given})
		},
		"jump": func(s *registrytest.Script, given time.Duration) {
			c := s.Command(coretest.Parse(t, "read"))
			c.Kind = &logpb.Command_JumpFence{JumpFence: &logpb.JumpFence{Above: s.Reg.HighestGiven(), LongestTtlNs: int64(given)}}
			s.ApplyUnchecked(c)
		},
	} {
		s := registrytest.NewScript(t, "declare s", "open a ttl=1h", "close 1", "open b ttl=5s")
		for _, step := range []struct{ given, wait time.Duration }{{time.Second, 5 * time.Second}, {time.Second, 5 * time.Second}, {time.Minute, time.Minute}} {
			if jump(s, step.given); s.Reg.Wait() != step.wait {
				t.Errorf("%s: elections wait for %v, want %v", name, s.Reg.Wait(), step.wait)
			}
		}
		scopes := s.Reg.Scopes()
		if s.Reg.ExplainVacancies(scopes); scopes[0].Vacancy.Wait != time.Minute {
			t.Errorf("%s: the vacancy is explained as %+v", name, scopes[0].Vacancy)
		}
	}
}

// A restore on raft ends with a jump in the log. For an old backup, that jump follows the rules of version 1.
func TestARestoreOfAnOldBackupForgetsEndedSessions(t *testing.T) {
	s := &registrytest.Script{T: t, Story: registrytest.Story{Reg: registry.New(0), Term: 1}}
	s.OK("bootstrap", "open a ttl=1h", "close 1")
	s.Reg.Relocate(registry.Relocation{LongestTTL: time.Second})
	s.ApplyUnchecked(&logpb.Command{RequestId: "jump", Kind: &logpb.Command_JumpFence{JumpFence: &logpb.JumpFence{Above: s.Reg.HighestGiven()}}})
	if !s.Reg.JumpedOver(1) || s.Reg.Wait() != time.Second {
		t.Errorf("elections wait for %v, want 1s", s.Reg.Wait())
	}
}
