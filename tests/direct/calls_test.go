package direct_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// The Python and Node.js packages send each keepalive as a call. A job must not keep its long lease after its election was lost.
func TestAKeepaliveCallLearnsOfALostElection(t *testing.T) {
	withFleet(t, func(f *fleet) {
		ctx, member := f.Context(), controlpb.NewLeadershipMemberServiceClient(f.near(client.Options{}).Client)
		opened, err := member.OpenSession(ctx, &controlpb.OpenSessionRequest{MemberId: "app", Ttl: durationpb.New(core.DirectJobTTL)})
		if err != nil {
			f.Fatal(err)
		}
		if _, err := member.KeepAlive(ctx, &controlpb.KeepAliveRequest{Session: opened.Session, Number: 1}); err != nil {
			f.Fatal(err)
		}
		standby := f.Backup()
		if _, err := member.Stand(ctx, &controlpb.StandRequest{Session: opened.Session, Selector: &controlpb.Selector{Id: "job"}}); err != nil {
			f.Fatal(err)
		}
		f.restart(time.Second, standby)
		<-time.After(5 * time.Second)
		soon, cancel := context.WithTimeout(ctx, 10*time.Second) // the client retries until the session has expired
		defer cancel()
		_, err = member.KeepAlive(soon, &controlpb.KeepAliveRequest{Session: opened.Session, Number: 2})
		if err == nil || !strings.Contains(err.Error(), "has ended") {
			f.Errorf("got %v, want the end of the session", err)
		}
	})
}
