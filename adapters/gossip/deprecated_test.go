package gossip

import (
	"testing"
	"time"
)

func TestOldSettingsReachMemberlist(t *testing.T) {
	g := &Gossip{options: Options{Settings: Settings{Retransmit: 7, FullExchange: 3 * time.Second}}}
	if c := g.memberlistConfig(); c.RetransmitMult != 7 || c.PushPullInterval != 3*time.Second {
		t.Errorf("retransmit %d, pushPullInterval %v", c.RetransmitMult, c.PushPullInterval)
	}
}
