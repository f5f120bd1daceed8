package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/cmd/internal/terminal"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/testseed"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// sendIDs sends ids as retire does.
func sendIDs(overHTTP bool, ids []string, send func(*controlpb.RetireScopesRequest) error) error {
	a := &asker{options: options{requestID: "mine"}, printer: printer{progress: terminal.NewProgress(io.Discard)}}
	if overHTTP {
		a.urls = map[string]string{"node": "https://node"}
	}
	return batches[string, *controlpb.RetireScopesRequest]{
		items: ids, most: core.MaxScopesPerCmd, send: send, done: "were sent",
		request: func(id string, batch []string) *controlpb.RetireScopesRequest {
			return &controlpb.RetireScopesRequest{RequestId: id, Scopes: batch}
		},
	}.run(a)
}

func TestBatchesHoldTheWholeListAndFitANode(t *testing.T) {
	random := testseed.Rand(t)
	for round := range 20 {
		var ids, sent []string
		for i, longest := 0, 1+random.IntN(250); i <= round*round*10; i++ {
			ids = append(ids, fmt.Sprint(strings.Repeat("x", random.IntN(longest)), i))
		}
		overHTTP, requestIDs := round%2 == 0, map[string]bool{}
		err := sendIDs(overHTTP, ids, func(r *controlpb.RetireScopesRequest) error {
			text, _ := protojson.Marshal(r)
			if len(r.Scopes) > core.MaxScopesPerCmd || proto.Size(r) > 64<<10 || overHTTP && len(text) > 64<<10 ||
				requestIDs[r.RequestId] || (r.RequestId == "mine") != (len(r.Scopes) == len(ids)) {
				t.Fatalf("request %s has %d scopes in %d bytes", r.RequestId, len(r.Scopes), proto.Size(r))
			}
			sent, requestIDs[r.RequestId] = append(sent, r.Scopes...), true
			return nil
		})
		if err != nil || !slices.Equal(sent, ids) {
			t.Fatalf("sent %d of %d scopes: %v", len(sent), len(ids), err)
		}
	}
}

func TestAFailedBatchSaysHowFarTheListCame(t *testing.T) {
	calls := 0
	err := sendIDs(false, make([]string, 5000), func(*controlpb.RetireScopesRequest) error {
		if calls++; calls == 3 {
			return errTimedOut
		}
		return nil
	})
	want := "stopped after 2048 of 5000 scopes were sent; it is safe to repeat the command; the next request failed: " + errTimedOut.Error()
	if !errors.Is(err, errTimedOut) || calls != 3 || err.Error() != want {
		t.Errorf("%d calls: %v", calls, err)
	}
}

func TestALongListIsCheckedAgainstTheRegistry(t *testing.T) {
	specs := slices.Repeat([]*controlpb.ScopeSpec{{Id: "a"}}, core.MaxScopes)
	if err := checkDeclarable(specs, []*controlpb.Scope{{Id: "a"}, {Id: "b", Idle: true}}); err != nil {
		t.Error(err)
	}
	for want, s := range map[string]*controlpb.Scope{"there would be 100001 scopes": {Id: "b"}, "a is being retired": {Id: "a", Retiring: true}} {
		if err := checkDeclarable(specs, []*controlpb.Scope{s}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
