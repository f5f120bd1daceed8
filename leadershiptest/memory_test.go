package leadershiptest_test

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/leadershiptest"
)

func TestMembersShareOnlyTheirOwnMemory(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		first, second := leadershiptest.NewMemory(t), leadershiptest.NewMemory(t)
		for i, registry := range []*leadershiptest.Memory{first, first, second} {
			ran, err := registry.Member(client.Options{}).Once(t.Context(), client.Scope{ID: "migrate"}, "v1", func(context.Context, client.Token) error { return nil })
			if want := i != 1; ran != want || err != nil {
				t.Errorf("call %d: ran is %v with error %v, want %v", i, ran, err, want)
			}
		}
	})
}

func TestAServiceIsElectedAgainAfterEndLease(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		registry, fences := leadershiptest.NewMemory(t), make(chan uint64, 2)
		member := registry.Member(client.Options{})
		go func() {
			_ = member.Run(t.Context(), []client.Scope{{ID: "billing"}}, func(ctx context.Context, token client.Token) error {
				fences <- token.Fence
				<-ctx.Done()
				return nil
			})
		}()
		old := <-fences
		registry.EndLease("billing")
		if next := <-fences; next <= old {
			t.Errorf("the fence went from %d to %d", old, next)
		}
	})
}

func TestTheManualPrintsTheTestInMemory(t *testing.T) {
	page, _ := os.ReadFile("../docs/build/sdk.md")
	source, err := os.ReadFile("report_test.go")
	if _, test, found := strings.Cut(string(source), "\nfunc "); !found || !strings.Contains(string(page), test) {
		t.Errorf("sdk.md does not show the test in report_test.go (%v)", err)
	}
}
