package lease

import (
	"fmt"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
)

// A keepalive names only some of what its member leads. What it costs must not grow with the rest.
func BenchmarkKeepaliveOfALeader(b *testing.B) {
	for _, n := range []int{100, 1000, 10_000} {
		b.Run(fmt.Sprint("scopes=", n), func(b *testing.B) {
			now := core.Time(1)
			m := coretest.Must(NewMember(MemberConfig{MemberID: "m", Instance: "i"}, now))
			m.Tick(now)
			m.Step(now, core.ReplicaMessage{Reply: &core.Reply{RequestID: m.requestID("open"), Result: &core.Result{Session: 1, Revision: 1}}})
			v := &core.View{Session: 1, Revision: 1, Live: true, Position: 1}
			for i := range n {
				v.Grants = append(v.Grants, core.Grant{Token: core.Token{Scope: coretest.LongSpec(i).Id, Session: 1, Fence: uint64(i + 1)}})
			}
			m.Step(now, core.ReplicaMessage{View: v})
			renew := func() {
				m.Tick(now)
				m.Step(now, core.ReplicaMessage{Ack: &core.Ack{Session: 1, Number: m.number}})
				m.TakeOutput()
				now = m.keepaliveAt
			}
			renew() // it begins to lead
			for b.Loop() {
				renew()
			}
			if len(m.claims()) != min(n, core.MaxClaims) {
				b.Fatal("it claims nothing")
			}
		})
	}
}
