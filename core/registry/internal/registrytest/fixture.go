package registrytest

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/apply"
)

// Fixture is a registry to which commands are applied one by one.
type Fixture struct {
	T   *testing.T
	Reg *registry.Registry
	n   int
}

// NewFixture returns a fixture whose registry is bootstrapped, with no protocol version activated.
func NewFixture(t *testing.T) *Fixture {
	b := &Fixture{T: t, Reg: registry.New(0)}
	b.Do(&logpb.Command{Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c", Voters: []uint64{1}}}})
	return b
}

// Machine returns the state machine behind Reg.
func (b *Fixture) Machine() *apply.Machine { return Machine(b.Reg) }

// Do gives a command a request id and applies it in its own entry, without validating it.
func (b *Fixture) Do(c *logpb.Command) *core.Result {
	b.T.Helper()
	b.n++
	c.RequestId, c.Base = fmt.Sprint("r", b.n), b.Reg.Revision()
	out, err := b.Reg.Apply(b.Reg.Revision()+1, 1, coretest.MustMarshal(b.T, &logpb.Entry{Commands: []*logpb.Command{c}}))
	if err != nil {
		b.T.Fatal(err)
	}
	return out.Results[0]
}

// Open opens a session that campaigns for every scope.
func (b *Fixture) Open(member string) core.SessionID {
	return core.SessionID(b.Do(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
		MemberId: member, Weight: 1, TtlNs: int64(time.Second), Stands: []*logpb.Stand{{Selector: &logpb.Selector{}}},
	}}}).Session)
}

func (b *Fixture) Declare(ids ...string) {
	d := &logpb.DeclareScopes{}
	for _, id := range ids {
		d.Scopes = append(d.Scopes, &logpb.ScopeSpec{Id: id})
	}
	c := &logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}}
	if err := registry.CompleteCommand(c); err != nil {
		b.T.Fatal(err)
	}
	b.Do(c)
}

// Cordon cordons and drains a member, or undoes both.
func (b *Fixture) Cordon(member string, on bool) {
	b.Do(&logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: member, Cordoned: on, Drain: on}}})
}

func (b *Fixture) Transfer(t *logpb.Transfer) *core.Result {
	return b.Do(&logpb.Command{Kind: &logpb.Command_Transfer{Transfer: t}})
}

// Resign makes the leader of a scope resign.
func (b *Fixture) Resign(scope string) {
	token, _ := b.Reg.Token(scope)
	b.Do(&logpb.Command{Kind: &logpb.Command_Resign{Resign: &logpb.Resign{Session: uint64(token.Session), GivenUp: []*logpb.Leadership{{Scope: scope, Fence: token.Fence}}}}})
}

// PendingHandovers lists the scopes with a pending handover request.
func (b *Fixture) PendingHandovers() (scopes []string) {
	for _, s := range b.Reg.Scopes() {
		if s.Ask != nil {
			scopes = append(scopes, s.Spec.Id)
		}
	}
	return scopes
}
