package host

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/base/virtual"
)

func TestClaimsListsAllScopesInTurn(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := cluster(t, 1, nil)[0]
		if claims, remaining := h.Claims(); claims != nil || remaining != 0 {
			t.Errorf("before any election: %v for %v", claims, remaining)
		}
		declare := &logpb.DeclareScopes{}
		for i := range core.MaxClaims + 1 {
			declare.Scopes = append(declare.Scopes, &logpb.ScopeSpec{Id: fmt.Sprint("s", i)})
		}
		if _, err := h.Do(t.Context(), &logpb.Command{RequestId: "d", Kind: &logpb.Command_DeclareScopes{DeclareScopes: declare}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		first, remaining := h.Claims()
		second, _ := h.Claims()
		if len(first) != core.MaxClaims || len(second) != 1 || second[0].Scope <= first[len(first)-1].Scope || remaining <= 0 {
			t.Errorf("%v for %v, then %v", first, remaining, second)
		}
	})
}

func TestOnDroppedReportsAFullInbox(t *testing.T) {
	var reasons []string
	h, err := New(Options{Core: log.Config{ID: 1, Voters: []core.NodeID{1}, ClusterID: "c"}, Log: &memory{}, OnDropped: func(r string) { reasons = append(reasons, r) }})
	if err != nil {
		t.Fatal(err)
	}
	h.Deliver(log.Message{})
	h.Deliver(make([]log.Message, maxInbox)...)
	if len(reasons) != 1 || reasons[0] != "inbox full" {
		t.Errorf("reported %q", reasons)
	}
}
