package access

import (
	"testing"
	"time"
)

func TestOnlyMembersGetMultipliedLimits(t *testing.T) {
	l := newLimiter(t, Limits{RequestsPerSecond: 1, Burst: 2, StreamsPerCaller: 2, SessionsPerMember: 1, MemberFactor: 3}, newClock())
	for want, c := range map[int]Caller{2: {Key: "a", Role: RoleAdmin}, 6: {Key: "m", Member: "m"}} {
		for i := range 10 {
			_, stream := l.Stream(c)
			if request := l.Request(c); (request == nil) != (i < want) || (stream == nil) != (i < want) {
				t.Errorf("call %d of %s: %v, %v", i+1, c.Key, request, stream)
			}
		}
	}
}

func TestOnlyLastingRefusalsOfKnownCallersAreReported(t *testing.T) {
	clock := newClock()
	l := newLimiter(t, Limits{RequestsPerSecond: 1, Burst: 1, StreamsPerCaller: 1, SessionsPerMember: 1}, clock)
	reader := Caller{Name: "reader", Key: "reader", Role: RoleRead}
	for i, step := range []struct {
		caller  Caller
		seconds int
		want    string
	}{{reader, 5, ""}, {Anonymous(""), 20, ""}, {reader, 5, ""}, {reader, 10, "reader"}, {Anonymous(""), 60, ""}} {
		for range 2 * step.seconds {
			_ = l.Request(step.caller)
			clock.pass(time.Second / 2)
		}
		if got := l.Reached()[rateSetting]; got != step.want {
			t.Errorf("step %d: %q is reported, want %q", i, got, step.want)
		}
	}
}

func TestOnlyMembersGetTheirOwnRate(t *testing.T) {
	clock := newClock()
	l := newLimiter(t, Limits{RequestsPerSecond: 1, Burst: 1, StreamsPerCaller: 1, SessionsPerMember: 1, MemberRequestsPerSecond: 100}, clock)
	member, reader := Caller{Key: "m", Member: "m"}, Caller{Key: "r"}
	if l.Request(member) != nil || l.Request(reader) != nil {
		t.Fatal("a first request was refused")
	}
	wantExceeded(t, l.Request(reader), "requests per second from one caller (limits.requestsPerSecond)", 1)
	wait := wantExceeded(t, l.Request(member), "requests per second from one caller (limits.memberRequestsPerSecond)", 100)
	if wait != 10*time.Millisecond || len(l.Reached()) > 0 {
		t.Errorf("the member must wait for %v, and %v is reported", wait, l.Reached())
	}
}
