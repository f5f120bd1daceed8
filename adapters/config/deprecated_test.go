package config

import (
	"strings"
	"testing"
	"time"
)

func TestOldGossipSettings(t *testing.T) {
	const gossip = "  gossip: {listen: \"127.0.0.1:7414\", plaintext: true, retransmit: 6}\n"
	c, problems := load(least+gossip, "MESH_GOSSIP__PUSHPULLINTERVAL=3s")
	if problems != "" || c.Gossip.Retransmit != 6 || c.Gossip.FullExchange != 3*time.Second { //nolint:staticcheck // the deprecated settings are under test
		t.Errorf("%+v: %s", c.Gossip, problems)
	}
	if _, problems := load(least+gossip, "MESH_GOSSIP__RETRANSMIT=33"); !strings.Contains(problems, "retransmit: 33") {
		t.Errorf("retransmit 33: %q", problems)
	}
}

func TestClockDriftInPermille(t *testing.T) {
	for _, text := range []string{"5 permille", "5permille", "5‰", "5.0 ‰"} {
		if c, problems := load(least + "    clockDrift: " + text + "\n"); problems != "" || c.ClockDrift != 5 {
			t.Errorf("%s: %d, %s", text, c.ClockDrift, problems)
		}
	}
	if _, problems := load(least + "    clockDrift: 5.5 permille\n"); problems == "" {
		t.Error("a fraction of a permille was accepted")
	}
}

func TestPriorityImpliesThatNodesLead(t *testing.T) {
	c, problems := load(least + "    scopes: [{id: billing/invoices, priority: 10}]\n")
	if problems != "" || !c.Scopes[0].Stands() {
		t.Errorf("%+v: %s", c.Scopes, problems)
	}
}

func TestWindowThatAnEarlierReleaseAcceptedOnlyWarns(t *testing.T) {
	c, problems := load(least + "    leaseDuration: 2500ms\n    registry: {store: redis, redis: {address: \"127.0.0.1:6379\"}}\n")
	if problems != "" || !strings.Contains(c.Warnings().Error(), "maxElectionWindow: 5s is shorter") {
		t.Errorf("problems %q, warnings %q", problems, c.Warnings())
	}
}
