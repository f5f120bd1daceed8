package leadershiptest_test

import (
	"context"
	"regexp"
	"testing"
	"testing/synctest"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/leadershiptest"
)

// testPartition checks that a leader that is cut off stops before its successor starts.
func testPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := leadershiptest.Start(t, leadershiptest.Options{})
		working := make(chan string, 1)
		work := func(ctx context.Context, token client.Token) error { // the code under test
			select {
			case working <- token.LeaderID:
				defer func() { <-working }()
			default:
				t.Error("two leaders work at once")
			}
			<-ctx.Done()
			return nil
		}
		start := func(id string) *client.Client {
			member := cluster.Member(client.Options{MemberID: id})
			go func() { _ = member.Run(t.Context(), []client.Scope{{ID: "billing"}}, work) }()
			return member
		}
		first := cluster.AwaitLeader("billing", start("alice"))
		bob := start("bob")
		cluster.Cut("alice")
		if second := cluster.AwaitLeader("billing", bob); second.Fence <= first.Fence {
			t.Errorf("fencing token %d follows %d", second.Fence, first.Fence)
		}
	})
}

// To use this example, copy testPartition into a test file and rename it to TestPartition. The call
// to testing.Main only lets it run as a program, without "go test".
func Example() {
	testing.Main(regexp.MatchString, []testing.InternalTest{{Name: "TestPartition", F: testPartition}}, nil, nil)
}
