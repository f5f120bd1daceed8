package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
)

// evictInTurn evicts a member from one scope every 100 ms, for three TTLs. The member renews its session
// on time, and answers each eviction after the given delay, except the one numbered ignored. It returns
// when the session ended, or 0, and the longest time for which the member's lease was not renewed.
func evictInTurn(t *testing.T, delay time.Duration, ignored int) (ended, unrenewed time.Duration) {
	const ttl, every, count = 2 * time.Second, 100 * time.Millisecond, 60
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	var scopes []string
	for i := range count {
		scopes = append(scopes, fmt.Sprintf("s%02d", i))
	}
	b.do(coretest.Declare("d", scopes...))
	session := b.do(&logpb.Command{RequestId: "o", Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
		MemberId: "m", TtlNs: int64(ttl), Stands: []*logpb.Stand{{Selector: &logpb.Selector{}}},
	}}}).Session
	registrar := b.registrar()
	home, g := b.others(registrar)[0], registrar.replica.Registry()
	tokens, began := g.Tokens(), b.now
	var renewed time.Duration // when the latest acknowledged keepalive was sent
	b.hook = func(m log.Message) bool {
		if m.Ack != nil {
			renewed = time.Duration(m.Ack.Number-1) * every
		}
		return false
	}
	for i := range count {
		if i%4 == 0 {
			keepalive := &core.Keepalive{Session: core.SessionID(session), Number: uint64(i + 1)}
			home.inbox = append(home.inbox, log.Input{Member: &log.MemberInput{Conn: 9, Message: core.MemberMessage{Keepalive: keepalive}}})
		}
		registrar.ask(&logpb.Command{RequestId: fmt.Sprint("e", i), Kind: &logpb.Command_Transfer{Transfer: &logpb.Transfer{Scope: scopes[i], WithinNs: new(int64)}}})
		if j := i - int(delay/every); j >= 0 && j != ignored {
			resign := &logpb.Resign{Session: session, GivenUp: []*logpb.Leadership{{Scope: scopes[j], Fence: tokens[j].Fence}}}
			registrar.ask(&logpb.Command{RequestId: fmt.Sprint("r", j), Kind: &logpb.Command_Resign{Resign: resign}})
		}
		b.run(every)
		if _, live := g.Session(core.SessionID(session)); !live {
			return b.now.Sub(began), b.now.Sub(began) - renewed
		}
		unrenewed = max(unrenewed, b.now.Sub(began)-renewed)
	}
	return 0, unrenewed
}

func TestOverlappingEvictionsCostNoSession(t *testing.T) {
	for _, delay := range []time.Duration{100 * time.Millisecond, time.Second} {
		if ended, unrenewed := evictInTurn(t, delay, -1); ended != 0 || unrenewed > delay+600*time.Millisecond {
			t.Errorf("a member that answers after %v: its session ended after %v, its lease was not renewed for %v", delay, ended, unrenewed)
		}
	}
}

func TestOneIgnoredEvictionEndsTheSessionAfterItsTTL(t *testing.T) {
	ended, unrenewed := evictInTurn(t, 100*time.Millisecond, 10) // requested after 1 s
	if ended < 3*time.Second || ended > 3200*time.Millisecond || unrenewed < 2*time.Second {
		t.Errorf("the session ended after %v, %v after its last renewal; want 3 s, and a full TTL", ended, unrenewed)
	}
}
