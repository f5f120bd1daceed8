package service_test

import (
	"testing"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestHealthFollowsSessions(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		sessions := []uint64{st.node.Join("m"), st.node.Join("m")}
		for silent, want := range []string{"alive", "alive", "suspect"} {
			if silent > 0 {
				st.node.Apply(&logpb.Command{Kind: &logpb.Command_Keeper{Keeper: &logpb.KeeperDecision{
					Term: 1, Number: uint64(silent), Kind: logpb.KeeperDecision_KIND_NOTE, Session: sessions[silent-1]}}})
			}
			peers, err := st.server.ListPeers(t.Context(), &controlpb.ListPeersRequest{})
			if err != nil {
				t.Fatal(err)
			}
			status, _ := st.server.ReadStatus(t.Context(), &controlpb.ReadStatusRequest{})
			if peers.Peers[0].Status != want || status.Members != 1 || (status.AilingMembers == 0) != (want == "alive") ||
				int(status.AilingProcessCount) != silent || silent > 0 && status.AilingProcesses[0].Health != "suspect" {
				t.Errorf("with %d silent processes, the member is %v, and the status is %v", silent, peers.Peers[0], status)
			}
		}
	})
}

func TestSessionsWithOneNameCountAsOneProcess(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		for _, process := range []string{"twin", "twin", "twin", "single"} {
			st.joinAs("m", process, "a", 0)
		}
		st.node.Apply(&logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{Label: "zone=a", Cordoned: true, Drain: true}}})
		got, err := st.server.ReadStatus(t.Context(), &controlpb.ReadStatusRequest{})
		if err != nil || got.Processes != 2 || got.AilingProcessCount != 2 || len(got.AilingProcesses) != 2 || got.DrainedZones[0].Processes != 2 {
			t.Errorf("got %v, %v", got, err)
		}
	})
}
