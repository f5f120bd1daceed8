package service

import (
	"fmt"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/testkit/apitest"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestOnlyTheFlagOrAPositionSelectsIncrementalViews(t *testing.T) {
	claims := []*controlpb.Claim{{Scope: "job", FenceToken: 1}}
	for k, want := range map[*controlpb.KeepAliveRequest]bool{
		{Cursor: 7, Claims: claims, Seen: claims}: false, {IncrementalViews: true}: true, {ViewPosition: 1}: true,
	} {
		if got := wantsIncremental(k); got != want {
			t.Errorf("%v: incremental is %t", k, got)
		}
	}
}

// A batch has one complete view of a session, ahead of the acknowledgements. A view above gRPC's limit comes in parts.
func TestViewsOfAStreamAreCompleted(t *testing.T) {
	labels := map[string]string{}
	for i := range core.MaxLabels {
		labels[fmt.Sprint("k", i)] = strings.Repeat("v", core.MaxLabelValue)
	}
	node := apitest.New(t)
	id := core.SessionID(node.Join("m"))
	a := &attached{service: New(Options{Source: node})}
	signal, ended := &core.View{Session: id, Live: true, After: 1}, &core.View{Session: id + 1}
	batch := []core.ReplicaMessage{{View: signal}, {View: ended}, {View: signal}, {Ack: &core.Ack{Session: id}}}
	scopes := 0
	for _, c := range []struct {
		scopes int
		whole  bool
	}{{50, true}, {500, true}, {1100, false}} {
		for scopes < c.scopes {
			d := &logpb.DeclareScopes{}
			for range 50 {
				d.Scopes, scopes = append(d.Scopes, &logpb.ScopeSpec{Id: fmt.Sprint("s/", scopes), Labels: labels}), scopes+1
			}
			node.Apply(&logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}})
		}
		sent := a.completed(batch)
		if len(sent) != 3 || sent[0].View != ended || sent[2].Ack == nil {
			t.Fatalf("%d scopes: the batch has %d messages, or another order", scopes, len(sent))
		}
		if v := sent[1].View; v.After != 0 || v.More == c.whole || (len(v.Grants) == scopes) != c.whole || !fitsGRPC(v) {
			t.Errorf("%d scopes: sent %d grants after %d, and more is %t", scopes, len(v.Grants), v.After, v.More)
		}
	}
	node.SetReady("no registrar")
	if sent := a.completed(batch); len(sent) != 2 {
		t.Errorf("a node that may be stale sent %d messages, want no live view", len(sent))
	}
	a.incremental.Store(true)
	if sent := a.completed(batch); len(sent) != len(batch) || sent[0].View != signal {
		t.Error("incremental views were replaced")
	}
}
