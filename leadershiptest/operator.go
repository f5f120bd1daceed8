package leadershiptest

import (
	"context"
	"crypto/rand"
	"fmt"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// patience bounds every wait, in virtual time.
const patience = 5 * time.Minute

// Registry makes the calls of an administrator: to declare, retire, cordon, drain, evict, and to read.
func (c *Cluster) Registry() controlpb.LeadershipRegistryServiceClient {
	return controlpb.NewLeadershipRegistryServiceClient(c.operator)
}

// Transfer asks the leader of a scope to hand it over, as soon as the member stands for it, and returns as
// AwaitLeader does. Like an operator's it names a member, so give each process a MemberID of its own.
func (c *Cluster) Transfer(scope string, to *client.Client) client.Token {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	c.await(fmt.Sprintf("%s to have a leader, and %s to stand for it", scope, to.MemberID()), func() bool {
		_, err := c.Registry().Transfer(ctx, &controlpb.TransferRequest{RequestId: rand.Text(), Scope: scope, ToMember: to.MemberID()})
		return err == nil
	})
	return c.AwaitLeader(scope, to)
}

// AwaitLeader lets time pass until a member leads a scope, and its function has run as far as it gets without more.
func (c *Cluster) AwaitLeader(scope string, member *client.Client) (t client.Token) {
	c.t.Helper()
	c.await(fmt.Sprintf("%s to lead %s", member.MemberID(), scope), func() (leads bool) {
		t, leads = member.Holds(scope)
		return leads
	})
	return t
}

// Guard returns the guard of a resource that starts now.
func (c *Cluster) Guard() *fence.Guard {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	g, err := fence.New(ctx, fence.Options{Registry: c.Registry()})
	if err != nil {
		c.t.Fatalf("leadershiptest: %v", err)
	}
	return g
}

func (c *Cluster) await(what string, met func() bool) {
	c.t.Helper()
	for began := time.Now(); !met(); time.Sleep(time.Millisecond + time.Since(began)/100) {
		if time.Since(began) > patience {
			c.t.Fatalf("leadershiptest: waited %v for %s; Options.Logger tells what happened", patience, what)
		}
	}
	synctest.Wait()
}
